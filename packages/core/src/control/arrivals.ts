/**
 * Tracks whether admitted hosts have actually joined. A log entry admits a host, but the host has arrived only once it
 * has recorded on its disk that it belongs to the cluster, and accepts the leader's Raft stream. Until then nothing
 * relies on it. If it never arrives, its join is undone.
 */
import type { ClusterState } from '../machine/state/state.ts';
import type { NodeId } from '../raft/types.ts';
import type { Decision } from './decision.ts';

/** Time in ms within which an admitted host must connect, or its join is undone. */
export const JOIN_TIMEOUT_MS = 600_000;

/** Tracks open streams to other hosts, and how long the leader has waited for joining hosts. */
export class Arrivals {
  readonly #connected = new Set<NodeId>();
  readonly #awaitedSince = new Map<NodeId, number>();

  /** Call this when the stream to `id` has opened or broken. */
  stream(id: NodeId, isOpen: boolean): void {
    if (isOpen) this.#connected.add(id);
    else this.#connected.delete(id);
  }

  /** Hosts that accept this host's stream now. */
  get connected(): ReadonlySet<NodeId> {
    return this.#connected;
  }

  /** Call this when this host stops being leader. The next leader starts waiting from zero. */
  clear(): void {
    this.#awaitedSince.clear();
  }

  /** Returns `hostJoinExpired` for each admitted host that did not come in time. For the leader only. */
  plan(state: ClusterState, nowMs: number): Decision[] {
    const decisions: Decision[] = [];
    const awaited = new Set<NodeId>();
    for (const { id, membership, mergeTicket } of state.hosts()) {
      if (membership !== 'joining' || mergeTicket !== undefined || this.#connected.has(id)) continue;
      awaited.add(id);
      const since = this.#awaitedSince.get(id) ?? nowMs;
      this.#awaitedSince.set(id, since);
      if (nowMs - since < JOIN_TIMEOUT_MS) continue;
      decisions.push({ type: 'command', key: `joinExpired/${id}`, command: { type: 'hostJoinExpired', hostId: id } });
    }
    for (const id of this.#awaitedSince.keys()) if (!awaited.has(id)) this.#awaitedSince.delete(id);
    return decisions;
  }
}
