/**
 * The vocabulary of the Raft node: entries, configurations, messages, and the work that a node hands out. Names follow
 * Ongaro's thesis and etcd's raft library, so that a scenario written for one is readable in the other. Everything here
 * is plain data.
 */

/** Id of a node in the Raft group: a positive safe integer, never reused. Zero means none. */
export type NodeId = number;

/** A log position. The first entry has index 1; zero is the position before it. */
export type LogIndex = number;

/** An election term. */
export type Term = number;

/** How the group leaves the joint configuration of a change. */
export type ConfChangeTransition = 'auto' | 'implicit' | 'explicit';

/** One step of a configuration change. `update` only carries context and does not change who votes. */
export interface ConfChangeSingle {
  readonly type: 'addVoter' | 'addLearner' | 'remove' | 'update';
  readonly node: NodeId;
}

/**
 * A configuration change (thesis section 4.3). An empty list of changes leaves a joint configuration. `auto` uses the
 * simple protocol if possible, and leaves a joint configuration automatically.
 */
export interface ConfChange {
  readonly transition: ConfChangeTransition;
  readonly changes: readonly ConfChangeSingle[];
  readonly context: Uint8Array;
}

/** The members of the group. `votersOutgoing` is only used in a joint configuration. All lists are sorted. */
export interface ConfState {
  readonly voters: readonly NodeId[];
  readonly votersOutgoing: readonly NodeId[];
  readonly learners: readonly NodeId[];
  /** Voters of the outgoing half that become learners when the joint configuration is left. */
  readonly learnersNext: readonly NodeId[];
  readonly autoLeave: boolean;
}

interface EntryPosition {
  readonly term: Term;
  readonly index: LogIndex;
}

/** An entry for the state machine. The first entry of a new leader has no data, and the state machine skips it. */
export interface NormalEntry extends EntryPosition {
  readonly type: 'normal';
  readonly data: Uint8Array;
}

/** An entry that changes the configuration once it is applied. */
export interface ConfChangeEntry extends EntryPosition {
  readonly type: 'confChange';
  readonly change: ConfChange;
}

/** An entry of the log. */
export type Entry = NormalEntry | ConfChangeEntry;

/** An empty list that everyone shares. */
export const NO_ENTRIES: readonly Entry[] = [];

/** State that must be durable before a message that depends on it is sent (thesis figure 3.1, persistent state). */
export interface HardState {
  readonly term: Term;
  readonly vote: NodeId;
  readonly commit: LogIndex;
}

/** The position of a snapshot, without its data. The data is sent separately from Raft messages. */
export interface SnapshotMeta {
  readonly index: LogIndex;
  readonly term: Term;
  readonly confState: ConfState;
}

/** Fields that every message has. */
interface MessageBase {
  readonly from: NodeId;
  readonly to: NodeId;
  /** Zero for messages without a term: proposals, reads and local ones. */
  readonly term: Term;
}

/** The kind of a campaign. */
export type CampaignType = 'preElection' | 'election' | 'transfer';

/** A proposal from a client, possibly forwarded by a follower. */
export interface MsgProp extends MessageBase {
  readonly type: 'MsgProp';
  readonly entries: readonly ProposedEntry[];
}

/** An entry without a position. */
export type ProposedEntry =
  { readonly type: 'normal'; readonly data: Uint8Array } | { readonly type: 'confChange'; readonly change: ConfChange };

/** AppendEntries. */
export interface MsgApp extends MessageBase {
  readonly type: 'MsgApp';
  /** Index and term of the entry before `entries`. */
  readonly index: LogIndex;
  readonly logTerm: Term;
  readonly entries: readonly Entry[];
  readonly commit: LogIndex;
}

/**
 * Answer to MsgApp and MsgSnap. With `reject`, the fields `rejectHint` and `logTerm` speed up the search for the
 * matching position.
 */
