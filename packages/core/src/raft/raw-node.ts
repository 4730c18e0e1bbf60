/**
 * A Raft node without threads, clocks or I/O. Inputs are method calls, and work comes out as a Ready. The README next
 * to this file is the contract for its driver.
 */
import { assert } from '../base/assert.ts';
import { NONE } from '../base/none.ts';
import { type RaftConfig, type RaftOptions, resolveConfig } from './config.ts';
import { forwardingProblem } from './follower.ts';
import { imageOf, type NodeImage } from './image.ts';
import { learnEntries, learnSnapshot } from './learning.ts';
import { adoptConfState, applyConfChange, type ConfChangeResult } from './membership.ts';
import { findFault } from './message-check.ts';
import { NodeState } from './node-state.ts';
import { proposeAsLeader } from './proposal.ts';
import { readAsLeader, startReadRound } from './read-index.ts';
import { type Handed, hasReady, takeReady } from './ready.ts';
import { describeProgress, type RaftStatus, statusOf } from './status.ts';
import { step } from './step.ts';
import type { ProposeResult, ReadResult, StepResult } from './step-result.ts';
import type {
  ConfChange,
  ConfState,
  Entry,
  LogIndex,
  Message,
  NodeId,
  ProposedEntry,
  Ready,
  Role,
  SnapshotMeta,
  SoftState,
  Term,
} from './types.ts';

/** A Raft node. It is not reentrant: `onEvent` must not call it. */
export class RawNode {
  readonly #state: NodeState;
  readonly #handed: Handed;
  #localSteps: Message[] = [];
  #awaitsAdvance = false;

  /**
   * Starts a node, or restarts it from its storage. Throws `N3X_CONFIG` when an option is out of range, and an
   * invariant error when the storage contradicts itself.
   */
  constructor(options: RaftOptions) {
    const config: RaftConfig = resolveConfig(options);
    const state = new NodeState(config);
    this.#state = state;
    const { hardState, confState } = config.storage.initialState();
    adoptConfState(state, confState);
    // Applied and compacted entries were committed, even if the write of the commit index came too late.
    const committed = Math.max(hardState.commit, config.applied, state.log.committed);
    assert(committed <= state.log.lastIndex(), `stored commit ${committed} is beyond the log's end`);
    state.log.committed = committed;
    state.term = hardState.term;
    state.vote = hardState.vote;
    if (config.applied > 0) state.log.appliedTo(config.applied, 0);
    state.becomeFollower(state.term, NONE);
    // A leader may still rely on an answer that this node gave before its restart.
    if (config.readOnlyOption === 'leaseBased' && state.term > 0) state.promise();
    this.#handed = { soft: state.softState(), hard: state.hardState() };
  }

  get id(): NodeId {
    return this.#state.id;
  }

  get term(): Term {
    return this.#state.term;
  }

  /** Role and known leader. */
  get softState(): SoftState {
    return this.#state.softState();
  }

  get role(): Role {
    return this.#state.role;
  }

  /** The target of the current leadership transfer; zero without one. */
  get leadTransferee(): NodeId {
    return this.#state.leadTransferee;
  }

  /** Like `progress` in {@link status}, without a copy. It is valid until the next input. */
  get matches(): ReadonlyMap<NodeId, { readonly match: LogIndex }> {
    return this.#state.role === 'leader' ? this.#state.tracker.direct : new Map();
  }

  /** The commit index. */
  get committed(): LogIndex {
    return this.#state.log.committed;
  }

  /** The last index that the state machine is known to have applied. */
  get applied(): LogIndex {
    return this.#state.log.applied;
  }

  /** Index of the first entry that is not compacted. */
  get firstIndex(): LogIndex {
    return this.#state.log.firstIndex();
  }

  /** Index of the last entry, durable or not. */
  get lastIndex(): LogIndex {
    return this.#state.log.lastIndex();
  }

  /** Term of the entry at `index`; undefined outside the log. */
  termAt(index: LogIndex): Term | undefined {
    return this.#state.log.term(index);
  }

  /**
   * Advances the node's clock by `ticks`. This may start a campaign, send heartbeats, check the quorum or abort a
   * transfer, each once. `heartbeatTick` replaces the option of that name for this call. A follower then has the timeout of
   * {@link NodeState.electionTimeout}.
   */
  tick(ticks = 1, heartbeatTick = this.#state.config.heartbeatTick): void {
    const r = this.#state;
    if (!r.clockTold) r.clock += ticks;
    r.electionElapsed += ticks;
    if (r.role === 'leader') this.#tickLeader(ticks, heartbeatTick);
    else this.#tickElection(heartbeatTick);
  }

