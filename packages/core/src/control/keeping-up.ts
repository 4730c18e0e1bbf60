/**
 * Tells whether the other hosts keep up with the log. One that is heard but falls behind cannot use its lease and learns of no
 * new VM. The leader treats it like a lost one.
 */
import type { HostTrouble } from '../model/host-trouble.ts';
import type { LogIndex, NodeId } from '../raft/types.ts';
import { CONTROL_OPTIONS } from './decision.ts';

/** The commit index at some time, and the last verdict on the host that must reach it. */
interface Goal {
  index: LogIndex;
  sinceMs: number;
  keepsUp: boolean | undefined;
}

/** What one leader has seen. Times are monotonic, in ms. */
export class KeepingUp {
  readonly #goals = new Map<NodeId, Goal>();
  readonly #slowDisks = new Set<NodeId>();

  /** Forgets the progress of hosts. Call this when this host stops being leader, or was suspended. */
  clear(): void {
    this.#goals.clear();
  }

  /** Notes what a host says about its disk. */
  received(id: NodeId, isDiskSlow: boolean): void {
    if (isDiskSlow) this.#slowDisks.add(id);
    else if (!this.isBehind(id)) this.#slowDisks.delete(id);
  }

  /**
   * Whether a host that has the log up to `match` keeps up; undefined while that is not known yet. A silent host is not judged.
   * One that fell behind must do better than one that kept up, so that the verdict does not change back and forth.
   */
  judge(id: NodeId, match: LogIndex, committed: LogIndex, isHeard: boolean, nowMs: number): boolean | undefined {
    const goal = this.#goals.get(id) ?? { index: committed, sinceMs: nowMs, keepsUp: undefined };
    const tookMs = nowMs - goal.sinceMs;
    // Changed in place. New goals for all hosts in each pass would fill the old generation of the heap.
    if (!isHeard || match >= goal.index) {
      const keepsUp = goal.keepsUp !== false || tookMs <= CONTROL_OPTIONS.backWithinMs || match >= committed;
      goal.keepsUp = isHeard ? keepsUp : undefined;
      goal.index = committed;
      goal.sinceMs = nowMs;
    } else if (tookMs > CONTROL_OPTIONS.lostAfterMs) goal.keepsUp = false;
    this.#goals.set(id, goal);
    return goal.keepsUp;
  }

  /** Whether the last verdict was that the host does not keep up. */
  isBehind(id: NodeId): boolean {
    return this.#goals.get(id)?.keepsUp === false;
  }

  /** The likely cause, for a host that is behind. */
  troubleOf(id: NodeId): HostTrouble {
    return this.#slowDisks.has(id) ? 'disk' : 'link';
  }
}
