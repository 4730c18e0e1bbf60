/**
 * Runs one node of an exploration: a real RawNode with a disk. Like the production loop, the driver immediately does
 * everything that RawNode's contract allows. The node is deterministic, so replaying its inputs recreates it. Each
 * outgoing message is checked against the disk, because it may only promise what is durable.
 */
import { describeError } from '@n3x/core/base/errors';
import { describeMessage } from '@n3x/core/raft/describe';
import { MemoryStorage } from '@n3x/core/raft/memory-storage';
import { RawNode } from '@n3x/core/raft/raw-node';
import type {
  Entry,
  HardState,
  Message,
  MsgStorageAppend,
  MsgStorageApply,
  MsgVote,
  NodeId,
  ReadState,
  SnapshotMeta,
} from '@n3x/core/raft/types';
import { DURABLE_PROMISES } from '../checkers/durable-promises.ts';
import { ELECTION_SAFETY } from '../checkers/election-safety.ts';
import { Violation } from '../world/observer.ts';
import { NO_CRASH } from '../world/rule.ts';
import type { Defect } from './defect.ts';
import { changeOf, type NodeInput } from './node-input.ts';
import { ELECTION_TICKS, firstState, type Scenario } from './scenario.ts';

/** A disk whose newest snapshot is the node's applied state. */
class Disk extends MemoryStorage {
  readonly #newest: () => SnapshotMeta;

  constructor(base: SnapshotMeta | undefined, newest: () => SnapshotMeta | undefined) {
    super(base);
    this.#newest = () => newest() ?? super.snapshot();
  }

  override snapshot(): SnapshotMeta {
    return this.#newest();
  }
}

/** A write that is not durable yet, and the vote requests that wait for it. */
interface Write {
  readonly append: MsgStorageAppend;
  readonly votes: MsgVote[];
}

/**
 * A fake random source that always gives the shortest election timeout. A longer timeout is equivalent to a node that
 * has to wait.
 */
const SHORTEST_TIMEOUT = { below: () => 0, fork: () => SHORTEST_TIMEOUT };
const ENCODER = new TextEncoder();

/** The result of an input. */
export interface NodeOutput {
  readonly sent: readonly Message[];
  readonly reads: readonly ReadState[];
}

/** A Raft node with its disk and its pending writes. It takes one input at a time. */
export class ExploredNode {
  readonly id: NodeId;
  readonly #scenario: Scenario;
  readonly #defect: Defect | undefined;
  readonly #disk: Disk;
  /** Applied states, back to the earliest possible state after a restart. */
  #appliedStates: SnapshotMeta[];
  #raw: RawNode;
  #pendingWrites: Write[] = [];
  /** The term and vote that the node read from the disk at its last start. */
  #hardStateAtStart: HardState;
  #sent: Message[] = [];
  #reads: ReadState[] = [];

  constructor(id: NodeId, scenario: Scenario, defect?: Defect) {
    this.id = id;
    this.#scenario = scenario;
    this.#defect = defect;
    const first = firstState(scenario);
    const base = scenario.voters.includes(id) ? first : undefined;
    this.#appliedStates = base === undefined ? [] : [base];
    this.#disk = new Disk(base, () => this.#appliedStates.at(-1));
    this.#hardStateAtStart = this.#disk.initialState().hardState;
    this.#raw = this.#start();
  }

  /** The node. */
  get raw(): RawNode {
    return this.#raw;
  }

  /** The durable state. */
  get disk(): MemoryStorage {
    return this.#disk;
  }

  /** Number of pending writes. */
  get writes(): number {
    return this.#pendingWrites.length;
  }

  /** Returns everything that determines the node's next action, as plain data. */
  image(): unknown {
    const { firstIndex, lastIndex } = { firstIndex: this.#disk.firstIndex(), lastIndex: this.#disk.lastIndex() };
    return {
      raw: this.#raw.image(),
      hard: this.#disk.initialState(),
      before: { index: firstIndex - 1, term: this.#disk.term(firstIndex - 1) },
      entries: lastIndex < firstIndex ? [] : this.#disk.entries(firstIndex, lastIndex + 1, Number.POSITIVE_INFINITY),
      states: this.#appliedStates,
      handed: { term: this.#hardStateAtStart.term, vote: this.#hardStateAtStart.vote },
      // Vote requests leave together, so their order carries no information.
      writes: this.#pendingWrites.map(({ append, votes }) => ({
        append,
        votes: votes.map(({ to, ...rest }) => ({ id: to, rest })),
      })),
    };
  }

