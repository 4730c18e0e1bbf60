/**
 * Recognises things that a host created for log entries which the cluster has lost. A recovery continues a cluster from
 * an older state, and so loses the entries after that state.
 */
import type { ClusterState } from '../machine/state/state.ts';
import { isLostIndex } from '../model/cluster/cluster.ts';

/** Whether a Raft index is from a time that was lost in a recovery of the cluster, or that this host has not applied yet. */
export function isLostOrUnapplied(state: ClusterState, index: number): boolean {
  return index > state.index || isLostIndex(state.cluster, index);
}

/**
 * Whether a Raft index precedes the last recovery. The lost entries may have changed what the log says about that time.
 */
export function isBeforeRecovery(state: ClusterState, index: number): boolean {
  return index <= (state.cluster?.recoveries?.at(-1)?.lastIndex ?? -1);
}
