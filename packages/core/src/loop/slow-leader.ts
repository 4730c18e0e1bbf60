/**
 * Replaces a leader that grants leases too slowly. When a link slows down gradually, heartbeats still arrive at their usual
 * rate, so Raft notices nothing. But a renewal takes several round trips, and every lease in the cluster would end.
 *
 * A voter asks the others before it campaigns. If only its own link is slow, or all links are, an election would only do harm.
 */
import { backoffDelay } from '../base/backoff.ts';
import { NONE } from '../base/none.ts';
import type { Random } from '../base/random.ts';
import type { ConfState, NodeId, Term } from '../raft/types.ts';
import type { SlowLeaderMessage } from '../wire/peer-message.ts';
import type { LoopOptions } from './options.ts';

/**
 * The back-off in ms after a slow leader was replaced, during which the next leader is tolerated even if it is slow. It
 * doubles, because the cause may be the load of leading.
 */
const TOLERANCE_MS = [60_000, 3_600_000] as const;

/** What a host knows at a tick. */
export interface SlowLeaderView {
  readonly leader: NodeId;
  readonly term: Term;
  readonly confState: Pick<ConfState, 'voters' | 'votersOutgoing'>;
  /** Whether the leader's grants of this host's lease are late, although this host's disk is quick. */
  readonly isLate: boolean;
  readonly nowMs: number;
}

type Options = Pick<LoopOptions, 'hostId' | 'electionTicks' | 'tickMs' | 'reads'>;
type Send = (to: NodeId, message: SlowLeaderMessage) => void;

/** Tracks whether this voter wants another leader, and polls the other voters. */
export class SlowLeader {
  readonly #options: Options;
  readonly #random: Random;
  readonly #send: Send;
  /** Set while this host wants another leader. */
  #view: SlowLeaderView | undefined;
  /** The number of the latest poll of the other voters. */
  #round = 0;
  /** The voters that have agreed in this round, including this host. Empty when the round is over. */
  readonly #agreed = new Set<NodeId>();
  #roundEndsMs = 0;
  #nextRoundMs = 0;
  #replacements = 0;
  #toleratesUntilMs = Number.NEGATIVE_INFINITY;

  constructor(options: Options, random: Random, send: Send) {
    this.#options = options;
    this.#random = random;
    this.#send = send;
  }

  /** The term whose leader this host wanted to replace at the last tick. */
  get term(): Term | undefined {
    return this.#view?.term;
  }

  /** Asks the other voters if that is due. True if this host should campaign now. */
  tick(view: SlowLeaderView): boolean {
    const { hostId, electionTicks, tickMs } = this.#options;
    const { leader, term, confState, nowMs } = view;
    if (this.#view !== undefined && this.#view.term !== term) this.#startBackoff(nowMs);
    const wasWanted = this.#view !== undefined;
    this.#view = this.#wantsAnother(view) ? view : undefined;
    if (this.#view === undefined) return false;
    if (!wasWanted || nowMs > this.#roundEndsMs) this.#agreed.clear();
    if (confState.voters.filter((id) => this.#agreed.has(id)).length * 2 > confState.voters.length) {
      this.#agreed.clear();
      return true;
    }
    if (nowMs < this.#nextRoundMs) return false;
    // A round lasts 40% of an election timeout. If the answers are slower, the leases would end before a new leader
    // could renew them.
    this.#roundEndsMs = nowMs + Math.ceil(electionTicks * 0.4) * tickMs;
    this.#nextRoundMs = this.#roundEndsMs + (1 + this.#random.below(electionTicks)) * tickMs;
    this.#agreed.add(hostId);
    const question = { type: 'slowLeader', term, round: ++this.#round, isAnswer: false } as const;
    for (const id of confState.voters) if (id !== hostId && id !== leader) this.#send(id, question);
    return false;
  }

  /** Handles the question or the answer of another voter. */
  received(from: NodeId, message: SlowLeaderMessage): void {
    if (this.#view?.term !== message.term || !this.#view.confState.voters.includes(from)) return;
    if (!message.isAnswer) {
      // Two candidates would split the vote, so the lower id goes first.
      if (from < this.#options.hostId) this.#agreed.clear();
      this.#send(from, { ...message, isAnswer: true });
    } else if (message.round === this.#round && this.#agreed.size > 0) this.#agreed.add(from);
  }

  /** Starts the back-off after a change of term. The doubling starts anew if the last back-off ended long ago. */
  #startBackoff(nowMs: number): void {
    this.#replacements = nowMs - this.#toleratesUntilMs > TOLERANCE_MS[1] ? 1 : this.#replacements + 1;
    this.#toleratesUntilMs = nowMs + backoffDelay(this.#replacements, TOLERANCE_MS);
  }

  #wantsAnother({ leader, confState, isLate, nowMs }: SlowLeaderView): boolean {
    const { hostId, reads } = this.#options;
    // Lease-based reads rely on the promise to elect nobody else.
    if (!isLate || reads === 'lease' || nowMs < this.#toleratesUntilMs) return false;
    // Only a voter that follows a leader may act, and not during a change of the voters.
    return (
      leader !== NONE && leader !== hostId && confState.voters.includes(hostId) && confState.votersOutgoing.length === 0
    );
  }
}
