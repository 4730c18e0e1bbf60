/**
 * Checks state machine safety: every host that has applied up to an index has the same state. The checker's own state
 * machine applies the committed entries one by one, without batches, restarts and snapshots. Each host's state is
 * compared with it whenever the host has finished its work.
 *
 * On that basis it also checks that answers match the log, that each request takes effect once, and that the invariants
 * of the state hold.
 */
import { ERROR_CODES } from '@n3x/core/base/errors';
import { SeededRandom } from '@n3x/core/base/random';
import type { LoopStatus } from '@n3x/core/loop/host-loop';
import { applyConfState, applyEmpty, applyProposal } from '@n3x/core/machine/apply';
import type { Proposal } from '@n3x/core/machine/command';
import type { CommandResult } from '@n3x/core/machine/command-result';
import { GrowthCheck } from '@n3x/core/machine/growth-invariants';
import { checkInvariants, checkStep } from '@n3x/core/machine/invariants';
import { isOutdated } from '@n3x/core/machine/permit';
import { same } from '@n3x/core/machine/state/difference';
import { STATE_LIMITS } from '@n3x/core/machine/state/history';
import { ClusterState } from '@n3x/core/machine/state/state';
import type { StateCodec } from '@n3x/core/machine/state-codec';
import type { ObjectChange } from '@n3x/core/model/object';
import type { CommandOutcome } from '@n3x/core/ports/client';
import type { StoredState } from '@n3x/core/ports/storage';
import { MemoryStorage } from '@n3x/core/raft/memory-storage';
import { RawNode } from '@n3x/core/raft/raw-node';
import type { Entry, LogIndex } from '@n3x/core/raft/types';
import { type ObservedHost, Violation } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import { COMMITTED_AGREE, type CommittedLog } from './committed-log.ts';
import { hasCorruption } from './divergence.ts';

export const ACKNOWLEDGED = rule('S2 acknowledged-writes', {
  summary: 'every answer to a client matches the log',
  promise: 'Every answer to a write matches the decision in the log.',
  broken: 'An answer has no matching entry in the log. Look at what the answering host had applied when it answered.',
  shows: ['clients', 'applies'],
});

export const NO_MALFORMED_ENTRY = rule('no-malformed-entry', {
  summary: 'every committed entry can be read',
  promise: 'Every host can read every committed entry.',
  broken: 'A host cannot read an entry. Look at which host proposed it, and with which version.',
  shows: ['entries', 'applies'],
});

export const ONCE = rule('S2 requests-once', {
  summary: 'a request takes effect once, even if it is repeated',
  promise: 'A request has an id and takes effect once, even if it is sent several times.',
  broken: 'The same id took effect twice. Look at both entries, and at what happened to the stored ids in between.',
  shows: ['clients', 'entries', 'applies'],
});

export const INVARIANTS = rule('S4 invariants', {
  summary: 'capacity, allocation and bookkeeping hold at every index',
  promise: 'The records agree with each other at every index: capacity, allocation and bookkeeping.',
  broken: 'A command was accepted that should have been refused. Look at the command at that index.',
  shows: ['clients', 'applies'],
});

/** Number of entries between two full recounts of the state. */
const RECOUNT_EVERY = 1_024;
/** Id of a node that only computes configurations. No host has it. */
const CALCULATOR_ID = 1_000_000_000;

/** Number of remembered states by index, and of remembered requests. */
const HASHES_KEPT = 25_000;
const REQUESTS_KEPT = 50_000;

/** The reference reads the formats of all builds. */
const ALL_FORMATS = [1, 255] as const;

/** Known facts about one request. */
interface Request {
  readonly index: LogIndex;
  readonly result: CommandResult;
  /** The number of its entries that have changed the state. */
  effects: number;
}

/** A committed proposal with its result. */
export interface AppliedProposal {
  readonly index: LogIndex;
  readonly proposal: Proposal;
  readonly result: CommandResult;
}

/** Receives the changes of each entry, and its proposal if it has one. */
export type AppliedListener = (changes: readonly ObjectChange[], applied?: AppliedProposal) => void;

/** The reference state, with which all hosts are compared. */
export class ReferenceMachine {
  readonly #log: CommittedLog;
  readonly #codec: StateCodec;
  readonly #watch: AppliedListener;
  readonly #state: ClusterState;
  readonly #growth = new GrowthCheck();
  readonly #hashes = new Map<LogIndex, string>();
  /** A Raft node that only computes the configuration after each change of voters. */
  readonly #configuration: RawNode;
  readonly #requests = new Map<string, Request>();
  /**
   * Request ids of the entries that were refused because rights had changed since a host allowed them, by index. Such a
   * request may still get another result.
   */
  readonly #outdated = new Map<LogIndex, string>();
  /** The answers to clients that are not checked yet. */
  readonly #uncheckedAnswers: { host: ObservedHost; requestId: string; result: CommandResult }[] = [];

