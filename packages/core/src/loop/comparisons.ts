/**
 * One host's part in the comparison of states (`docs/internals/decisions/state-comparison.md`). It sends no message of
 * its own.
 *
 * 1. The leader names its commit index on its messages, and relays repeat it on theirs. So a host knows that index
 *    before it learns of a later commit.
 * 2. Each host hashes its state at that index, and adds the hash to the renewals of its lease.
 * 3. At the end of the round, the leader compares the hashes. Only a changed result goes into the log.
 */
import { compareStates } from '../control/state-comparison.ts';
import type { Command } from '../machine/command.ts';
import { isOutvoted } from '../machine/host/divergence.ts';
import { inForce } from '../machine/in-force.ts';
import { GradualHash, SLICES } from '../machine/state/gradual-hash.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { COMPARED_SINCE } from '../model/cluster/divergence.ts';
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
/** Maximum time in ms that one tick makes up for. */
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
  #isDue = false;
  #captured: Captured | undefined;
  #own: StateHash | undefined;
  /** Undefined unless this host leads. */
  #roundEndsMs: number | undefined;
  /** On the leader: the hashes at `#index`. */
  readonly #hashes = new Map<NodeId, string>();

  constructor(parts: ComparisonParts) {
    this.#parts = parts;
  }

  /** Adds the index to compare, or this host's hash, to an outgoing message. */
  attach(to: NodeId, message: PeerMessage): PeerMessage {
    if (message.type === 'leaseRenew') return this.#own === undefined ? message : { ...message, stateHash: this.#own };
    if (this.#nowMs >= this.#repeatUntilMs) return message;
    if (message.type !== 'raft' && message.type !== 'feed' && message.type !== 'confirm') return message;
    if (message.type === 'raft' && this.#roundEndsMs === undefined) return message;
    // A host that was away during the upgrade may still have a build that cannot decode it.
    const format = this.#parts.state().host(to)?.facts?.commandFormats[1] ?? 0;
    return format < COMPARED_SINCE ? message : { ...message, compareAt: this.#index };
  }

  /** The leader or a relay has named an index. */
  named(index: LogIndex): void {
    if (this.#roundEndsMs === undefined) this.#expect(index);
  }

  /** A host has reported a hash. */
  reported(id: NodeId, { index, hash }: StateHash): void {
    if (this.#roundEndsMs !== undefined && index === this.#index) this.#hashes.set(id, hash);
  }

  /** Begins to hash the state if it is at the named index. Call this before each entry is applied. */
  capture(): void {
    if (!this.#isDue) return;
    const state = this.#parts.state();
    const { index, version } = state;
    if (index < this.#index) return;
    this.#isDue = false;
    if (index > this.#index) return;
    if (this.#captured?.index === index && this.#captured.version === version) return;
    this.#captured = { index, version, work: new GradualHash(state) };
    this.#own = undefined;
  }

  tick(consensus: Consensus, nowMs: number): void {
    const passedMs = Math.min(CATCH_UP_MS, nowMs - this.#nowMs);
    this.#nowMs = nowMs;
    this.capture();
    this.#hash(passedMs);
    if (consensus.isLeader) this.#lead(consensus);
    else this.#roundEndsMs = undefined;
  }

  #expect(index: LogIndex): void {
    if (index !== this.#index) this.#hashes.clear();
    this.#index = index;
    this.#isDue = true;
    this.#repeatUntilMs = this.#nowMs + REPEAT_MS;
  }

  #hash(passedMs: number): void {
    const captured = this.#captured;
    if (captured?.work === undefined) return;
    const sliceMs = HASH_MS / SLICES;
    const hash = captured.work.advance(
      Math.floor(this.#nowMs / sliceMs) - Math.floor((this.#nowMs - passedMs) / sliceMs),
    );
    if (hash === undefined) return;
    captured.work = undefined;
    this.#own = { index: captured.index, hash };
    // With a long lease, the next renewal would come after the end of the round.
    if (renewEveryMs(leaseTimingOf(this.#parts.state().cluster?.settings)) > REPEAT_MS) this.#parts.renewLease();
  }

  #lead({ node, applied }: Consensus): void {
    if (this.#roundEndsMs === undefined) {
      this.#roundEndsMs = this.#nowMs + SETTLE_MS;
      this.#repeatUntilMs = 0;
      this.#index = 0;
    }
    // Before its first commit, a leader may know a lower commit index than a follower.
    if (this.#nowMs < this.#roundEndsMs || applied.term !== node.term) return;
    const state = this.#parts.state();
    if (!inForce(state, COMPARED_SINCE)) return;
    if (this.#index > 0) this.#conclude(state);
    this.#roundEndsMs = this.#nowMs + ROUND_MS;
    this.#expect(node.committed);
  }

  #conclude(state: ClusterState): void {
    const { hostId } = this.#parts;
    if (this.#own !== undefined) this.reported(hostId, this.#own);
    const news = compareStates(state, this.#index, this.#hashes);
    if (news !== undefined) this.#parts.offer(news.type, news);
    // A leader whose state is outvoted hands over. It would decide on a wrong state, and send that to hosts that need a
    // snapshot.
    else if (isOutvoted(state.host(hostId))) this.#parts.handOver();
  }
}
