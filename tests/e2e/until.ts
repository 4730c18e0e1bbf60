/** Waits for a condition. */

/**
 * Minimum and maximum time in ms between two checks. In between, the pause is as long as a check takes, which leaves
 * time for the awaited work.
 */
const PAUSE_MIN_MS = 25;
const PAUSE_MAX_MS = 500;
/** The pause is also at least this part of the wait so far. So a long wait needs few checks, and ends only a little late. */
const PAUSE_PART = 0.1;

/** Thrown by a check when the condition can never become true. This ends the wait. */
export class Ended extends Error {}

/** Waits until `check` returns a value. Fails with `what` after `timeoutMs`. */
export async function until<T>(
  what: string,
  timeoutMs: number,
  check: () => Promise<T | false | undefined>,
): Promise<T> {
  const start = performance.now();
  const deadline = start + timeoutMs;
  let last: unknown;
  for (;;) {
    const began = performance.now();
    try {
      const value = await check();
      if (value !== false && value !== undefined) return value;
      last = undefined;
    } catch (error) {
      if (error instanceof Ended) throw error;
      last = error;
    }
    const now = performance.now();
    if (now > deadline) throw new Error(`not within ${timeoutMs} ms: ${what}`, { cause: last });
    const pause = Math.min(PAUSE_MAX_MS, Math.max(PAUSE_MIN_MS, now - began, (now - start) * PAUSE_PART));
    await new Promise((resolve) => setTimeout(resolve, pause));
  }
}
