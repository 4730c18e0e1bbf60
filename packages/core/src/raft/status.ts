/** The status of a node. It is a copy, so it does not change later. */
import type { NodeState } from './node-state.ts';
import type { ProgressState } from './tracker/progress.ts';
import type { ConfState, LogIndex, NodeId, Role, Term } from './types.ts';

/** The leader's view of a member. */
export interface PeerStatus {
  readonly match: LogIndex;
  readonly next: LogIndex;
  readonly state: ProgressState;
  readonly recentActive: boolean;
  /** Index of the snapshot being sent; zero for none. */
  readonly pendingSnapshot: LogIndex;
  readonly isLearner: boolean;
  /** Whether MsgApp messages are paused until the next answer. */
  readonly paused: boolean;
  readonly inflightMessages: number;
  /** Payload bytes. */
  readonly inflightBytes: number;
}

/** The status of a node at one moment. */
export interface RaftStatus {
  readonly id: NodeId;
  readonly term: Term;
  readonly vote: NodeId;
  readonly role: Role;
  /** Zero when none is known. */
  readonly leader: NodeId;
  /** Zero when no transfer is in progress. */
  readonly leadTransferee: NodeId;
  readonly firstIndex: LogIndex;
  readonly lastIndex: LogIndex;
  readonly committed: LogIndex;
  readonly applied: LogIndex;
  readonly confState: ConfState;
  /** Payload bytes of the leader's entries that are not applied; zero on other nodes. */
  readonly uncommittedBytes: number;
  readonly pendingReads: number;
  /** Sorted by node id, without relayed learners; empty unless this node is the leader. */
  readonly progress: ReadonlyMap<NodeId, PeerStatus>;
}

/** Returns the current status. */
export function statusOf(r: NodeState): RaftStatus {
  const progress = new Map<NodeId, PeerStatus>();
  if (r.role === 'leader') {
    for (const [id, peer] of r.tracker.direct) {
      progress.set(id, {
        match: peer.match,
        next: peer.next,
        state: peer.state,
        recentActive: peer.recentActive,
        pendingSnapshot: peer.pendingSnapshot,
        isLearner: peer.isLearner,
        paused: peer.isPaused(),
        inflightMessages: peer.inflights.count,
        inflightBytes: peer.inflights.bytes,
      });
    }
  }
  return {
    id: r.id,
    term: r.term,
    vote: r.vote,
    role: r.role,
    leader: r.leader,
    leadTransferee: r.leadTransferee,
    firstIndex: r.log.firstIndex(),
    lastIndex: r.log.lastIndex(),
    committed: r.log.committed,
    applied: r.log.applied,
    confState: r.tracker.confState(),
    uncommittedBytes: r.uncommittedBytes,
    pendingReads: r.reads.size,
    progress,
  };
}

/** The leader's progress table, one `id: progress` per line. Byte-stable; empty unless this node is the leader. */
export function describeProgress(r: NodeState): string {
  if (r.role !== 'leader') return '';
  return [...r.tracker.progress].map(([id, progress]) => `${id}: ${progress.describe()}`).join('\n');
}
