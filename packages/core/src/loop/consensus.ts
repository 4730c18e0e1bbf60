/**
 * Drives the Raft node. It turns the node's work into writes, messages and applied entries, and passes the completions
 * back. Storage writes are asynchronous messages, so several can be in progress while the next ones are prepared.
 *
 * A "record" is one stored object of the applied state. A `ConfState` lists the voters and learners. A `HardState` has
 * the term, the vote and the commit index.
 */

import { assert } from '../base/assert.ts';
import { NONE } from '../base/none.ts';
import type { RecordChange } from '../machine/state/record.ts';
import type { ObjectRecordChange, RecordObject } from '../machine/state/record-codec.ts';
import type { Ports } from '../ports/ports.ts';
import type { StorageOutcome, StorageWrite, StoredState } from '../ports/storage.ts';
import { RawNode } from '../raft/raw-node.ts';
import {
  type ConfChange,
  type ConfState,
  type Entry,
  type HardState,
  LOCAL_APPEND,
  LOCAL_APPLY,
  type LogIndex,
  type Message,
  type MsgStorageAppend,
  type MsgStorageApply,
  type MsgVote,
  type NodeId,
  type ReadState,
  type SnapshotMeta,
} from '../raft/types.ts';
import type { RaftPeerMessage, SnapshotAck, SnapshotChunk } from '../wire/peer-message.ts';
import { AppliedWrites } from './applied-writes.ts';
import { CommitNotices } from './commit-notices.ts';
import { Compaction } from './compaction.ts';
import type { LossStep } from './leader-loss.ts';
import { Load } from './load.ts';
import { LogMirror } from './log-mirror.ts';
import type { LoopOptions } from './options.ts';
import { QuorumFirst } from './quorum-first.ts';
import { type ReceivedSnapshot, SnapshotReceiver } from './snapshot-receiver.ts';
import { SnapshotSender } from './snapshot-sender.ts';

/** What the consensus needs from the state machine. */
export interface ConsensusHost {
  /** Applies one committed entry and returns the changed records. Called once per index, in order. */
  applyEntry(entry: Entry, confState: ConfState | null): readonly ObjectRecordChange[];
  /** Encodes a record. */
  encode(key: string, object: RecordObject): Uint8Array;
  /** All entries of a batch are applied. `meta` is the position of the applied state. */
  batchApplied(meta: SnapshotMeta): void;
  /** Replaces the state with the state in a durable snapshot. */
  restore(snapshot: ReceivedSnapshot): void;
  /** The records of the applied state, for a follower. */
  records(): Iterable<readonly [string, Uint8Array]>;
  readConfirmed(read: ReadState): void;
  /** The leader or this node's role has changed. */
  leadershipChanged(leader: NodeId, isLeader: boolean): void;
  /** Whether a request waits for entries to be applied here. */
  hasWaitingRequests(): boolean;
  /** Whether a peer was heard from recently. */
  isHeard(peer: NodeId): boolean;
  /**
   * The indexes after which the log is still needed: by the agents of this relay, and for a resync (the replacement of
   * a state that has diverged).
   */
  logNeeds(): readonly LogIndex[];
}

type ConsensusPorts = Pick<Ports, 'storage' | 'transport' | 'journal' | 'random'>;

/** Peer messages for the consensus. */
export type ConsensusMessage = RaftPeerMessage | SnapshotChunk | SnapshotAck;

/**
 * Maximum number of batches of client proposals that a leader has in flight. While one commits, the next is being sent.
 */
const BATCHES_UNDER_WAY = 2;

/** Time in ms after which a write that is not durable yet counts as slow. */
const SLOW_WRITE_MS = 1_500;

interface PendingWrite {
  readonly sinceMs: number;
  readonly append: MsgStorageAppend;
  readonly snapshot: ReceivedSnapshot | null;
  /** Messages to send, or to process here, once this write and all earlier ones are durable. */
  after: Message[];
}

