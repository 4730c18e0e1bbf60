/**
 * The state of a node, and the operations that all parts share: sending, changing roles and appending own entries. The
 * rules of the protocol are in the modules next to this one, as functions on this state, with one topic each.
 */
import { assert, InvariantError } from '../base/assert.ts';
import { NONE } from '../base/none.ts';
import type { RaftConfig } from './config.ts';
import { entriesSize } from './entry-size.ts';
import type { IgnoreReason, RaftEvent } from './events.ts';
import { RaftLog } from './log.ts';
import { ReadQueue } from './read-queue.ts';
import { Tracker } from './tracker/tracker.ts';
import type {
  Entry,
  HardState,
  LogIndex,
  Message,
  NodeId,
  ProposedEntry,
  ReadState,
  Role,
  SoftState,
  Term,
} from './types.ts';

/** A follower's turn lasts this part of an election timeout, which is several round trips. */
const TURNS_PER_ELECTION = 5;

/** Owned by a RawNode. Only the modules in this folder may change it. */
export class NodeState {
  readonly config: RaftConfig;
  readonly id: NodeId;
  readonly log: RaftLog;
  readonly tracker: Tracker;
  term: Term = 0;
  vote: NodeId = NONE;
  role: Role = 'follower';
  leader: NodeId = NONE;
  /** The target of the current leadership transfer. */
  leadTransferee: NodeId = NONE;
  /** This leader has told a successor to campaign in this term, so voters may ignore the lease from now on. */
  leaseForfeited = false;
  /** No configuration change may be proposed before this index is applied. */
  pendingConfIndex: LogIndex = 0;
  /** Payload of the leader's entries that are not applied yet. */
  uncommittedBytes = 0;
  /** Messages to send immediately. */
  messages: Message[] = [];
  /** Messages to send, or to step on this node, once everything written so far is durable. */
  messagesAfterAppend: Message[] = [];
  readStates: ReadState[] = [];
  readonly reads: ReadQueue;
  /** For each follower: the leader's clock in the newest heartbeat that it has answered (lease-based reads only). */
  readonly leaseAcks = new Map<NodeId, number>();

  electionElapsed = 0;
  heartbeatElapsed = 0;
  randomizedElectionTimeout: number;
  /** Time in ticks, used for leases only. Either counted, or set by the driver. */
  clock = 0;
  /** Whether the driver sets the clock. */
  clockTold = false;
  /** With lease-based reads: until this time on `clock`, the node votes for no new leader. */
  promisedUntil = 0;

  constructor(config: RaftConfig) {
    this.config = config;
    this.id = config.id;
    this.log = new RaftLog(config.storage, config.maxCommittedSizePerReady);
    this.tracker = new Tracker(config);
    this.reads = new ReadQueue(config.maxPendingReads);
    this.randomizedElectionTimeout = config.electionTick;
  }

  softState(): SoftState {
    return { leader: this.leader, role: this.role };
  }

  hardState(): HardState {
    return { term: this.term, vote: this.vote, commit: this.log.committed };
  }

  emit(event: RaftEvent): void {
    this.config.onEvent(event);
  }

  ignore(message: Message, reason: IgnoreReason): void {
    this.config.onEvent({ type: 'ignored', message, reason });
  }

  /** Queues a message that may be sent before anything is written. */
  send(message: Message): void {
    if (message.to === this.id) throw new InvariantError(`${message.type} to oneself`);
    this.messages.push(message);
  }

  /**
   * Queues a message about this node's vote or log. It must not be sent before that is durable. If it is addressed to
   * this node itself, it must not count before that (thesis section 3.8).
   */
  sendAfterAppend(message: Message): void {
    this.messagesAfterAppend.push(message);
  }

  /** Acknowledges the log up to `index`. */
  acknowledge(to: NodeId, index: LogIndex): void {
    this.sendAfterAppend({
      type: 'MsgAppResp',
      from: this.id,
      to,
      term: this.term,
      index,
      reject: false,
      rejectHint: 0,
      logTerm: 0,
    });
  }

  /** Whether the node could become leader: it is a voter, and its log is not being replaced. */
  promotable(): boolean {
    const own = this.tracker.progress.get(this.id);
    return own !== undefined && !own.isLearner && !this.log.hasPendingSnapshot();
  }

  /**
   * Whether the node has heard from a leader recently, and therefore does not help to depose it (thesis section 4.2.3).
   */
  inLease(): boolean {
    if (this.hasPromised()) return true;
    return this.config.checkQuorum && this.leader !== NONE && this.electionElapsed < this.config.electionTick;
  }

  /**
   * Whether a leader may be relying on this node for its lease. Unlike the election timeout, this uses the clock, which
   * a burst of late ticks cannot speed up. It stays in force across terms and leaders.
   */
  hasPromised(): boolean {
    return this.clock < this.promisedUntil;
  }

