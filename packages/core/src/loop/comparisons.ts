/**
 * One host's part in the check that all hosts have the same state (`docs/internals/decisions/state-comparison.md`). It
 * sends no message of its own.
 *
 * 1. The leader names its commit index on its messages, and relays repeat it on theirs. So a host knows that index
 *    before it learns of a later commit.
 * 2. Each host hashes its state at that index, and adds the hash to the renewals of its lease.
 * 3. At the end of the round, the leader compares the hashes. Only a changed result goes into the log.
 */
import { compareStates } from '../control/state-comparison.ts';
import type { Command } from '../machine/command.ts';
import { isOutvoted } from '../machine/host/divergence.ts';
import { GradualHash, SLICES } from '../machine/state/gradual-hash.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { leaseTimingOf, renewEveryMs } from '../model/host/lease-timing.ts';
import type { LogIndex, NodeId } from '../raft/types.ts';
import type { PeerMessage, StateHash } from '../wire/peer-message.ts';
import type { Consensus } from './consensus.ts';

/** Time in ms from one comparison to the next. */
export const ROUND_MS = 15_000;
/** Time in ms over which a host spreads the hashing. */
const HASH_MS = 10_000;
/** Time in ms for which an index is repeated. It covers two heartbeats of an agent. */
const REPEAT_MS = 3_000;
/** Time in ms that a new leader gives the hosts to find it. */
const SETTLE_MS = 2_000;
/** Maximum elapsed time in ms for which one late tick does the hashing. */
const CATCH_UP_MS = 1_000;

/** What comparisons need from their loop. */
export interface ComparisonParts {
  readonly hostId: NodeId;
  state(): ClusterState;
  offer(key: string, command: Command): void;
  /** Makes the next renewal of the lease due. */
  renewLease(): void;
  /** Gives up leadership, if another voter can take it. */
  handOver(): void;
}

/** The state that this host has last begun to hash. */
interface Captured {
  readonly index: LogIndex;
  readonly version: number;
  /** Undefined once it is done. */
  work: GradualHash | undefined;
}

/** The comparisons of one run of a host's daemon. Times are monotonic. */
export class Comparisons {
  readonly #parts: ComparisonParts;
  #nowMs = 0;
  /** The last index that a leader has named, and until when this host repeats it. */
  #index: LogIndex = 0;
  #repeatUntilMs = 0;
  #awaitsCapture = false;
  #captured: Captured | undefined;
  #ownHash: StateHash | undefined;
  /** Undefined unless this host leads. */
  #roundEndsMs: number | undefined;
  /** On the leader: each host's hash at the index to compare. */
  readonly #hashes = new Map<NodeId, string>();

  constructor(parts: ComparisonParts) {
    this.#parts = parts;
  }

  /** Adds the index to compare, or this host's hash, to an outgoing message. */
  attach(message: PeerMessage): PeerMessage {
    if (message.type === 'leaseRenew')
      return this.#ownHash === undefined ? message : { ...message, stateHash: this.#ownHash };
    if (this.#nowMs >= this.#repeatUntilMs) return message;
    if (message.type !== 'raft' && message.type !== 'feed' && message.type !== 'confirm') return message;
    // Only the leader adds the index to Raft messages.
    if (message.type === 'raft' && this.#roundEndsMs === undefined) return message;
    return { ...message, compareAt: this.#index };
  }

  /** The leader or a relay has named an index. */
  named(index: LogIndex): void {
    if (this.#roundEndsMs === undefined) this.#setCompareIndex(index);
  }

  /** A host has reported a hash. */
  reported(id: NodeId, { index, hash }: StateHash): void {
    if (this.#roundEndsMs !== undefined && index === this.#index) this.#hashes.set(id, hash);
  }

  /** Begins to hash the state if it is at the named index. Call this before each entry is applied. */
  capture(): void {
    if (!this.#awaitsCapture) return;
    const state = this.#parts.state();
    const { index, version } = state;
    if (index < this.#index) return;
    this.#awaitsCapture = false;
    if (index > this.#index) return;
    if (this.#captured?.index === index && this.#captured.version === version) return;
    this.#captured = { index, version, work: new GradualHash(state) };
    this.#ownHash = undefined;
  }

  tick(consensus: Consensus, nowMs: number): void {
    const passedMs = Math.min(CATCH_UP_MS, nowMs - this.#nowMs);
    this.#nowMs = nowMs;
    this.capture();
    this.#advanceHash(passedMs);
    if (consensus.isLeader) this.#runRounds(consensus);
    else this.#roundEndsMs = undefined;
  }

  #setCompareIndex(index: LogIndex): void {
    if (index !== this.#index) this.#hashes.clear();
    this.#index = index;
    this.#awaitsCapture = true;
    this.#repeatUntilMs = this.#nowMs + REPEAT_MS;
  }

  #advanceHash(passedMs: number): void {
    const captured = this.#captured;
    if (captured?.work === undefined) return;
    const sliceMs = HASH_MS / SLICES;
    // Hash one slice of the state for each slice interval that has ended since the last tick.
    const hash = captured.work.advance(
      Math.floor(this.#nowMs / sliceMs) - Math.floor((this.#nowMs - passedMs) / sliceMs),
    );
    if (hash === undefined) return;
    captured.work = undefined;
    this.#ownHash = { index: captured.index, hash };
    // With a long lease, the next renewal would come after the end of the round.
    if (renewEveryMs(leaseTimingOf(this.#parts.state().cluster?.settings)) > REPEAT_MS) this.#parts.renewLease();
  }

  #runRounds({ node, applied }: Consensus): void {
    if (this.#roundEndsMs === undefined) {
      this.#roundEndsMs = this.#nowMs + SETTLE_MS;
      this.#repeatUntilMs = 0;
      this.#index = 0;
    }
    // Before its first commit, a leader may know a lower commit index than a follower.
    if (this.#nowMs < this.#roundEndsMs || applied.term !== node.term) return;
    const state = this.#parts.state();
    if (this.#index > 0) this.#conclude(state);
    this.#roundEndsMs = this.#nowMs + ROUND_MS;
    this.#setCompareIndex(node.committed);
  }

  #conclude(state: ClusterState): void {
    const { hostId } = this.#parts;
    if (this.#ownHash !== undefined) this.reported(hostId, this.#ownHash);
    const news = compareStates(state, this.#index, this.#hashes);
    if (news !== undefined) this.#parts.offer(news.type, news);
    // A leader whose hash differs from the majority's hands over. It would decide on a wrong state, and send that to
    // hosts that need a snapshot.
    else if (isOutvoted(state.host(hostId))) this.#parts.handOver();
  }
}