  /** Ticks since a leader's last heartbeat, or since a follower last heard from its leader. */
  get silentTicks(): number {
    const r = this.#state;
    return r.role === 'leader' ? r.heartbeatElapsed : r.electionElapsed;
  }

  /**
   * Sets the clock for leases, in ticks and fractions of them, from any starting point. It must keep running while the
   * process or the machine sleeps, and never go back. Without this method, ticks are counted instead. With lease-based
   * reads, call it before every message and read that is passed in.
   */
  setClock(now: number): void {
    const r = this.#state;
    if (!r.clockTold) {
      r.clockTold = true;
      // Promises made while ticks were counted keep their remaining time.
      r.promisedUntil += now - r.clock;
      r.clock = now;
    }
    r.clock = Math.max(r.clock, now);
  }

  #tickElection(heartbeatTick: number): void {
    const r = this.#state;
    if (r.promotable() && r.electionElapsed >= r.electionTimeout(heartbeatTick) && !r.hasPromised()) {
      r.electionElapsed = 0;
      step(r, { type: 'MsgHup', from: r.id, to: r.id, term: 0 });
    }
  }

  #tickLeader(ticks: number, heartbeatTick: number): void {
    const r = this.#state;
    r.heartbeatElapsed += ticks;
    if (r.electionElapsed >= r.config.electionTick) {
      r.electionElapsed = 0;
      // The followers get the whole time until the next check for their answers.
      if (heartbeatTick > r.config.heartbeatTick) r.heartbeatElapsed = heartbeatTick;
      if (r.config.checkQuorum) step(r, { type: 'MsgCheckQuorum', from: r.id, to: r.id, term: 0 });
      if (r.role === 'leader' && r.leadTransferee !== NONE) {
        r.emit({ type: 'transfer', to: r.leadTransferee, step: 'aborted' });
        r.leadTransferee = NONE;
      }
    }
    if (r.role === 'leader' && r.heartbeatElapsed >= heartbeatTick)
      step(r, { type: 'MsgBeat', from: r.id, to: r.id, term: 0 });
  }

  /**
   * Starts a campaign now. With lease-based reads this has no effect while the node hears from a leader, because it has
   * promised its vote for that time.
   */
  campaign(): void {
    const r = this.#state;
    if (r.config.readOnlyOption === 'leaseBased' && r.role !== 'leader' && r.inLease()) {
      r.emit({ type: 'campaignRefused', reason: 'inLease' });
      return;
    }
    step(r, { type: 'MsgHup', from: r.id, to: r.id, term: 0 });
  }

  /** Processes a message from another node or the storage. An unexpected message has no effect. */
  step(message: Message): StepResult {
    const r = this.#state;
    const reason = findFault(message, r.id, r.tracker.progress);
    if (reason !== undefined) {
      r.ignore(message, reason);
      return { status: 'ignored', reason };
    }
    return step(r, message);
  }

  /** Takes entries that another node, whose term is `term`, knows to be committed. */
  learn(term: Term, entries: readonly Entry[]): void {
    learnEntries(this.#state, term, entries);
  }

  /** Like {@link learn}, for a snapshot. */
  learnSnapshot(term: Term, snapshot: SnapshotMeta): void {
    learnSnapshot(this.#state, term, snapshot);
  }

  /** Names the learners that get the log from other nodes. As leader, this node sends them nothing on its own. */
  setRelayed(ids: ReadonlySet<NodeId>): void {
    this.#state.tracker.setRelayed(ids, this.lastIndex);
  }

  /** Proposes an entry for the state machine. */
  propose(data: Uint8Array): ProposeResult {
    return this.proposeAll([{ type: 'normal', data }]);
  }

  /** Proposes a configuration change; an empty list of changes leaves a joint configuration. */
  proposeConfChange(change: ConfChange): ProposeResult {
    return this.proposeAll([{ type: 'confChange', change }]);
  }

  /** Proposes several entries that enter the log next to each other, or not at all. Needs at least one. */
  proposeAll(entries: readonly ProposedEntry[]): ProposeResult {
    assert(entries.length > 0, 'a proposal has entries');
    const r = this.#state;
    if (r.role === 'leader') return proposeAsLeader(r, entries);
    if (r.role !== 'follower') return { status: 'dropped', reason: 'noLeader' };
    const reason = forwardingProblem(r);
    if (reason !== undefined) return { status: 'dropped', reason };
    r.send({ type: 'MsgProp', from: r.id, to: r.leader, term: 0, entries });
    return { status: 'forwarded', to: r.leader };
  }

  /**
   * Call this for every committed configuration change, in order, when it is applied. Store the returned `confState`
   * together with the applied state. `index` is the index of the entry. In async mode, a snapshot may have overtaken
   * the entry before it was applied; then nothing changes.
   */
  applyConfChange(change: ConfChange, index?: LogIndex): ConfChangeResult {
    const { log, tracker } = this.#state;
    const covered = log.unstable.snapshot?.index ?? log.applied;
    if (index !== undefined && index <= covered)
      return { confState: tracker.confState(), refused: 'overtaken by a snapshot' };
    return applyConfChange(this.#state, change);
  }

  /** The configuration in force. */
  get confState(): ConfState {
    return this.#state.tracker.confState();
  }

  /**
   * Requests a linearizable read. The answer comes in `readStates` of a Ready and repeats `context`. The read may be
   * served once the state machine has applied the index in the answer.
   */
  readIndex(context: string): ReadResult {
    const r = this.#state;
    if (r.role === 'leader') return readAsLeader(r, { from: r.id, context });
    if (r.leader === NONE) return { status: 'dropped', reason: 'noLeader' };
    r.send({ type: 'MsgReadIndex', from: r.id, to: r.leader, term: 0, context });
    return { status: 'forwarded', to: r.leader };
  }

  /** Asks the leader to transfer leadership to `to`. Works on any member. The leader tries for one election timeout. */
  transferLeader(to: NodeId): void {
    step(this.#state, { type: 'MsgTransferLeader', from: to, to: this.#state.id, term: 0 });
  }

  /**
   * Makes a follower forget its leader, so that it can vote before its lease ends. Has no effect with lease-based
   * reads.
   */
  forgetLeader(): void {
    step(this.#state, { type: 'MsgForgetLeader', from: this.#state.id, to: this.#state.id, term: 0 });
  }

  /** Tells the leader that the last message to `peer` was not delivered. */
  reportUnreachable(peer: NodeId): void {
    step(this.#state, { type: 'MsgUnreachable', from: peer, to: this.#state.id, term: 0 });
  }

  /** Tells the leader how the transfer of a snapshot to `peer` ended. Must be called after a failure. */
  reportSnapshot(peer: NodeId, ok: boolean): void {
    step(this.#state, { type: 'MsgSnapStatus', from: peer, to: this.#state.id, term: 0, reject: !ok });
  }

  /** Whether {@link ready} would return any work. Changes nothing. */
  hasReady(): boolean {
    return hasReady(this.#state, this.#handed);
  }

  /**
   * Returns the outstanding work. In sync mode, do all of it in the order given in the README, then call {@link
   * advance}, and only then take the next Ready.
   */
  ready(): Ready {
    assert(!this.#awaitsAdvance, 'ready() before advance()');
    startReadRound(this.#state);
    const ready = takeReady(this.#state, this.#handed, this.#localSteps);
    this.#awaitsAdvance = !this.#state.config.asyncStorageWrites;
    return ready;
  }

  /** Sync mode: confirms that the last Ready is durable, sent and applied. */
  advance(): void {
    assert(!this.#state.config.asyncStorageWrites, 'in async mode the storage answers with messages');
    const steps = this.#localSteps;
    this.#localSteps = [];
    this.#awaitsAdvance = false;
    for (const message of steps) step(this.#state, message);
  }

  /** The status of the node for display. */
  status(): RaftStatus {
    return statusOf(this.#state);
  }

  /** The complete state as plain data, for tools that compare states. */
  image(): NodeImage {
    return imageOf(this.#state, this.#handed);
  }

  /** The leader's progress table as text. */
  describeProgress(): string {
    return describeProgress(this.#state);
  }

  /** Overrides the election timeout, in ticks, until the next change of role draws a new one. For scripts and tests. */
  setRandomizedElectionTimeout(ticks: number): void {
    this.#state.randomizedElectionTimeout = ticks;
  }
}