/** The Raft node of one host, with its log, writes and snapshots. */
export class Consensus {
  readonly #ports: ConsensusPorts;
  readonly #options: LoopOptions;
  readonly #host: ConsensusHost;
  readonly #node: RawNode;
  readonly #mirror: LogMirror;
  readonly #writes = new Map<number, PendingWrite>();
  /** Token of the last write that a message may have to wait for. */
  #lastAppendToken = 0;
  /** Last index of each batch that this leader has proposed and that may not be committed yet. */
  #batchEnds: LogIndex[] = [];
  #votes: MsgVote[] = [];
  /** Term and vote that were last passed to the storage. */
  #storedVote: { term: number; vote: NodeId };
  readonly load: Load;
  readonly #notices: CommitNotices;
  /** Under load, delays messages to the followers that the quorum does not need. */
  readonly #quorumFirst: QuorumFirst;
  /** Committed entries that wait for the next tick. */
  readonly #toApply: MsgStorageApply[] = [];
  readonly #sender: SnapshotSender;
  readonly #receiver = new SnapshotReceiver();
  readonly #compaction: Compaction;
  readonly #appliedWrites: AppliedWrites;
  /** A commit index that has not been written yet. It is added to the next write. */
  #commitToWrite: HardState | undefined;
  /** A complete snapshot, from its arrival until the next flush. */
  #arrivedSnapshot: ReceivedSnapshot | null = null;
  /** Token of a write of {@link replaceRecords} that is not durable yet. */
  #replaceToken: number | undefined;
  #nextToken = 1;
  #applied: SnapshotMeta;
  #leader: NodeId = NONE;
  #isLeader = false;
  #nowMs = 0;

