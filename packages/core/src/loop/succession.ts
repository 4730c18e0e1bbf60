/** The changes of leader that n3x starts itself, because Raft's election timeout would come late or never. */

import { NONE } from '../base/none.ts';
import type { ClusterState } from '../machine/state/state.ts';
import type { Ports } from '../ports/ports.ts';
import type { Consensus } from './consensus.ts';
import { HandOver } from './hand-over.ts';
import { LeaderLoss } from './leader-loss.ts';
import type { LoopOptions } from './options.ts';
import { SlowLeader } from './slow-leader.ts';

/** Combines the three cases on one host: a broken stream to the leader, a hand-over, and a slow leader. */
export class Succession {
  /** Starts an early election when the stream to the leader breaks. */
  readonly loss: LeaderLoss;
  /** Passes leadership on when this leader stops or its disk hangs. */
  readonly handOver: HandOver;
  readonly slow: SlowLeader;
  readonly #hostId: number;
  readonly #journal: Ports['journal'];

  constructor(options: LoopOptions, { random, transport, journal }: Ports) {
    this.loss = new LeaderLoss(random.fork('leader loss'));
    this.handOver = new HandOver(options.hostId);
    this.slow = new SlowLeader(options, random.fork('slow leader'), (to, message) => transport.send(to, message));
    this.#hostId = options.hostId;
    this.#journal = journal;
  }

  /** Whether no change of the leader is being prepared. */
  isAtRest(nowMs: number): boolean {
    return !this.loss.isPending && !this.handOver.isPending(nowMs) && this.slow.term === undefined;
  }

  /**
   * Call this before Raft's own tick. `hasLateGrants` says whether the leader answers the renewals of this host's lease
   * late.
   */
  tick(consensus: Consensus, state: ClusterState, hasLateGrants: boolean, nowMs: number): void {
    const { leader, node, applied } = consensus;
    const step = this.loss.due(leader, nowMs);
    if (step !== undefined) consensus.leaderLost(step);
    this.handOver.tick(consensus, nowMs);
    const { term } = node;
    const isLate = hasLateGrants && !consensus.isDiskSlow;
    // Another voter has campaigned against the slow leader, and this host refused its vote because it got further
    // entries meanwhile. It campaigns itself now, because leases cannot wait for a timeout.
    if (this.slow.term === term - 1 && leader === NONE && node.status().vote === NONE) node.campaign();
    if (!this.slow.tick({ leader, term, confState: applied.confState, isLate, nowMs })) return;
    this.#journal.log('warn', 'raft.leaderSlow', { name: state.host(leader)?.name, leader, term });
    // Pretend that the leader has handed over to this host. The others then vote although they still hear the leader.
    node.step({ type: 'MsgTimeoutNow', from: leader, to: this.#hostId, term });
  }
}
