/** Tracks whether this host knows a leader with a quorum, and which one. */
import { NONE } from '../base/none.ts';
import type { NodeId } from '../raft/types.ts';
import type { Consensus } from './consensus.ts';
import type { LoopOptions } from './options.ts';
import type { LastHeard } from './peers.ts';

/** One host's view of the leader and its quorum. */
export class QuorumView {
  readonly #options: Pick<LoopOptions, 'hostId' | 'electionTicks' | 'tickMs'>;
  readonly #heard: LastHeard;
  #missingSinceMs: number | null = 0;

  constructor(options: Pick<LoopOptions, 'hostId' | 'electionTicks' | 'tickMs'>, heard: LastHeard) {
    this.#options = options;
    this.#heard = heard;
  }

  /** Since when no leader with a quorum is known; null while there is one. As of the last {@link update}. */
  get missingSinceMs(): number | null {
    return this.#missingSinceMs;
  }

  /** Whether a leader with a quorum is known. As of the last {@link update}. */
  get hasQuorum(): boolean {
    return this.#missingSinceMs === null;
  }

  /**
   * The leader that this host hears from. A host without a vote never campaigns, so Raft alone would let it believe in
   * a dead leader forever. After twice the election timeout, every voter has given up a silent leader.
   */
  leader({ leader, isLeader }: Pick<Consensus, 'leader' | 'isLeader'>, nowMs: number): NodeId {
    if (isLeader || leader === NONE) return leader;
    const silentMs = nowMs - (this.#heard.at(leader) ?? Number.NEGATIVE_INFINITY);
    return silentMs <= 2 * this.#electionMs ? leader : NONE;
  }

  /**
   * Updates the view. `leader` is the leader that this host or its relay hears from. If this host leads, it counts as a
   * leader only while it hears from a quorum, so that no write goes into a log that nobody follows. With slower heartbeats,
   * it waits `extraTicks` longer.
   */
  update(
    consensus: Pick<Consensus, 'leader' | 'isLeader' | 'applied'>,
    leader: NodeId,
    nowMs: number,
    extraTicks = 0,
  ): void {
    const sinceMs = nowMs - this.#electionMs - extraTicks * this.#options.tickMs;
    const hasQuorum = consensus.isLeader
      ? this.#heard.quorum(consensus.applied.confState, this.#options.hostId, sinceMs)
      : leader !== NONE;
    if (hasQuorum) this.#missingSinceMs = null;
    else this.#missingSinceMs ??= nowMs;
  }

  /** An election timeout, in ms. */
  get #electionMs(): number {
    return this.#options.electionTicks * this.#options.tickMs;
  }
}