  constructor(options: LoopOptions, ports: ConsensusPorts, stored: StoredState, host: ConsensusHost) {
    this.#options = options;
    this.#ports = ports;
    this.#host = host;
    this.#applied = stored.applied;
    this.#storedVote = stored.hardState;
    this.#mirror = new LogMirror(stored, () => this.#applied);
    this.#compaction = new Compaction(options);
    this.#appliedWrites = new AppliedWrites((key, object) => host.encode(key, object));
    this.#node = new RawNode({
      id: options.hostId,
      electionTick: options.electionTicks,
      heartbeatTick: options.heartbeatTicks,
      storage: this.#mirror,
      applied: stored.applied.index,
      random: ports.random.fork('raft'),
      preVote: true,
      checkQuorum: true,
      readOnlyOption: options.reads === 'lease' ? 'leaseBased' : 'safe',
      asyncStorageWrites: true,
      stepDownOnRemoval: true,
      maxSizePerMsg: 1024 * 1024,
      maxCommittedSizePerReady: 8 * 1024 * 1024,
      maxUncommittedEntriesSize: 64 * 1024 * 1024,
      maxInflightMsgs: 256,
      maxInflightBytes: 16 * 1024 * 1024,
    });
    this.load = new Load(options.loadPerTick);
    this.#quorumFirst = new QuorumFirst((message) => ports.transport.send(message.to, { type: 'raft', message }));
    this.#notices = new CommitNotices((message) => this.#quorumFirst.pass(message));
    this.#sender = new SnapshotSender({
      send: (to, chunk) => this.#ports.transport.send(to, chunk),
      finished: (to, ok) => this.#node.reportSnapshot(to, ok),
    });
  }

  get applied(): SnapshotMeta {
    return this.#applied;
  }

  get leader(): NodeId {
    return this.#leader;
  }

  get isLeader(): boolean {
    return this.#isLeader;
  }

  get node(): RawNode {
    return this.#node;
  }

  /**
   * Whether the maximum number of batches is proposed and not yet committed. Further proposals of the leader would only
   * wait behind them, and cost each follower another message, write and answer.
   */
  get isBusy(): boolean {
    const { committed } = this.#node;
    while ((this.#batchEnds[0] ?? Number.POSITIVE_INFINITY) <= committed) this.#batchEnds.shift();
    return this.#batchEnds.length >= BATCHES_UNDER_WAY;
  }

  /** Whether the oldest pending write has been waiting for long. */
  get isDiskSlow(): boolean {
    for (const { sinceMs } of this.#writes.values()) return this.#nowMs - sinceMs > SLOW_WRITE_MS;
    return false;
  }

  /** The stored entries after the applied ones, up to `last`. */
  unapplied(last: LogIndex): readonly Entry[] {
    const from = this.#applied.index + 1;
    const to = Math.min(last, this.#mirror.lastIndex());
    return from > to ? [] : this.#mirror.entries(from, to + 1, Number.POSITIVE_INFINITY);
  }

  /** The applied entries after `index`, at least one. Undefined if they are compacted. */
  appliedAfter(index: LogIndex, maxBytes: number): readonly Entry[] | undefined {
    if (index + 1 < this.#mirror.firstIndex()) return undefined;
    return this.#mirror.entries(index + 1, this.#applied.index + 1, maxBytes);
  }

  /** The lowest index after which the log has at most `bytes` of payload. */
  indexLeaving(bytes: number): LogIndex {
    return this.#mirror.indexLeaving(bytes);
  }

  /** Whether a write that replaces all records is not durable yet. */
  get isReplacingState(): boolean {
    return this.#replaceToken !== undefined || [...this.#writes.values()].some(({ snapshot }) => snapshot !== null);
  }

  /** Replaces all records at the applied index, in one write. The log, the term and the vote stay. */
  replaceRecords(changes: readonly RecordChange[]): void {
    // The waiting changes are of the former state.
    this.#appliedWrites.clear();
    // Write a pending commit index separately. Otherwise the audit log, which wraps the storage port, would write it
    // first, and that write would complete with the same token as this one.
    if (this.#commitToWrite !== undefined) this.#write({ sync: false });
    this.#replaceToken = this.#write({ applied: { meta: this.#applied, changes, replacesAll: true }, sync: true });
  }

  /** Sets the clock for leases; see `HostLoop.clock`. */
  clock(nowMs: number): void {
    if (this.#options.reads === 'lease') this.#node.setClock(nowMs / this.#options.tickMs);
  }

  /** Advances the election and heartbeat clocks by so many ticks. A leader sends a heartbeat after `beatTicks`. */
  tick(nowMs: number, ticks: number, beatTicks: number): void {
    this.#nowMs = nowMs;
    // The ticks that were left out had no work.
    if (ticks > 1) this.load.tick();
    this.load.tick();
    this.#apply();
    this.#quorumFirst.restart(this.#isLeader && this.load.isHigh ? this.#applied.confState : undefined);
    this.#node.tick(ticks, beatTicks);
    if (this.#appliedWrites.due(nowMs, this.load.isHigh)) this.#writeApplied();
    this.#sender.tick(nowMs);
  }

  /** Whether the whole log is committed, applied and written, and no transfer of any kind is in progress. */
  get isAtRest(): boolean {
    if (this.#appliedWrites.any || this.load.isHigh || this.#writes.size + this.#sender.size > 0) return false;
    const node = this.#node;
    return this.#leader !== NONE && this.#applied.index === node.lastIndex && node.leadTransferee === NONE;
  }

  /** Whether {@link Consensus.wake} should be called soon. */
  get wantsWake(): boolean {
    return this.#notices.any || this.#quorumFirst.any;
  }

  /** Sends messages that were held back long enough. */
  wake(): void {
    this.#notices.wake();
    this.#quorumFirst.wake();
  }

  /** Handles a message from another host. Its sender has been verified. */
  receive(from: NodeId, message: ConsensusMessage): void {
    switch (message.type) {
      case 'raft':
        this.#quorumFirst.received(from, message.message);
        this.#node.step(message.message);
        if (this.#isLeader && message.message.type === 'MsgProp') this.#notices.noteAwaited(from, this.#node.lastIndex);
        return;
      case 'snapshotChunk': {
        const { ack, complete } = this.#receiver.receive(from, message);
        if (ack !== null) this.#ports.transport.send(from, ack);
        if (complete !== null) this.#snapshotArrived(complete, message.isRelayed === true);
        return;
      }
      case 'snapshotAck':
        this.#sender.acknowledged(from, message.index, message.next, this.#nowMs);
        return;
    }
  }

  /** The stream to a peer has broken, so the last messages may be lost. */
  unreachable(peer: NodeId): void {
    if (this.#isLeader) this.#node.reportUnreachable(peer);
  }

  /**
   * Handles a leader that seems to be gone: a voter forgets it, or campaigns, as `step` says. With lease-based reads
   * nothing happens, because they rely on voters remembering the leader.
   */
  leaderLost(step: LossStep): void {
    if (this.#options.reads === 'lease' || !this.#applied.confState.voters.includes(this.#options.hostId)) return;
    if (step === 'forget') this.#node.forgetLeader();
    else this.#node.campaign();
  }

  /** Proposes payloads as entries in one message. False when they were dropped and must be proposed again later. */
  propose(payloads: readonly Uint8Array[]): boolean {
    const { status } = this.#node.proposeAll(payloads.map((data) => ({ type: 'normal', data })));
    if (status !== 'dropped' && this.#isLeader) this.#batchEnds.push(this.#node.lastIndex);
    return status !== 'dropped';
  }

  /**
   * Proposes a configuration change. Returns the index at which it will take effect; undefined when it was not
   * accepted.
   */
  proposeConfChange(change: ConfChange): LogIndex | undefined {
    const result = this.#node.proposeConfChange(change);
    return result.status === 'accepted' && result.confChangeRefused === undefined ? result.index : undefined;
  }

  /** Requests a read index. The answer comes through `readConfirmed`. */
  readIndex(context: string): void {
    this.load.add(1);
    this.#node.readIndex(context);
  }

  /** Asks `to` to take over leadership. */
  transferLeader(to: NodeId): void {
    this.#quorumFirst.restart();
    this.#node.transferLeader(to);
  }

  /** Handles the end of a write. */
  stored(token: number, outcome: StorageOutcome): void {
    if (!outcome.ok) {
      this.#ports.journal.fatal('storage.failed', { reason: outcome.reason, message: outcome.message });
      return;
    }
    const write = this.#writes.get(token);
    // A later snapshot may have taken the place of that write.
    if (token === this.#replaceToken || write?.snapshot) this.#replaceToken = undefined;
    if (write === undefined) return;
    this.#writes.delete(token);
    const { append, snapshot, after } = write;
    if (snapshot !== null) {
      this.#mirror.reset(snapshot.snapshot);
      this.#applied = snapshot.snapshot;
      this.#host.restore(snapshot);
    }
    if (append.entries.length > 0) this.#mirror.append(append.entries);
    this.#deliver(append.responses);
    this.#deliver(after);
  }

  /** Does all outstanding work of the node. */
  flush(): void {
    if (this.#toApply.length > 0 && this.#host.hasWaitingRequests()) this.#apply();
    while (this.#node.hasReady()) {
      const ready = this.#node.ready();
      if (ready.softState !== undefined)
        this.#softStateChanged(ready.softState.leader, ready.softState.role === 'leader');
      for (const message of ready.messages) this.#dispatch(message);
      this.#requestVotes();
      for (const read of ready.readStates) this.#host.readConfirmed(read);
    }
    // If the node has not installed the snapshot by now, it does not need it: the snapshot is older than what is
    // committed here.
    this.#arrivedSnapshot = null;
    this.#compact();
  }

  #softStateChanged(leader: NodeId, isLeader: boolean): void {
    if (leader === this.#leader && isLeader === this.#isLeader) return;
    if (!isLeader) this.#sender.clear();
    this.#notices.clear();
    this.#quorumFirst.restart();
    this.#batchEnds = [];
    this.#leader = leader;
    this.#isLeader = isLeader;
    this.#host.leadershipChanged(leader, isLeader);
  }

  #dispatch(message: Message): void {
    if (message.to === LOCAL_APPEND && message.type === 'MsgStorageAppend') this.#append(message);
    else if (message.to === LOCAL_APPLY && message.type === 'MsgStorageApply') this.#queueCommitted(message);
    else if (message.type === 'MsgSnap') this.#sendSnapshot(message.to, message.term);
    else if (message.type === 'MsgVote') this.#votes.push(message);
    else this.#send(message);
  }

  #send(message: Message): void {
    this.#notices.pass(message);
  }

  /**
   * Sends the pending vote requests. A candidate's term, its vote for itself and the log that it names must be durable
   * first (Ongaro's Raft thesis, section 3.8). Otherwise it could crash and lose them, campaign in the same term with a
   * shorter log, and be elected by an answer to its first request.
   */
  #requestVotes(): void {
    if (this.#votes.length === 0) return;
    const votes = this.#votes;
    this.#votes = [];
    const write = this.#writes.get(this.#lastAppendToken);
    if (write !== undefined) write.after.push(...votes);
    else for (const vote of votes) this.#send(vote);
  }

  #append(append: MsgStorageAppend): void {
    let snapshot: ReceivedSnapshot | null = null;
    if (append.snapshot !== undefined) {
      this.#apply();
      snapshot = this.#arrivedSnapshot;
      const { index } = append.snapshot;
      assert(snapshot?.snapshot.index === index, `the node installs a snapshot at ${index} that never arrived`);
      this.#arrivedSnapshot = null;
    }
    const { entries, hardState, responses } = append;
    const { term, vote } = hardState ?? this.#storedVote;
    const promises = term !== this.#storedVote.term || vote !== this.#storedVote.vote;
    if (snapshot === null && entries.length === 0 && !promises) {
      // Only the commit index has changed. It need not survive a crash, because it is learned again. Everything that
      // answers depend on was written before.
      if (hardState !== undefined) this.#commitToWrite = hardState;
      const write = this.#writes.get(this.#lastAppendToken);
      if (write !== undefined) write.after.push(...responses);
      else this.#deliver(responses);
      return;
    }
    this.#storedVote = { term, vote };
    if (snapshot !== null) this.#appliedWrites.clear();
    const token = this.#write({
      sync: true,
      ...(snapshot === null ? {} : { snapshot: { meta: snapshot.snapshot, records: snapshot.records } }),
      ...(entries.length === 0 ? {} : { entries }),
      ...(hardState === undefined ? {} : { hardState }),
    });
    this.#writes.set(token, { sinceMs: this.#nowMs, append, snapshot, after: [] });
    this.#lastAppendToken = token;
  }

  #queueCommitted(apply: MsgStorageApply): void {
    this.#toApply.push(apply);
    this.load.add(apply.entries.length);
    // A follower under load may apply entries at the next tick, unless a request waits for them or they change the
    // voters.
    const mayWait = this.load.isHigh && !this.#isLeader && !this.#host.hasWaitingRequests();
    if (!mayWait || apply.entries.some(({ type }) => type === 'confChange')) this.#apply();
  }

  #apply(): void {
    if (this.#toApply.length === 0) return;
    for (const apply of this.#toApply.splice(0)) this.#applyBatch(apply);
    this.#host.batchApplied(this.#applied);
  }

  #applyBatch(apply: MsgStorageApply): void {
    let { confState } = this.#applied;
    for (const entry of apply.entries) {
      let changed: ConfState | null = null;
      if (entry.type === 'confChange') {
        changed = this.#node.applyConfChange(entry.change, entry.index).confState;
        confState = changed;
      }
      this.#appliedWrites.add(this.#host.applyEntry(entry, changed), this.#nowMs);
      this.#applied = { index: entry.index, term: entry.term, confState };
    }
    if (this.#appliedWrites.due(this.#nowMs, this.load.isHigh)) this.#writeApplied();
    this.#deliver(apply.responses);
  }

  /** Not synced: after a crash, the log restores the applied state. */
  #writeApplied(): void {
    const changes = this.#appliedWrites.take();
    this.#write({ sync: false, applied: { meta: this.#applied, changes } });
  }

  /** Passes a write to the storage, together with a pending commit index. Returns its token. */
  #write(write: Omit<StorageWrite, 'token'>): number {
    const token = this.#nextToken++;
    const hardState = write.hardState ?? this.#commitToWrite;
    this.#commitToWrite = undefined;
    this.#ports.storage.write({ token, ...write, ...(hardState === undefined ? {} : { hardState }) });
    return token;
  }

  #deliver(responses: readonly Message[]): void {
    for (const response of responses) {
      if (response.to === this.#options.hostId) this.#node.step(response);
      else this.#send(response);
    }
  }

  #sendSnapshot(to: NodeId, term: number): void {
    // The applied state may have advanced since the node asked. A newer snapshot is just as good.
    this.#ports.journal.log('info', 'snapshot.sending', { to, index: this.#applied.index });
    this.#sender.start(to, term, this.#applied, this.#host.records(), this.#nowMs);
  }

  #snapshotArrived(received: ReceivedSnapshot, isRelayed: boolean): void {
    this.#ports.journal.log('info', 'snapshot.arrived', { from: received.from, index: received.snapshot.index });
    this.#arrivedSnapshot = received;
    const { from, term, snapshot } = received;
    if (isRelayed) this.#node.learnSnapshot(term, snapshot);
    else this.#node.step({ type: 'MsgSnap', from, to: this.#options.hostId, term, snapshot });
  }

  /** Drops old entries when it is time. */
  #compact(): void {
    const index = this.#compaction.decide(this.#mirror, this.#applied.index, () => this.#compactableIndex());
    if (index === undefined) return;
    const term = this.#mirror.term(index);
    this.#mirror.compact(index);
    // Compacted entries cannot be applied again, so their effects must be written first.
    if (this.#appliedWrites.any) this.#writeApplied();
    this.#write({ sync: false, compact: { index, term } });
  }

  /** The highest index that no live follower needs any more. */
  #compactableIndex(): LogIndex {
    let lowest = Number.POSITIVE_INFINITY;
    const first = this.#mirror.firstIndex();
    for (const [id, { match, state, pendingSnapshot }] of this.#node.status().progress) {
      if (id === this.#options.hostId || !this.#host.isHeard(id)) continue;
      // A follower behind the log needs a snapshot, and then the entries after it.
      const storedIndex = state === 'snapshot' ? Math.max(match, pendingSnapshot) : match;
      if (storedIndex + 1 >= first) lowest = Math.min(lowest, storedIndex);
    }
    for (const sent of this.#host.logNeeds()) if (sent + 1 >= first) lowest = Math.min(lowest, sent);
    return lowest;
  }
}
