/** A limit for the work of one pass (one run of the scheduler). A long pass would hold up the leader's heartbeats. */
import type { ClusterState } from '../machine/state/state.ts';

/** Maximum number of pairs of a VM and a host in one pass. */
const PAIRS_PER_PASS = 16_384;

/** The number of VMs for which one pass may search all hosts. */
export function searchesPerPass(state: ClusterState): number {
  return Math.ceil(PAIRS_PER_PASS / Math.max(1, state.hostCount));
}

/** How many of the {@link searchesPerPass} searches the pass has left. */
export interface Effort {
  searches: number;
}