export interface MsgAppResp extends MessageBase {
  readonly type: 'MsgAppResp';
  readonly index: LogIndex;
  readonly reject: boolean;
  readonly rejectHint: LogIndex;
  readonly logTerm: Term;
}

/** RequestVote, or its pre-vote round, which does not change any term. */
export interface MsgVote extends MessageBase {
  readonly type: 'MsgVote' | 'MsgPreVote';
  readonly index: LogIndex;
  readonly logTerm: Term;
  /** Set when the leader asked for this campaign. Voters then ignore their leader's lease. */
  readonly transfer: boolean;
}

/** Answer to a vote request. */
export interface MsgVoteResp extends MessageBase {
  readonly type: 'MsgVoteResp' | 'MsgPreVoteResp';
  readonly reject: boolean;
  /** Set in a refusal by a node that no longer votes: its commit index, which may include its own removal. */
  readonly committed?: { readonly index: LogIndex; readonly term: Term };
}

/** InstallSnapshot, without the data. The shell streams the data, and steps this message when the data is complete. */
export interface MsgSnap extends MessageBase {
  readonly type: 'MsgSnap';
  readonly snapshot: SnapshotMeta;
}

/** The leader's heartbeat. `context` links it to read requests. */
export interface MsgHeartbeat extends MessageBase {
  readonly type: 'MsgHeartbeat';
  readonly commit: LogIndex;
  readonly context: string;
  /** With lease-based reads: the leader's clock when it sent this. */
  readonly sentAt?: number;
}

/** Answer to a heartbeat. It repeats `context` and `sentAt`. */
export interface MsgHeartbeatResp extends MessageBase {
  readonly type: 'MsgHeartbeatResp';
  readonly context: string;
  readonly sentAt?: number;
}

/** A read request (thesis section 6.4), forwarded to the leader by a follower. */
export interface MsgReadIndex extends MessageBase {
  readonly type: 'MsgReadIndex';
  /** Chosen by the reader. Must be unique among its pending reads. */
  readonly context: string;
}

/** The leader's answer to a follower's read request. */
export interface MsgReadIndexResp extends MessageBase {
  readonly type: 'MsgReadIndexResp';
  readonly index: LogIndex;
  readonly context: string;
}

/** Asks the leader to transfer leadership to `from` (thesis section 3.10). */
export interface MsgTransferLeader extends MessageBase {
  readonly type: 'MsgTransferLeader';
}

/** Tells the chosen successor to campaign immediately. */
export interface MsgTimeoutNow extends MessageBase {
  readonly type: 'MsgTimeoutNow';
}

/** Makes a follower forget its leader, so that it can vote for others before the lease ends. A leader stays leader. */
export interface MsgForgetLeader extends MessageBase {
  readonly type: 'MsgForgetLeader';
}

/** Local only: start a campaign, send heartbeats or check the quorum. */
export interface MsgLocalTick extends MessageBase {
  readonly type: 'MsgHup' | 'MsgBeat' | 'MsgCheckQuorum';
}

/** Local only: the last message to `from` was not delivered. */
export interface MsgUnreachable extends MessageBase {
  readonly type: 'MsgUnreachable';
}

/** Local only: the transfer of a snapshot to `from` has ended. `reject` means that it failed. */
export interface MsgSnapStatus extends MessageBase {
  readonly type: 'MsgSnapStatus';
  readonly reject: boolean;
}

/**
 * To the storage (async mode): make this data durable, in order. Then step the messages in `responses` that are
 * addressed to this node, and send the others.
 */
export interface MsgStorageAppend extends MessageBase {
  readonly type: 'MsgStorageAppend';
  readonly entries: readonly Entry[];
  /** Present when it changed. */
  readonly hardState?: HardState;
  /** Present when a snapshot that the shell already has should replace the log. */
  readonly snapshot?: SnapshotMeta;
  readonly responses: readonly Message[];
}

