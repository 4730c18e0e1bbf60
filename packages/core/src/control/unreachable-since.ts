/**
 * Records when this host learned from the log that others are unreachable. It counts on its own clock, whoever is
 * leader.
 */
import type { ClusterState } from '../machine/state/state.ts';
import type { NodeId } from '../raft/types.ts';

/** The memory of one host. It is lost when the process ends; the count then starts with the next process. */
export class UnreachableSince {
  readonly #sinceMs = new Map<NodeId, number>();
  #lastSeen: { readonly state: ClusterState; readonly version: number } | undefined;

  /** Call this whenever the state may have changed, with monotonic time. */
  look(state: ClusterState, nowMs: number): void {
    if (this.#lastSeen?.state === state && this.#lastSeen.version === state.hostsVersion) return;
    this.#lastSeen = { state, version: state.hostsVersion };
    const lost = state.hostIds('unreachable');
    for (const id of this.#sinceMs.keys()) if (!lost.has(id)) this.#sinceMs.delete(id);
    for (const id of lost) if (!this.#sinceMs.has(id)) this.#sinceMs.set(id, nowMs);
  }

  /** Monotonic time since when a host is known to be unreachable; null if it is reachable or unknown. */
  of(id: NodeId): number | null {
    return this.#sinceMs.get(id) ?? null;
  }
}
