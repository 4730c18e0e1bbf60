/**
 * Tells whether the other hosts keep up with the log. A host that is heard but falls behind learns of no new VM, and of no
 * order to stop one. The leader treats it like a lost one.
 */
import type { HostTrouble } from '../model/host/host-trouble.ts';
import type { LogIndex, NodeId } from '../raft/types.ts';
import type { LeaseRenewMessage } from '../wire/peer-message.ts';
import { CONTROL_OPTIONS } from './decision.ts';

/** Maximum time in ms by which a host may lag with an excuse. */
const LAG_MS = 60_000;
/** Time in ms without any advance after which the agent of a relay is stuck. A busy relay feeds it only every few seconds. */
const AGENT_STUCK_MS = 2 * CONTROL_OPTIONS.lostAfterMs;

/** The commit index at some time, and the last verdict on the host that must reach it. */
interface Goal {
  index: LogIndex;
  sinceMs: number;
  keepsUp: boolean | undefined;
  /** How far the host had the log, and since when. */
  match: LogIndex;
  advancedMs: number;
}

/** Reasons for which a host may be late without being at fault. */
export interface Patience {
  /** The lease of such an agent does not wait for entries, so it is enough that it advances. */
  readonly isRelayed?: boolean;
  /** A server through which its entries may come is overloaded: the leader, or a relay. */
  readonly isServerOverloaded?: boolean;
}

/** What one leader has seen. Times are monotonic, in ms. */
export class KeepingUp {
  readonly #goals = new Map<NodeId, Goal>();
  /** What hosts have said about themselves. */
  readonly #troubles = new Map<NodeId, HostTrouble>();

  /** Forgets the progress of hosts. Call this when this host stops being leader, or was suspended. */
  clear(): void {
    this.#goals.clear();
  }

  /** Notes what a host says about itself in a renewal. */
  received(id: NodeId, { isDiskSlow, isOverloaded }: Pick<LeaseRenewMessage, 'isDiskSlow' | 'isOverloaded'>): void {
    if (isOverloaded || isDiskSlow) this.#troubles.set(id, isOverloaded ? 'load' : 'disk');
    else if (!this.isBehind(id)) this.#troubles.delete(id);
  }

  /**
   * Whether a host that has the log up to `match` keeps up; undefined while that is not known yet. A silent host is not judged.
   * One that fell behind must do better than one that kept up, so that the verdict does not change back and forth.
   */
  judge(
    id: NodeId,
    match: LogIndex,
    committed: LogIndex,
    isHeard: boolean,
    nowMs: number,
    patience: Patience = {},
  ): boolean | undefined {
    const goal = this.#goals.get(id) ?? {
      index: committed,
      sinceMs: nowMs,
      keepsUp: undefined,
      match,
      advancedMs: nowMs,
    };
    const tookMs = nowMs - goal.sinceMs;
    if (match !== goal.match) goal.advancedMs = nowMs;
    goal.match = match;
    // Changed in place. New goals for all hosts in each pass would fill the old generation of the heap.
    if (!isHeard || match >= goal.index) {
      const keepsUp = goal.keepsUp !== false || tookMs <= CONTROL_OPTIONS.backWithinMs || match >= committed;
      goal.keepsUp = isHeard ? keepsUp : undefined;
      goal.index = committed;
      goal.sinceMs = nowMs;
      goal.advancedMs = nowMs;
    } else if (tookMs > CONTROL_OPTIONS.lostAfterMs && !this.#isExcused(id, goal, nowMs, patience))
      goal.keepsUp = false;
    this.#goals.set(id, goal);
    return goal.keepsUp;
  }

  #isExcused(id: NodeId, { sinceMs, advancedMs }: Goal, nowMs: number, patience: Patience): boolean {
    if (this.#troubles.get(id) === 'disk' || nowMs - sinceMs > LAG_MS) return false;
    return (
      patience.isServerOverloaded === true || (patience.isRelayed === true && nowMs - advancedMs <= AGENT_STUCK_MS)
    );
  }

  /** Whether the last verdict was that the host does not keep up. */
  isBehind(id: NodeId): boolean {
    return this.#goals.get(id)?.keepsUp === false;
  }

  /** The likely cause, for a host that is behind. */
  troubleOf(id: NodeId): HostTrouble {
    return this.#troubles.get(id) ?? 'link';
  }
}