/** From the storage: the appended data is durable. `index` and `logTerm` name the last entry, for the ABA guard. */
export interface MsgStorageAppendResp extends MessageBase {
  readonly type: 'MsgStorageAppendResp';
  readonly index: LogIndex;
  readonly logTerm: Term;
  readonly snapshot?: SnapshotMeta;
}

/** To the state machine (async mode): apply these entries, in order, then step `responses`. */
export interface MsgStorageApply extends MessageBase {
  readonly type: 'MsgStorageApply';
  readonly entries: readonly Entry[];
  readonly responses: readonly Message[];
}

/** From the state machine: the entries are applied. */
export interface MsgStorageApplyResp extends MessageBase {
  readonly type: 'MsgStorageApplyResp';
  readonly entries: readonly Entry[];
}

/** Every message. */
export type Message =
  | MsgProp
  | MsgApp
  | MsgAppResp
  | MsgVote
  | MsgVoteResp
  | MsgSnap
  | MsgHeartbeat
  | MsgHeartbeatResp
  | MsgReadIndex
  | MsgReadIndexResp
  | MsgTransferLeader
  | MsgTimeoutNow
  | MsgForgetLeader
  | MsgLocalTick
  | MsgUnreachable
  | MsgSnapStatus
  | MsgStorageAppend
  | MsgStorageAppendResp
  | MsgStorageApply
  | MsgStorageApplyResp;

/** Recipient of storage appends in async mode. Not a node. */
export const LOCAL_APPEND: NodeId = -1;

/** Recipient of entries to apply in async mode. Not a node. */
export const LOCAL_APPLY: NodeId = -2;

/** Role of a node. */
export type Role = 'follower' | 'preCandidate' | 'candidate' | 'leader';

/** State for display that is never stored. */
export interface SoftState {
  readonly leader: NodeId;
  readonly role: Role;
}

/** A read that may be served once `index` is applied. */
export interface ReadState {
  readonly index: LogIndex;
  readonly context: string;
}

/**
 * All work that a node hands out. In async mode, storage work is in `messages`; `entries` and `committedEntries` are
 * only informative.
 */
export interface Ready {
  /** Present when it changed. */
  readonly softState?: SoftState;
  /** Present when it changed. Must be durable before `messages` are sent (sync mode). */
  readonly hardState?: HardState;
  readonly readStates: readonly ReadState[];
  /** Entries to append. They replace everything that the storage has from the first new index on. */
  readonly entries: readonly Entry[];
  /** A snapshot to install, replacing log and state. */
  readonly snapshot?: SnapshotMeta;
  /** Entries to apply to the state machine. */
  readonly committedEntries: readonly Entry[];
  readonly messages: readonly Message[];
  /** Whether the hard state and the entries need a synced write. */
  readonly mustSync: boolean;
}

/** Read access to the durable data. The driver writes it, the node only reads. */
export interface RaftStorage {
  initialState(): { readonly hardState: HardState; readonly confState: ConfState };
  /**
   * Entries in `[low, high)`: at least one, and at most `maxBytes` of payload unless the first is larger. Throws {@link
   * RaftStorageError} `compacted` or `unavailable`.
   */
  entries(low: LogIndex, high: LogIndex, maxBytes: number): readonly Entry[];
  /** Term of the entry at `index`. Also known for the position before the first entry. Throws like `entries`. */
  term(index: LogIndex): Term;
  firstIndex(): LogIndex;
  lastIndex(): LogIndex;
  /** A snapshot at least as new as the last compaction. Throws `temporarilyUnavailable` while it is being created. */
  snapshot(): SnapshotMeta;
}

/** Why a storage cannot answer. */
export class RaftStorageError extends Error {
  readonly reason: 'compacted' | 'unavailable' | 'snapshotOutOfDate' | 'temporarilyUnavailable';
  constructor(reason: RaftStorageError['reason']) {
    super(`raft storage: ${reason}`);
    this.name = 'RaftStorageError';
    this.reason = reason;
  }
}
