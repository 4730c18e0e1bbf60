/**
 * Messages between the loops of two hosts. `codec.ts` has the encoding, and `frame.ts` the framing and its size limit.
 */
import type { Entry, LogIndex, Message, NodeId, SnapshotMeta, Term } from '../raft/types.ts';

/** The optional field of messages that can tell their receiver of new commits. */
interface WithCompareAt {
  /** The index at which the receiver should hash its state. */
  readonly compareAt?: LogIndex;
}

/** The hash of a host's state at an index. */
export interface StateHash {
  readonly index: LogIndex;
  readonly hash: string;
}

/** A Raft message. Messages that are local to a host are excluded. */
export interface RaftPeerMessage extends WithCompareAt {
  readonly type: 'raft';
  readonly message: Message;
}

/**
 * A piece of a snapshot. All pieces of one snapshot have the same `snapshot`. `offset` counts pieces from 0. The
 * receiver acknowledges each piece by asking for the next one, so an interrupted transfer resumes.
 */
export interface SnapshotChunk {
  readonly type: 'snapshotChunk';
  readonly term: number;
  readonly snapshot: SnapshotMeta;
  readonly offset: number;
  readonly last: boolean;
  /** Records of the applied state, in key order. */
  readonly records: readonly (readonly [string, Uint8Array])[];
  /** CRC-32 over the records' keys and values. */
  readonly checksum: number;
  /** Set by a relay, which need not be the leader. */
  readonly isRelayed?: true;
}

/** Asks for the piece at `next`. A number past the last piece confirms that the snapshot is complete. */
export interface SnapshotAck {
  readonly type: 'snapshotAck';
  readonly index: number;
  readonly term: number;
  readonly next: number;
}

/** Transfers a snapshot, outside of Raft, to a host whose state has diverged. */
export interface ResyncMessage {
  readonly type: 'resync';
  readonly message: SnapshotChunk | SnapshotAck;
}

/** The addresses of a member, and the key that proves its identity. */
export interface PeerAddress {
  readonly id: NodeId;
  readonly peerId: string;
  readonly addresses: readonly string[];
}

/**
 * Introduces the members as of `index` to a host with an older state. Without this message, a host that was away while
 * another one joined and became leader would refuse that leader as a non-member forever.
 */
export interface MembersMessage {
  readonly type: 'members';
  readonly index: number;
  readonly members: readonly PeerAddress[];
  /** The members that may lead. Only in a cluster that confines its agents. */
  readonly leaders?: readonly NodeId[];
  /** The receiver uses a relay. `members` then has only the relays. */
  readonly isRelayed?: true;
}

/** A host asks the leader to renew its lease. */
export interface LeaseRenewMessage {
  readonly type: 'leaseRenew';
  /** The current run of the daemon. Answers to an earlier run are ignored. */
  readonly bootId: string;
  /** Numbers the requests of this run. */
  readonly sequence: number;
  /** A write to the host's log has been waiting for long. */
  readonly isDiskSlow?: true;
  /** Its n3xd gets too little processor time. */
  readonly isOverloaded?: true;
  /** The answer to the last `compareAt`. */
  readonly stateHash?: StateHash;
}

/**
 * Grants a lease: everything fenced on the host may run for `durationMs`, counted on the host's boot clock from when it
 * sent the request `sequence`. The lease is valid only after the host has applied everything up to `index`.
 */
export interface LeaseGrantMessage {
  readonly type: 'leaseGrant';
  readonly bootId: string;
  readonly sequence: number;
  readonly index: LogIndex;
  readonly durationMs: number;
  /** Time in ms until it should ask again. */
  readonly renewMs: number;
}

/** Messages about leases. */
export type LeaseMessage = LeaseRenewMessage | LeaseGrantMessage;

/**
 * What an agent wants from a relay, in the order of the codes on the wire. A feed is a message with committed entries.
 * `nothing`: the relay is only its spare. `next`: the entries after the last feed. `again`: all that it has not
 * applied, because a feed was lost.
 */
export const WANTS = ['nothing', 'next', 'again'] as const;

/** From an agent to a relay. */
export interface SubscribeMessage {
  readonly type: 'subscribe';
  readonly applied: LogIndex;
  readonly wants: (typeof WANTS)[number];
  /** Number of a heartbeat that the relay should confirm; 0 for none. */
  readonly beat: number;
  /** Context of a linearizable read that the relay should confirm; empty for none. */
  readonly read: string;
}

/** The answer to a heartbeat or a read. `index` covers everything that was committed when they reached the relay. */
export interface ConfirmMessage extends WithCompareAt {
  readonly type: 'confirm';
  readonly beat: number;
  readonly read: string;
  readonly index: LogIndex;
  readonly leader: NodeId;
}

/** Committed entries for an agent. A feed without entries shows whether the one before it has arrived. */
export interface FeedMessage extends WithCompareAt {
  readonly type: 'feed';
  /** The relay's term. */
  readonly term: Term;
  /** The index that the entries follow. */
  readonly after: LogIndex;
  readonly entries: readonly Entry[];
}

/** What a relay has heard from one agent. */
export interface AgentReport {
  readonly id: NodeId;
  readonly applied: LogIndex;
  readonly renewal?: LeaseRenewMessage;
}

/** From a relay to the leader. */
export interface ReportsMessage {
  readonly type: 'reports';
  readonly reports: readonly AgentReport[];
}

/** From the leader to a relay: leases for its agents. */
export interface GrantsMessage {
  readonly type: 'grants';
  readonly grants: readonly { readonly to: NodeId; readonly grant: LeaseGrantMessage }[];
}

/** Messages between an agent, its relay and the leader. */
export type RelayMessage = SubscribeMessage | ConfirmMessage | FeedMessage | ReportsMessage | GrantsMessage;

/**
 * A voter that gets its leases late from the leader asks another voter whether it does too. The other answers only if
 * it does.
 */
export interface SlowLeaderMessage {
  readonly type: 'slowLeader';
  readonly term: Term;
  readonly round: number;
  readonly isAnswer: boolean;
}

/** Every message on a peer stream. */
export type PeerMessage =
  | RaftPeerMessage
  | SnapshotChunk
  | SnapshotAck
  | ResyncMessage
  | MembersMessage
  | LeaseMessage
  | RelayMessage
  | SlowLeaderMessage;