  /** Returns all entries that the node knows, durable or not. */
  log(): { readonly beforeIndex: number; readonly beforeTerm: number; readonly entries: readonly Entry[] } {
    const { unstable } = this.#raw.image().log;
    const from = this.#disk.firstIndex();
    if (unstable.snapshot !== null) {
      return { beforeIndex: unstable.snapshot.index, beforeTerm: unstable.snapshot.term, entries: unstable.entries };
    }
    const stored = unstable.offset > from ? this.#disk.entries(from, unstable.offset, Number.POSITIVE_INFINITY) : [];
    return { beforeIndex: from - 1, beforeTerm: this.#disk.term(from - 1), entries: [...stored, ...unstable.entries] };
  }

  /** Takes an input and immediately does everything that follows from it. Throws a {@link Violation}. */
  take(input: NodeInput): NodeOutput {
    this.#sent = [];
    this.#reads = [];
    try {
      this.#perform(input);
      this.#flush();
      while (this.#scenario.atomicWrites && this.#pendingWrites.length > 0) {
        this.#completeOldestWrite();
        this.#completeUnsyncedWrites();
        this.#flush();
      }
    } catch (error) {
      throw error instanceof Violation ? error : new Violation(NO_CRASH, `${this.id}: ${describeError(error)}`);
    }
    return { sent: this.#sent, reads: this.#reads };
  }

  #perform(input: NodeInput): void {
    const raw = this.#raw;
    switch (input.type) {
      case 'message':
        this.#receive(input.message);
        return;
      case 'election':
        for (let tick = 0; tick < ELECTION_TICKS; tick++) raw.tick();
        return;
      case 'beat':
        raw.tick();
        return;
      case 'propose':
        raw.propose(ENCODER.encode(input.data));
        return;
      case 'change':
        raw.proposeConfChange(changeOf(input.change));
        return;
      case 'read':
        raw.readIndex(input.context);
        return;
      case 'store':
        this.#completeOldestWrite();
        this.#completeUnsyncedWrites();
        return;
      case 'crash':
        this.#crash();
        return;
      case 'compact':
        this.#compact();
        return;
      case 'unreachable':
        raw.reportUnreachable(input.peer);
        return;
      case 'snapshotLost':
        raw.reportSnapshot(input.peer, false);
        return;
      case 'transfer':
        raw.transferLeader(input.to);
        return;
    }
  }

  /** Creates the RawNode from the disk, at the first start or after a crash. */
  #start(): RawNode {
    const base = this.#appliedStates[0];
    if (base !== undefined) this.#disk.setConfState(base.confState);
    this.#appliedStates = base === undefined ? [] : [base];
    const { hardState } = this.#disk.initialState();
    const read = this.#defect?.readHardState?.(hardState) ?? hardState;
    this.#hardStateAtStart = read;
    const disk = this.#disk;
    // With a defect, the node may read something other than the written data. The rules still use the written data.
    const storage =
      read === hardState
        ? disk
        : new Proxy(disk, {
            get: (target, name) => {
              if (name === 'initialState') return () => ({ ...target.initialState(), hardState: read });
              const value: unknown = Reflect.get(target, name, target);
              return typeof value === 'function' ? value.bind(target) : value;
            },
          });
    return new RawNode({
      electionTick: ELECTION_TICKS,
      heartbeatTick: 1,
      ...this.#scenario.raft,
      id: this.id,
      storage,
      random: SHORTEST_TIMEOUT,
      asyncStorageWrites: true,
      applied: base?.index ?? 0,
    });
  }

