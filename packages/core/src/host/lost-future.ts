/** Recognises what a host has made for log entries that the cluster no longer has. */
import type { ClusterState } from '../machine/state/state.ts';
import { isLostIndex } from '../model/cluster/cluster.ts';

/** Whether a Raft index is from a time that was lost in a recovery of the cluster, or that this host has not applied yet. */
export function isLostOrUnapplied(state: ClusterState, index: number): boolean {
  return index > state.index || isLostIndex(state.cluster, index);
}

/** Whether a Raft index is from before a recovery. What the log says about that time may have changed in the lost time. */
export function isBeforeRecovery(state: ClusterState, index: number): boolean {
  return index <= (state.cluster?.recoveries?.at(-1)?.lastIndex ?? -1);
}
