/** Replication at the leader: which messages to send, and which entries are committed (Raft section 5.3). */
import { entriesSize } from './entry-size.ts';
import type { NodeState } from './node-state.ts';
import type { Progress } from './tracker/progress.ts';
import { type Entry, NO_ENTRIES, type NodeId, RaftStorageError, type SnapshotMeta } from './types.ts';

/** Maximum size in bytes of entries in a probe that is sent again. */
const REPEATED_PROBE_BYTES = 2_048;

/**
 * Sends `to` the next entries and the commit index, if flow control allows it. `evenIfEmpty` also allows a message
 * without entries. Returns whether a message was sent.
 */
export function sendAppend(r: NodeState, to: NodeId, evenIfEmpty: boolean, isRepeatedProbe = false): boolean {
  const progress = r.tracker.progress.get(to);
  if (progress === undefined || progress.isPaused()) return false;
  const previous = progress.next - 1;
  const previousTerm = r.log.term(previous);
  if (previousTerm === undefined) return sendSnapshot(r, to, progress);

  // A full window allows only empty messages. An answer to one of them frees the window, even if all messages in it
  // were lost.
  let entries: readonly Entry[] | undefined = NO_ENTRIES;
  if (progress.state !== 'replicate' || !progress.inflights.full()) {
    entries = r.log.entriesFrom(progress.next, r.config.maxSizePerMsg);
  }
  if (entries === undefined) return sendSnapshot(r, to, progress);
  if (entries.length === 0 && !evenIfEmpty) return false;
  // The first probe may still be on its way. On a thin link, a copy for each heartbeat would queue up for minutes.
  const isHeldBack = isRepeatedProbe && entriesSize(entries) > REPEATED_PROBE_BYTES;
  r.send({
    type: 'MsgApp',
    from: r.id,
    to,
    term: r.term,
    index: previous,
    logTerm: previousTerm,
    entries: isHeldBack ? NO_ENTRIES : entries,
    commit: r.log.committed,
  });
  progress.sentEntries(entries.length, entriesSize(entries));
  progress.sentCommit(r.log.committed);
  return true;
}

/**
 * Offers a snapshot to a follower that needs compacted entries. Silent followers get none, because they could not
 * receive it.
 */
function sendSnapshot(r: NodeState, to: NodeId, progress: Progress): boolean {
  if (!progress.recentActive) return false;
  let snapshot: SnapshotMeta;
  try {
    snapshot = r.log.snapshot();
  } catch (error) {
    // The snapshot is still being created. The answer to the next heartbeat triggers another attempt.
    if (error instanceof RaftStorageError && error.reason === 'temporarilyUnavailable') return false;
    throw error;
  }
  progress.becomeSnapshot(snapshot.index);
  r.emit({ type: 'progress', peer: to, progress: progress.describe(), cause: 'needs compacted entries' });
  r.send({ type: 'MsgSnap', from: r.id, to, term: r.term, snapshot });
  return true;
}

/** Sends entries, or at least the commit index, to every other member. */
export function broadcastAppend(r: NodeState): void {
  for (const id of r.tracker.direct.keys()) {
    if (id !== r.id) sendAppend(r, id, true);
  }
}

/** Sends every other member as many entries as flow control allows. Sends no empty messages. */
export function probeAll(r: NodeState): void {
  for (const id of r.tracker.direct.keys()) {
    if (id !== r.id) sendAppend(r, id, false);
  }
}

/** Sends a heartbeat to every other member. */
export function broadcastHeartbeat(r: NodeState): void {
  r.heartbeatElapsed = 0;
  const context = r.reads.takeContext();
  for (const [to, progress] of r.tracker.direct) if (to !== r.id) sendHeartbeat(r, to, progress, context);
}

/**
 * Asks the voters whether this node still leads. Other members are not asked, since their answers do not count and
 * there may be a thousand of them.
 */
export function askVoters(r: NodeState): void {
  const context = r.reads.takeContext();
  let reachesAll = true;
  for (const [to, progress] of r.tracker.direct) {
    if (to !== r.id && r.tracker.isVoter(to)) sendHeartbeat(r, to, progress, context);
    else if (to !== r.id) reachesAll = false;
  }
  // Such a round replaces the next regular one.
  if (reachesAll) r.heartbeatElapsed = 0;
}

/**
 * The commit index in it is limited to the follower's known match, because the rest of the follower's log may differ.
 */
function sendHeartbeat(r: NodeState, to: NodeId, progress: Progress, context: string): void {
  const commit = Math.min(progress.match, r.log.committed);
  const beat = { type: 'MsgHeartbeat', from: r.id, to, term: r.term, commit, context } as const;
  r.send(r.config.readOnlyOption === 'leaseBased' ? { ...beat, sentAt: Math.floor(r.clock) } : beat);
  progress.sentCommit(commit);
}

/**
 * Commits the entries that a quorum has, if the last one is of this term (Raft section 5.4.2). Returns whether the
 * commit index moved.
 */
export function maybeCommit(r: NodeState): boolean {
  const index = r.tracker.committed();
  return Number.isFinite(index) && r.log.maybeCommit(index, r.term);
}
