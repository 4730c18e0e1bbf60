/**
 * Decides what a host does when the stream to its leader breaks. When a process ends, its kernel closes its streams. So
 * followers notice long before an election timeout, and a stream that can be restored is back by then. A voter
 * therefore forgets a leader that does not come back quickly, and campaigns soon after. Safety does not depend on this
 * guess. A leader that is alive and heard by the others keeps their votes, because the campaign starts with a pre-vote,
 * and its next heartbeat wins this follower back.
 */

import { NONE } from '../base/none.ts';
import type { Random } from '../base/random.ts';
import type { NodeId } from '../raft/types.ts';

/** Time in ms after which a leader with a broken stream is forgotten. Enough for a few attempts to reconnect. */
export const FORGET_MS = 100;
/**
 * Earliest time for a campaign, in ms after the stream broke. By then the other followers have forgotten the leader
 * too.
 */
const CAMPAIGN_MS = 150;
/** The campaigns of several followers are spread over this many ms, so that usually one of them comes first. */
const SPREAD_MS = 200;

/** The next step. */
export type LossStep = 'forget' | 'campaign';

/** One host's view of the stream to its leader. */
export class LeaderLoss {
  readonly #random: Random;
  /** The leader whose stream has broken, or `NONE`. */
  #lostLeader: NodeId = NONE;
  #forgetAtMs = 0;
  #campaignAtMs = 0;
  #forgotten = false;

  constructor(random: Random) {
    this.#random = random;
  }

  /** Whether a step is still to come. */
  get isPending(): boolean {
    return this.#lostLeader !== NONE;
  }

  /** The stream to `peer` has broken. `leader` is the node that this host follows. */
  broke(peer: NodeId, leader: NodeId, nowMs: number): void {
    if (peer !== leader || peer === this.#lostLeader) return;
    this.#lostLeader = peer;
    this.#forgotten = false;
    this.#forgetAtMs = nowMs + FORGET_MS;
    this.#campaignAtMs = nowMs + CAMPAIGN_MS + this.#random.below(SPREAD_MS);
  }

  /** The stream to `peer` is open again. */
  opened(peer: NodeId): void {
    if (peer === this.#lostLeader) this.#lostLeader = NONE;
  }

  /** The step that is due at `nowMs` while `leader` is followed. Each step is returned once. */
  due(leader: NodeId, nowMs: number): LossStep | undefined {
    if (this.#lostLeader === NONE) return undefined;
    // There is another leader by now, or this one was heard again.
    if (leader !== NONE && (this.#forgotten || leader !== this.#lostLeader)) this.#lostLeader = NONE;
    else if (!this.#forgotten) {
      if (nowMs < this.#forgetAtMs) return undefined;
      this.#forgotten = true;
      return 'forget';
    } else if (nowMs >= this.#campaignAtMs) {
      this.#lostLeader = NONE;
      return 'campaign';
    }
    return undefined;
  }
}
