/**
 * Takes committed entries and snapshots from a node that need not be the leader. Nothing is acknowledged, so no quorum
 * counts on them.
 */

import { NONE } from '../base/none.ts';
import { restore } from './follower.ts';
import { isAppend, isSnapshot } from './message-check.ts';
import type { NodeState } from './node-state.ts';
import type { Entry, SnapshotMeta, Term } from './types.ts';

/**
 * The sender's term is at least the one in which the entries were committed. In a lower term, this node would later
 * acknowledge them to a deposed leader, which has other entries at these indexes.
 */
function follow(r: NodeState, term: Term): void {
  if (term > r.term || r.role !== 'follower') r.becomeFollower(Math.max(term, r.term), NONE);
}

/** Appends and commits the entries that are new. Ignores them unless they connect with the committed ones. */
export function learnEntries(r: NodeState, term: Term, given: readonly Entry[]): void {
  const index = r.log.committed;
  const entries = given.filter((entry) => entry.index > index);
  const logTerm = r.log.term(index) ?? 0;
  const commit = index + entries.length;
  if (entries.length === 0 || r.role === 'leader' || !isAppend({ term, index, logTerm, entries, commit })) return;
  follow(r, term);
  r.log.maybeAppend(index, logTerm, entries, commit);
}

/** Installs a snapshot, unless the log already has its entries. */
export function learnSnapshot(r: NodeState, term: Term, snapshot: SnapshotMeta): void {
  if (r.role === 'leader' || !isSnapshot(snapshot) || snapshot.term > term) return;
  follow(r, term);
  restore(r, snapshot);
}
