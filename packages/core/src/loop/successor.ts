/** Chooses the successor of a leader that is stopping. */
import { NONE } from '../base/none.ts';
import type { NodeId } from '../raft/types.ts';

/** The leader's knowledge of a follower. */
export interface FollowerProgress {
  /** The last index of the log that the follower is known to have. */
  readonly match: number;
  readonly recentActive: boolean;
}

/** The reachable voter with most of the log, other than the leader itself; `NONE` if there is none. */
export function successor(
  progress: ReadonlyMap<NodeId, FollowerProgress>,
  voters: readonly NodeId[],
  leaderId: NodeId,
): NodeId {
  let best: NodeId = NONE;
  let bestMatch = -1;
  for (const [id, { match, recentActive }] of progress) {
    if (id === leaderId || !voters.includes(id) || !recentActive || match <= bestMatch) continue;
    best = id;
    bestMatch = match;
  }
  return best;
}
