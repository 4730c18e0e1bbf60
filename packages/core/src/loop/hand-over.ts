/**
 * Hands leadership over to another voter, because the leader stops or its disk hangs. It retries, because one attempt
 * is not enough: Raft forgets who is active once per election timeout, and the chosen host may be dead or may refuse to
 * campaign.
 */
import { NONE } from '../base/none.ts';
import type { NodeId } from '../raft/types.ts';
import type { Consensus } from './consensus.ts';
import { successor } from './successor.ts';

/** Time in ms for which a leader tries to hand over. A stopping daemon waits as long. */
export const HAND_OVER_MS = 2_000;

/**
 * Whether the followers have committed entries that this leader's slow disk has not stored. The leader cannot apply
 * them either, so it answers no read and grants no lease. If all disks are slow, nothing is committed without the
 * leader, and another one would be no better.
 */
function lagsBehindCommit({ isLeader, isDiskSlow, node, applied }: Consensus): boolean {
  return isLeader && isDiskSlow && node.committed > applied.index;
}

/** Starts one transfer after another, until leadership is gone or the time is up. */
export class HandOver {
  readonly #hostId: NodeId;
  #untilMs = Number.NEGATIVE_INFINITY;

  constructor(hostId: NodeId) {
    this.#hostId = hostId;
  }

  /** Whether it is still trying. */
  isPending(nowMs: number): boolean {
    return nowMs < this.#untilMs;
  }

  /** Makes the first attempt. Does nothing on a host that does not lead. */
  begin(consensus: Consensus, nowMs: number): void {
    this.#untilMs = nowMs + HAND_OVER_MS;
    this.tick(consensus, nowMs);
  }

  /** Makes another attempt if none is in progress. Call it before Raft's own tick, which may forget who is active. */
  tick(consensus: Consensus, nowMs: number): void {
    if (!consensus.isLeader) this.#untilMs = Number.NEGATIVE_INFINITY;
    if (nowMs >= this.#untilMs && !lagsBehindCommit(consensus)) return;
    const { progress, leadTransferee } = consensus.node.status();
    if (leadTransferee !== NONE) return;
    const next = successor(progress, consensus.applied.confState.voters, this.#hostId);
    if (next !== NONE) consensus.transferLeader(next);
  }
}
