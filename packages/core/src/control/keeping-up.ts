/**
 * Judges whether the other hosts keep up with the log. A host that is reachable but lags learns of no new VM, and of no
 * order to stop a VM. The leader therefore treats it like a lost host.
 */
import type { HostTrouble } from '../model/host/host-trouble.ts';
import type { LogIndex, NodeId } from '../raft/types.ts';
import type { LeaseRenewMessage } from '../wire/peer-message.ts';
import { CONTROL_OPTIONS } from './decision.ts';

/** Maximum time in ms by which a host may lag, even if it is not at fault. */
const LAG_MS = 60_000;
/**
 * Time in ms without progress after which an agent behind a relay counts as stuck. A busy relay sends it entries only
 * every few seconds.
 */
const AGENT_STUCK_MS = 2 * CONTROL_OPTIONS.lostAfterMs;

/**
 * A commit index that a host must reach, the time at which it was set, and the last verdict on that host. A host keeps
 * up if it reaches each goal in time, and then gets the next one.
 */
interface Goal {
  index: LogIndex;
  sinceMs: number;
  keepsUp: boolean | undefined;
  /** The host's last known log index. `advancedMs` is when it last changed. */
  match: LogIndex;
  advancedMs: number;
}

/** Reasons for which a host may be late without being at fault. */
export interface LagExcuses {
  /**
   * The host is an agent behind a relay. Its lease does not wait for entries, so it is enough that its log advances.
   */
  readonly isRelayed?: boolean;
  /** A server through which its entries may come is overloaded: the leader, or a relay. */
  readonly isServerOverloaded?: boolean;
}

/** Tracks the progress of hosts during one leadership. Times are monotonic, in ms. */
export class KeepingUp {
  readonly #goals = new Map<NodeId, Goal>();
  /** The problems that hosts have reported about themselves. */
  readonly #troubles = new Map<NodeId, HostTrouble>();

  /** Forgets the progress of hosts. Call this when this host stops being leader, or was suspended. */
  clear(): void {
    this.#goals.clear();
  }

  /** Records the problems that a host reports in a lease renewal. */
  received(id: NodeId, { isDiskSlow, isOverloaded }: Pick<LeaseRenewMessage, 'isDiskSlow' | 'isOverloaded'>): void {
    if (isOverloaded || isDiskSlow) this.#troubles.set(id, isOverloaded ? 'load' : 'disk');
    else if (!this.isBehind(id)) this.#troubles.delete(id);
  }

  /**
   * Returns whether a host with the log up to `match` keeps up, or undefined while that is unknown. A silent host is
   * not judged. A host that has fallen behind must meet a stricter limit to recover, so that the verdict does not flap.
   */
  judge(
    id: NodeId,
    match: LogIndex,
    committed: LogIndex,
    isHeard: boolean,
    nowMs: number,
    patience: LagExcuses = {},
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
    // Set a new goal once the host has reached the old one, or while it is silent. The goal is changed in place,
    // because new objects for all hosts in each pass would fill the old generation of the heap.
    if (!isHeard || match >= goal.index) {
      // A host that was behind recovers only if it reached its goal quickly, or has all committed entries.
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

  /** Whether a late host is not at fault. A slow disk, or a lag beyond `LAG_MS`, is never excused. */
  #isExcused(id: NodeId, { sinceMs, advancedMs }: Goal, nowMs: number, patience: LagExcuses): boolean {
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
