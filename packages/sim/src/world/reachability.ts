/** Tracks which hosts can reach each other. Obstacles are independent, so one may end while another remains. */
import type { NodeId } from '@n3x/core/raft/types';

/** A predicate that returns true if it blocks messages from `from` to `to`. */
export type Obstacle = (from: NodeId, to: NodeId) => boolean;

/** Returns an obstacle that separates the groups from each other. A host in no group reaches all hosts. */
export function between(groups: readonly (readonly NodeId[])[]): Obstacle {
  const groupOf = new Map(groups.flatMap((group, index) => group.map((id) => [id, index] as const)));
  return (from, to) => {
    const here = groupOf.get(from);
    const there = groupOf.get(to);
    return here !== undefined && there !== undefined && here !== there;
  };
}

/** Tracks which hosts can reach each other. Initially all can. */
export class Reachability {
  readonly #obstacles = new Set<Obstacle>();
  #partition: Obstacle | undefined;
  readonly #cuts = new Map<string, Obstacle>();
  readonly #unplugged = new Set<NodeId>();

  /** Whether messages from `from` reach `to`. */
  open(from: NodeId, to: NodeId): boolean {
    if (this.#unplugged.size > 0 && (this.#unplugged.has(from) || this.#unplugged.has(to))) return false;
    if (this.#obstacles.size === 0) return true;
    for (const obstacle of this.#obstacles) {
      if (obstacle(from, to)) return false;
    }
    return true;
  }

  /** Adds an obstacle. */
  add(obstacle: Obstacle): void {
    this.#obstacles.add(obstacle);
  }

  /** Removes an obstacle, if it still exists. */
  remove(obstacle: Obstacle): void {
    this.#obstacles.delete(obstacle);
  }

  /** Partitions the hosts. Replaces the last partition. */
  partition(groups: readonly (readonly NodeId[])[]): void {
    if (this.#partition !== undefined) this.remove(this.#partition);
    this.#partition = between(groups);
    this.add(this.#partition);
  }

  /** Cuts one direction until `mend`. */
  cut(from: NodeId, to: NodeId): void {
    const name = `${from}>${to}`;
    if (this.#cuts.has(name)) return;
    const obstacle: Obstacle = (sender, receiver) => sender === from && receiver === to;
    this.#cuts.set(name, obstacle);
    this.add(obstacle);
  }

  /** Reverts a {@link cut}. */
  mend(from: NodeId, to: NodeId): void {
    const name = `${from}>${to}`;
    const obstacle = this.#cuts.get(name);
    if (obstacle !== undefined) this.remove(obstacle);
    this.#cuts.delete(name);
  }

  /** Takes a host off the network, or connects it again. {@link heal} does not change that. */
  plug(id: NodeId, isPluggedIn: boolean): void {
    if (isPluggedIn) this.#unplugged.delete(id);
    else this.#unplugged.add(id);
  }

  /** Removes all obstacles. */
  heal(): void {
    this.#obstacles.clear();
    this.#cuts.clear();
    this.#partition = undefined;
  }
}