  /** `first` is the initial state of the founding host. `watch` receives the changes of each entry. */
  constructor(log: CommittedLog, first: StoredState, codec: StateCodec, watch: AppliedListener) {
    this.#log = log;
    this.#codec = codec;
    this.#watch = watch;
    const { applied, records } = first;
    this.#state = ClusterState.fromRecords(applied.index, records, STATE_LIMITS, codec);
    this.#hashes.set(applied.index, this.#state.hash());
    this.#configuration = new RawNode({
      id: CALCULATOR_ID,
      storage: new MemoryStorage(applied),
      random: new SeededRandom(0),
    });
  }

  get state(): ClusterState {
    return this.#state;
  }

  /** Number of remembered requests, including refused ones. */
  get requests(): number {
    return this.#requests.size;
  }

  /** A client got an answer. It is checked once the host's entries are known here. */
  answered(host: ObservedHost, requestId: string, outcome: CommandOutcome): void {
    if (outcome.type === 'result') this.#uncheckedAnswers.push({ host, requestId, result: outcome.result });
  }

  /** Applies the entries that `host` has applied, compares its state with the reference, and checks its answers. */
  settled(host: ObservedHost, { appliedIndex }: LoopStatus): void {
    for (let index = this.#state.index + 1; index <= appliedIndex; index++) {
      const entry = this.#log.entry(index);
      if (entry === undefined) throw new Violation(COMMITTED_AGREE, `${host.name} applied ${index}, not committed`);
      this.#apply(entry);
    }
    const expected = this.#hashes.get(appliedIndex);
    const actual = host.loop?.state.hash();
    // A state that the simulator has corrupted on purpose is not compared.
    if (expected !== undefined && actual !== expected && !hasCorruption(host.loop?.state.cluster)) {
      throw new Violation(
        COMMITTED_AGREE,
        `the state of ${host.name} at index ${appliedIndex} is ${actual}, not ${expected}`,
      );
    }
    if (this.#uncheckedAnswers.length === 0) return;
    // A client may ask another host from within an answer. That host then settles before the one that has answered.
    for (const acknowledged of this.#uncheckedAnswers.splice(0)) {
      if (acknowledged.host === host || acknowledged.result.index <= this.#state.index) this.#checkAnswer(acknowledged);
      else this.#uncheckedAnswers.push(acknowledged);
    }
  }

  /** Checks all invariants on the whole state, instead of only on the changes of one entry. */
  recount(): void {
    const found = checkInvariants(this.#state);
    if (found.length > 0) throw new Violation(INVARIANTS, `at index ${this.#state.index}: ${found.join('; ')}`);
  }

  #apply(entry: Entry): void {
    const { index } = entry;
    if (entry.type === 'confChange') {
      const { confState } = this.#configuration.applyConfChange(entry.change);
      this.#afterChanges(applyConfState(this.#state, index, confState).objectChanges);
    } else if (entry.data.length === 0) applyEmpty(this.#state, index);
    else this.#applyProposal(entry.data, entry);
    this.#hashes.set(index, this.#state.hash());
    this.#hashes.delete(index - HASHES_KEPT);
    this.#outdated.delete(index - HASHES_KEPT);
    if (index % RECOUNT_EVERY === 0) this.recount();
  }

  #applyProposal(data: Uint8Array, { index, term }: Entry): void {
    const decoded = this.#codec.proposal(data, ALL_FORMATS);
    if (!decoded.ok) throw new Violation(NO_MALFORMED_ENTRY, `entry ${index}: ${decoded.message}`);
    const { proposal } = decoded;
    const outcome = applyProposal(this.#state, { index, term }, proposal, ALL_FORMATS);
    if (outcome.type !== 'applied') throw new Violation(NO_MALFORMED_ENTRY, `entry ${index} has another format`);
    const changed = outcome.objectChanges.length > 0;
    const known = this.#requests.get(proposal.requestId);
    if (known === undefined && !changed && !outcome.result.ok && isOutdated(outcome.result.error)) {
      this.#outdated.set(index, proposal.requestId);
    } else if (known === undefined) {
      this.#requests.set(proposal.requestId, { index, result: outcome.result, effects: changed ? 1 : 0 });
      if (this.#requests.size > REQUESTS_KEPT) {
        const [oldest = ''] = this.#requests.keys();
        this.#requests.delete(oldest);
      }
    } else {
      known.effects += changed ? 1 : 0;
      if (known.effects > 1 || !same(known.result, outcome.result)) {
        throw new Violation(ONCE, `request ${proposal.requestId} took effect at ${known.index} and again at ${index}`);
      }
    }
    this.#afterChanges(outcome.objectChanges, { index, proposal, result: outcome.result });
  }

  /** Passes the changes of an entry to `watch`, and checks the invariants on them. */
  #afterChanges(changes: readonly ObjectChange[], applied?: AppliedProposal): void {
    this.#watch(changes, applied);
    const found = [...checkStep(this.#state, changes), ...this.#growth.step(this.#state, changes)];
    if (found.length > 0) throw new Violation(INVARIANTS, `at index ${this.#state.index}: ${found.join('; ')}`);
  }

  #checkAnswer({
    host: { id, name: host },
    requestId,
    result,
  }: {
    host: ObservedHost;
    requestId: string;
    result: CommandResult;
  }): void {
    if (!result.ok && isOutdated(result.error) && this.#outdated.get(result.index) === requestId) return;
    // A confined agent refuses most commands itself, and proposes the others under its own prefix.
    if (!result.ok && result.error.code === ERROR_CODES.forbidden && result.error.details?.['agent'] === host) return;
    const known = this.#requests.get(`h${id}.:${requestId}`) ?? this.#requests.get(requestId);
    if (known === undefined) {
      // Commands that some host cannot read yet are refused before they reach the log.
      if (!result.ok && result.error.code === ERROR_CODES.version) return;
      throw new Violation(ACKNOWLEDGED, `${host} answered request ${requestId}, which is not in the log`);
    }
    if (!same(known.result, result)) {
      throw new Violation(ACKNOWLEDGED, `${host} answered request ${requestId} differently from the log`);
    }
  }
}