  #crash(): void {
    this.#pendingWrites = [];
    this.#defect?.restart?.(this.#disk);
    this.#raw = this.#start();
  }

  #compact(): void {
    const { applied } = this.#raw;
    this.#disk.compact(applied);
    this.#appliedStates = this.#appliedStates.filter(({ index }) => index >= applied);
  }

  #receive(message: Message): void {
    for (const one of this.#defect?.receive?.(message, this.#raw) ?? [message]) this.#raw.step(one);
  }

  /** Handles everything that the node has ready: writes, entries to apply, outgoing messages and reads. */
  #flush(): void {
    while (this.#raw.hasReady()) {
      const ready = this.#raw.ready();
      this.#reads.push(...ready.readStates);
      for (const message of ready.messages) this.#dispatch(message);
      // Vote requests come second, because they must wait for the writes of the same Ready.
      for (const message of ready.messages) if (message.type === 'MsgVote') this.#askForVote(message);
    }
  }

  #dispatch(message: Message): void {
    if (message.type === 'MsgStorageAppend') this.#append(message);
    else if (message.type === 'MsgStorageApply') this.#apply(message);
    else if (message.type !== 'MsgVote') this.#send(message);
  }

  /** As in production, a candidate requests votes only after its own vote, its term and its log are durable. */
  #askForVote(message: MsgVote): void {
    const last = this.#pendingWrites.at(-1);
    if (last === undefined || this.#defect?.asksBeforeSync === true) this.#send(message);
    else last.votes.push(message);
  }

  #append(append: MsgStorageAppend): void {
    const respondsEarly = this.#defect?.sendsBeforeSync === true;
    const { responses } = append;
    this.#pendingWrites.push({ append: respondsEarly ? { ...append, responses: [] } : append, votes: [] });
    if (respondsEarly) this.#deliver(responses);
    this.#completeUnsyncedWrites();
  }

  /**
   * Completes the leading writes that change no entry, snapshot, term or vote. Such writes are not synced, so nothing
   * waits for the disk.
   */
  #completeUnsyncedWrites(): void {
    for (let write = this.#pendingWrites[0]; write !== undefined; write = this.#pendingWrites[0]) {
      const { entries, snapshot, hardState } = write.append;
      const { term, vote } = this.#disk.initialState().hardState;
      const keepsTermAndVote = hardState === undefined || (hardState.term === term && hardState.vote === vote);
      if (entries.length > 0 || snapshot !== undefined || !keepsTermAndVote) return;
      this.#completeOldestWrite();
    }
  }

  /** Makes the oldest pending write durable, and releases the messages that waited for it. */
  #completeOldestWrite(): void {
    const write = this.#pendingWrites.shift();
    if (write === undefined) return;
    const { hardState, snapshot, entries, responses } = write.append;
    if (hardState !== undefined) this.#writeHardState(hardState);
    if (snapshot !== undefined) {
      this.#disk.applySnapshot(snapshot);
      this.#appliedStates = [snapshot];
    }
    this.#disk.append(entries);
    this.#deliver(responses);
    for (const vote of write.votes) this.#send(vote);
  }

  #writeHardState(hardState: HardState): void {
    const before = this.#disk.initialState().hardState;
    if (hardState.term < before.term) {
      throw new Violation(DURABLE_PROMISES, `${this.id} returns from term ${before.term} to ${hardState.term}`);
    }
    if (hardState.term === before.term && before.vote !== 0 && hardState.vote !== before.vote) {
      const text = `${this.id} votes for both ${before.vote} and ${hardState.vote} in term ${before.term}`;
      throw new Violation(ELECTION_SAFETY, text);
    }
    this.#disk.setHardState(hardState);
  }

  #apply(apply: MsgStorageApply): void {
    for (const { index, term, ...entry } of apply.entries) {
      const before = this.#appliedStates.at(-1)?.confState;
      const confState = entry.type === 'confChange' ? this.#raw.applyConfChange(entry.change, index).confState : before;
      if (confState !== undefined) this.#appliedStates.push({ index, term, confState });
    }
    this.#deliver(apply.responses);
  }

  #deliver(responses: readonly Message[]): void {
    for (const response of responses) {
      if (response.to === this.id) this.#receive(response);
      else this.#send(response);
    }
  }

  #send(message: Message): void {
    const sent = this.#defect?.send?.(message, this.#raw) ?? message;
    this.#checkPromise(sent);
    this.#sent.push(sent);
  }

  /**
   * Throws a violation if a message claims something that is not on the sender's disk, because the sender may crash at
   * any moment (Ongaro's dissertation on Raft, section 3.8).
   */
  #checkPromise(message: Message): void {
    const { term, vote } = this.#disk.initialState().hardState;
    const fail = (what: string): never => {
      throw new Violation(DURABLE_PROMISES, `${describeMessage(message)}, but ${what}`);
    };
    switch (message.type) {
      case 'MsgVote':
        if (term < message.term || (term === message.term && vote !== this.id)) {
          fail(`its disk has term ${term} and a vote for ${vote}`);
        }
        return;
      case 'MsgVoteResp':
        if (message.reject) return;
        if (term < message.term || (term === message.term && vote !== message.to)) {
          fail(`its disk has term ${term} and a vote for ${vote}`);
        }
        return;
      case 'MsgAppResp':
        if (message.reject) return;
        if (term < message.term) fail(`its disk has term ${term}`);
        if (message.index > this.#disk.lastIndex()) fail(`its log on disk ends at ${this.#disk.lastIndex()}`);
        return;
      default:
        return;
    }
  }
}
