/**
 * Ends lock claims that are not renewed. The leader counts on its monotonic clock, from the first tick after it saw the
 * renewal applied. A new leader has seen none, so it gives every claim a full session again. Its decision names the
 * renewal that it counted from, and `apply` refuses it if there was a later one.
 */
import type { ClusterState } from '../machine/state/state.ts';
import type { Lock, LockWaiter } from '../model/lock/lock.ts';
import { leaderLimitMs } from '../model/lock/lock-timing.ts';
import type { Decision } from './decision.ts';

/** The timer of one claim. A session is the time for which a claim stays valid without a renewal. */
interface Session {
  readonly name: string;
  /** Identifies the claim. */
  readonly ticket: number;
  /** Log index of the claim's last renewal. */
  readonly renewedIndex: number;
  readonly limitMs: number;
  readonly seenAtMs: number;
  /** Start of the count. Null until the clock is read again, because the last reading may be from before a stall. */
  sinceMs: number | null;
}

/** Counts the sessions of all claims while this host is leader. */
export class LockExpiry {
  #sessions = new Map<number, Session>();
  #state: ClusterState | undefined;
  #version = -1;

  /** Whether a claim may expire. */
  get isBusy(): boolean {
    return this.#sessions.size > 0;
  }

  /** Call this when this host stops being leader. Its counts become void. */
  clear(): void {
    this.#sessions = new Map();
    this.#state = undefined;
    this.#version = -1;
  }

  /** Expired claims. Waiting ones come first, so that no slot is passed on to a holder who is gone. */
  plan(state: ClusterState, nowMs: number): Decision[] {
    this.#catchUp(state, nowMs);
    const decisions: Decision[] = [];
    for (const session of this.#sessions.values()) {
      const { name, ticket, renewedIndex } = session;
      if (session.sinceMs === null && nowMs > session.seenAtMs) session.sinceMs = nowMs;
      if (session.sinceMs === null || nowMs - session.sinceMs < session.limitMs) continue;
      const command = { type: 'lockExpire', name, ticket, renewedIndex } as const;
      decisions.push({ type: 'command', key: `lock/${ticket}`, command });
    }
    return decisions;
  }

  /** Updates the sessions with the changes since the last call. */
  #catchUp(state: ClusterState, nowMs: number): void {
    if (state === this.#state && state.table('lock').version === this.#version) return;
    this.#state = state;
    this.#version = state.table('lock').version;
    const before = this.#sessions;
    this.#sessions = new Map();
    for (const lock of state.table('lock').all()) {
      for (const claim of lock.waiters) this.#trackClaim(lock, claim, before, nowMs);
      // A rollout holds its slot until the host is updated, and never renews it.
      for (const claim of lock.holders) if (claim.rollout === undefined) this.#trackClaim(lock, claim, before, nowMs);
    }
  }

  /** Keeps the claim's running session, or starts a new one if the claim is new or was renewed. */
  #trackClaim(
    { name }: Lock,
    { ticket, renewedIndex, ttlMs }: LockWaiter,
    before: ReadonlyMap<number, Session>,
    nowMs: number,
  ): void {
    const known = before.get(ticket);
    const session =
      known?.renewedIndex === renewedIndex
        ? known
        : { name, ticket, renewedIndex, limitMs: leaderLimitMs(ttlMs), seenAtMs: nowMs, sinceMs: null };
    this.#sessions.set(ticket, session);
  }
}
