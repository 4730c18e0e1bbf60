/**
 * Measures the ages of wall-clock timestamps so that a jump of the wall clock does not change them. A host without a
 * hardware clock makes such a jump soon after it boots.
 */
import { type AgeOf, wallAge } from '../machine/snapshot/patience.ts';

/** Time in ms after which a timestamp is forgotten. No wait is that long. */
const FORGET_AFTER_MS = 86_400_000;

/** Reads the age of each timestamp from the wall clock once, and then advances it with the monotonic clock. */
export class SteadyAges {
  /** Keyed by timestamp, in the order in which they were first seen. */
  readonly #seen = new Map<number, { readonly ageMs: number; readonly atMs: number }>();

  /** Returns a function that gives a timestamp's age at this moment. `nowMs` is monotonic. */
  at(wallMs: number, nowMs: number): AgeOf {
    for (const [stampMs, { atMs }] of this.#seen) {
      if (nowMs - atMs < FORGET_AFTER_MS) break;
      this.#seen.delete(stampMs);
    }
    return (stampMs) => {
      const seen = this.#seen.get(stampMs) ?? { ageMs: wallAge(wallMs)(stampMs), atMs: nowMs };
      this.#seen.set(stampMs, seen);
      return seen.ageMs + nowMs - seen.atMs;
    };
  }
}
