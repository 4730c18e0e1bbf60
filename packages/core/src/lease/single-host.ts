/**
 * The only host of a cluster freezes nothing, because no other host could take its VMs. It still counts its lease, but
 * arms the fencing watchdog without a deadline.
 *
 * When a second host joins, the first one is still the leader, and follows two rules until its watchdog has a deadline
 * again: no other host gets a vote, and no VM is taken from the first host.
 */
import type { ClusterState } from '../machine/state/state.ts';
import { NO_DEADLINE_MS } from '../ports/fence.ts';

/** Whether the cluster has one host. */
export function isSingleHost(state: ClusterState): boolean {
  return state.hostCount === 1;
}

/**
 * Translates between the ends of leases and the deadlines of the fencing watchdog. One request to the watchdog is
 * pending at a time.
 */
export class SingleHost {
  #isEndless: boolean;
  /** The real end of the lease, for the pending request that has no deadline. */
  #pendingMs: number | undefined;

  /** `armedMs`: the watchdog's deadline when this run of the daemon began. */
  constructor(armedMs: number | undefined) {
    this.#isEndless = armedMs === NO_DEADLINE_MS;
  }

  /** Whether the watchdog may be without a deadline. */
  get isEndless(): boolean {
    return this.#isEndless;
  }

  /** Returns the deadline to arm the watchdog with, for a lease that ends at `endMs`. */
  order(state: ClusterState, endMs: number): number {
    if (!isSingleHost(state)) return endMs;
    this.#isEndless = true;
    this.#pendingMs = endMs;
    return NO_DEADLINE_MS;
  }

  /** Handles an answer of the watchdog, and returns the end of the lease that it is about. */
  answered(deadlineMs: number, isArmed: boolean): number {
    if (deadlineMs === NO_DEADLINE_MS) return this.#pendingMs ?? Number.NEGATIVE_INFINITY;
    if (isArmed) this.#isEndless = false;
    return deadlineMs;
  }
}
