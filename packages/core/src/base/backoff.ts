/** Computes the exponential back-off between attempts. Every retry with a growing delay uses this file. */

/** The first and the longest delay, in ms. */
export type BackoffLimits = readonly [firstMs: number, lastMs: number];

/** The limits for most work. */
export const BACKOFF: BackoffLimits = [1000, 60_000];

/** The delay in ms after the `attempts`-th attempt in a row: the first delay, doubled each time up to the longest. */
export function backoffDelay(attempts: number, [firstMs, lastMs]: BackoffLimits = BACKOFF): number {
  return Math.min(lastMs, firstMs * 2 ** Math.max(0, attempts - 1));
}
