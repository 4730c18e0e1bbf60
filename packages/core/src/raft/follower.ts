/** Message handling of followers (Raft sections 5.3 and 7). */

import { NONE } from '../base/none.ts';
import { hup } from './election.ts';
import { adoptConfState } from './membership.ts';
import type { NodeState } from './node-state.ts';
import { type DropReason, STEPPED, type StepResult } from './step-result.ts';
import type { Message, MsgApp, MsgHeartbeat, MsgSnap, SnapshotMeta } from './types.ts';

/** Steps a message of this term, or one without a term. */
export function stepFollower(r: NodeState, m: Message): StepResult {
  switch (m.type) {
    case 'MsgApp':
    case 'MsgHeartbeat':
    case 'MsgSnap':
      r.electionElapsed = 0;
      r.leader = m.from;
      return handleFromLeader(r, m);
    case 'MsgProp': {
      const reason = forwardingProblem(r);
      if (reason !== undefined) return { status: 'dropped', reason };
      r.send({ ...m, to: r.leader });
      return STEPPED;
    }
    case 'MsgReadIndex':
      if (r.leader === NONE) return { status: 'dropped', reason: 'noLeader' };
      r.send({ ...m, to: r.leader });
      return STEPPED;
    case 'MsgReadIndexResp':
      r.readStates.push({ index: m.index, context: m.context });
      return STEPPED;
    case 'MsgTransferLeader':
      if (r.leader === NONE) return { status: 'dropped', reason: 'noLeader' };
      r.send({ ...m, to: r.leader, term: r.term });
      return STEPPED;
    case 'MsgForgetLeader':
      // With lease-based reads, the leader relies on its followers to remember it.
      if (r.config.readOnlyOption !== 'leaseBased' && r.leader !== NONE) {
        r.emit({ type: 'leaderForgotten', leader: r.leader });
        r.leader = NONE;
      }
      return STEPPED;
    case 'MsgTimeoutNow':
      // Skip the pre-vote: the leader itself asked for this campaign.
      hup(r, 'transfer');
      return STEPPED;
    default:
      return STEPPED;
  }
}

/** Why a proposal cannot be forwarded. */
export function forwardingProblem(r: NodeState): DropReason | undefined {
  if (r.leader === NONE) return 'noLeader';
  return r.config.disableProposalForwarding ? 'forwardingDisabled' : undefined;
}

/** Handles messages that only the leader of this term sends. By now the sender is known to be the leader. */
export function handleFromLeader(r: NodeState, m: MsgApp | MsgHeartbeat | MsgSnap): StepResult {
  if (m.type === 'MsgApp') return handleAppend(r, m);
  if (m.type === 'MsgHeartbeat') return handleHeartbeat(r, m);
  return handleSnapshot(r, m);
}

function handleAppend(r: NodeState, m: MsgApp): StepResult {
  // Committed entries are known to match.
  if (m.index < r.log.committed) {
    r.acknowledge(m.from, r.log.committed);
    return STEPPED;
  }
  const outcome = r.log.maybeAppend(m.index, m.logTerm, m.entries, m.commit);
  if (outcome.result === 'appended') {
    r.acknowledge(m.from, outcome.last);
    return STEPPED;
  }
  if (outcome.result === 'conflict') return ignored(r, m, 'conflictsCommitted');
  // The highest position where the logs may match. Entries whose terms the leader cannot have at that height are
  // skipped, a whole term at a time (Raft section 5.3, end).
  const hint = r.log.findConflictByTerm(Math.min(m.index, r.log.lastIndex()), m.logTerm);
  r.sendAfterAppend({
    type: 'MsgAppResp',
    from: r.id,
    to: m.from,
    term: r.term,
    index: m.index,
    reject: true,
    rejectHint: hint.index,
    logTerm: hint.term,
  });
  return STEPPED;
}

function handleHeartbeat(r: NodeState, m: MsgHeartbeat): StepResult {
  // The leader never sends a commit index beyond what this node has acknowledged. If it does, this node has lost
  // entries.
  const lost = m.commit > r.log.lastIndex();
  if (!lost) r.log.commitTo(m.commit);
  const answer = { type: 'MsgHeartbeatResp', from: r.id, to: m.from, term: r.term, context: m.context } as const;
  if (m.sentAt === undefined || r.config.readOnlyOption !== 'leaseBased') {
    r.send(answer);
  } else {
    // The leader may base its lease on this answer. Only nodes that keep such promises include the field.
    r.promise();
    r.send({ ...answer, sentAt: m.sentAt });
  }
  return lost ? ignored(r, m, 'commitBeyondLog') : STEPPED;
}

/**
 * Installs a snapshot, even one from before this node was a member. Such a snapshot may be older than the entry that
 * adds the node; the log continues from there.
 */
function handleSnapshot(r: NodeState, m: MsgSnap): StepResult {
  const restored = restore(r, m.snapshot);
  r.acknowledge(m.from, restored ? r.log.lastIndex() : r.log.committed);
  return STEPPED;
}

/** Replaces the log with the snapshot, unless the log already contains all of it. */
export function restore(r: NodeState, snapshot: SnapshotMeta): boolean {
  const { index, term } = snapshot;
  if (index <= r.log.committed) {
    r.emit({ type: 'snapshot', index, step: 'ignored' });
    return false;
  }
  if (r.log.matches(index, term)) {
    r.log.commitTo(index);
    r.emit({ type: 'snapshot', index, step: 'fastForwarded' });
    return false;
  }
  r.log.restore(snapshot);
  adoptConfState(r, snapshot.confState);
  r.emit({ type: 'snapshot', index, step: 'restored' });
  return true;
}

function ignored(r: NodeState, message: Message, reason: 'conflictsCommitted' | 'commitBeyondLog'): StepResult {
  r.ignore(message, reason);
  return { status: 'ignored', reason };
}
