/**
 * How long a claim on a lock lasts without a renewal. That period is called a session. The holder and the leader each
 * measure it on their own clock, never on a wall clock. The holder uses a shorter limit and the leader a longer one, so
 * the holder has stopped before the leader gives the slot away.
 */

/**
 * Largest relative error of the rate of any clock that counts a session. A working clock is off by far less than a
 * tenth. The gap between the holder's and the leader's limit is then a fifth of a session.
 */
export const LOCK_CLOCK_ERROR = 0.1;

/** Default lifetime of a session in ms. */
export const LOCK_DEFAULT_TTL_MS = 30_000;
/** Shortest and longest lifetime of a session in ms. */
export const LOCK_TTL_MS_RANGE: readonly [number, number] = [1_000, 7 * 86_400_000];

/**
 * Time in ms after which the holder must have stopped whatever the lock protects, on its own monotonic clock. It counts
 * from the moment the holder *sent* the last request that was answered with `held`. If it sent that request several
 * times, the first time counts.
 */
export function holderLimitMs(ttlMs: number): number {
  return ttlMs * (1 - LOCK_CLOCK_ERROR);
}

/** Time in ms that the leader keeps a session after it applied the last renewal, on its own monotonic clock. */
export function leaderLimitMs(ttlMs: number): number {
  return ttlMs * (1 + LOCK_CLOCK_ERROR);
}
