/**
 * Decides whether it is safe to start a change of voters. During the change, in Raft's joint configuration, both the
 * old and the new voters decide, and after it the new ones alone (section 4.3 of Ongaro's thesis on Raft). If the
 * reachable hosts are not a majority of both, the group would get stuck during the change or after it.
 */
import type { NodeId } from '../raft/types.ts';

/** The voters before and after a change. */
export interface VoterChange {
  readonly from: readonly NodeId[];
  readonly to: readonly NodeId[];
}

/** Whether `counts` is true for a majority of `voters`. False without voters. */
export function isMajority(voters: readonly NodeId[], counts: (id: NodeId) => boolean): boolean {
  return voters.filter(counts).length * 2 > voters.length;
}

/**
 * Whether a change is safe to start. `isReachable`: the leader can reach the node now. `isCaughtUp`: the node also has the
 * committed entries. The latter is required of the new voters, so that commits need not wait for a majority of them to
 * catch up.
 */
export function isSafeChange(
  { from, to }: VoterChange,
  isReachable: (id: NodeId) => boolean,
  isCaughtUp: (id: NodeId) => boolean,
): boolean {
  return isMajority(from, isReachable) && isMajority(to, isCaughtUp);
}

/** Decides whether a change may start. */
export type SafetyRule = typeof isSafeChange;