  /** Promises to vote for no new leader for one election timeout from now, by this node's clock. */
  promise(): void {
    this.promisedUntil = Math.max(this.promisedUntil, this.clock + this.config.electionTick);
  }

  /**
   * The ticks of silence after which this node campaigns, if it expects a heartbeat every `heartbeatTick` ticks. With slower
   * heartbeats the leader may be as late as with the usual ones. The followers make up for that wait by taking turns in the
   * order of their ids, in place of a random delay.
   */
  electionTimeout(heartbeatTick: number): number {
    const extraTicks = heartbeatTick - this.config.heartbeatTick;
    if (extraTicks <= 0) return this.randomizedElectionTimeout;
    const { electionTick } = this.config;
    let turn = 0;
    for (const id of this.tracker.config.voters.incoming) if (id < this.id && id !== this.leader) turn++;
    return electionTick + extraTicks + turn * Math.ceil(electionTick / TURNS_PER_ELECTION);
  }

  drawElectionTimeout(): void {
    const { electionTick, random } = this.config;
    this.randomizedElectionTimeout = electionTick + random.below(electionTick);
  }

  #reset(term: Term): void {
    if (this.term !== term) {
      this.term = term;
      this.vote = NONE;
    }
    this.leader = NONE;
    this.electionElapsed = 0;
    this.heartbeatElapsed = 0;
    this.drawElectionTimeout();
    this.leadTransferee = NONE;
    this.leaseForfeited = false;
    this.tracker.resetVotes();
    // Only a leader reads the progress, and a learner is reset again before it leads. Its group may have a thousand members.
    if (this.tracker.progress.get(this.id)?.isLearner !== true) this.#resetProgress();
    this.pendingConfIndex = 0;
    this.uncommittedBytes = 0;
    this.reads.reset();
    this.leaseAcks.clear();
  }

  #resetProgress(): void {
    const last = this.log.lastIndex();
    const fresh = new Map(this.tracker.progress);
    for (const [id, old] of fresh) {
      fresh.set(id, this.tracker.newProgress(id === this.id ? last : 0, last + 1, old.isLearner));
    }
    this.tracker.progress = fresh;
  }

  becomeFollower(term: Term, leader: NodeId): void {
    this.#reset(term);
    this.leader = leader;
    this.role = 'follower';
    this.emit({ type: 'role', role: 'follower', term });
  }

  /** Does not change the term or the vote, because a pre-vote promises nothing. */
  becomePreCandidate(): void {
    assert(this.role !== 'leader', 'a leader does not campaign');
    this.tracker.resetVotes();
    this.leader = NONE;
    this.role = 'preCandidate';
    this.emit({ type: 'role', role: 'preCandidate', term: this.term });
  }

  becomeCandidate(): void {
    assert(this.role !== 'leader', 'a leader does not campaign');
    this.#reset(this.term + 1);
    this.vote = this.id;
    this.role = 'candidate';
    this.emit({ type: 'role', role: 'candidate', term: this.term });
  }

  becomeLeader(): void {
    assert(this.role === 'candidate', 'only a candidate can win');
    this.#reset(this.term);
    this.leader = this.id;
    this.role = 'leader';
    const own = this.tracker.progress.get(this.id);
    assert(own !== undefined, 'a leader is a member');
    own.becomeReplicate();
    own.recentActive = true;
    // A configuration change may be pending anywhere in the uncommitted entries. Waiting for all of them is simpler
    // than searching.
    this.pendingConfIndex = this.log.lastIndex();
    const appended = this.appendOwn([{ type: 'normal', data: EMPTY_DATA }]);
    assert(appended, 'the first entry of a term cannot be refused');
    this.emit({ type: 'role', role: 'leader', term: this.term });
  }

  /** Appends entries at the leader. False if that would exceed the limit on uncommitted entries. */
  appendOwn(proposed: readonly ProposedEntry[]): boolean {
    const size = entriesSize(proposed);
    const used = this.uncommittedBytes;
    // If there are no uncommitted entries, any size is accepted. Otherwise a large entry could never be proposed.
    if (used > 0 && size > 0 && used + size > this.config.maxUncommittedEntriesSize) return false;
    this.uncommittedBytes += size;
    const { term } = this;
    const first = this.log.lastIndex() + 1;
    // Optimized code gives the result of `map` another shape, and V8 would then compile all readers of entries again.
    const entries: Entry[] = [];
    for (const entry of proposed) {
      const index = first + entries.length;
      entries.push(
        entry.type === 'normal'
          ? { type: 'normal', term, index, data: entry.data }
          : { type: 'confChange', term, index, change: entry.change },
      );
    }
    const last = this.log.append(entries);
    this.acknowledge(this.id, last);
    return true;
  }

  /** Stops counting applied payload as uncommitted. */
  releaseUncommitted(bytes: number): void {
    this.uncommittedBytes = Math.max(this.uncommittedBytes - bytes, 0);
  }
}

const EMPTY_DATA = new Uint8Array(0);
