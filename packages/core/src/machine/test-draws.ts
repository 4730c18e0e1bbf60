/** What the generators of random commands share. */
import type * as fc from 'fast-check';

/** The values that an arbitrary generates. */
export type Drawn<Arbitrary> = Arbitrary extends fc.Arbitrary<infer Value> ? Value : never;

/** The element that a random number selects. */
export function pick<T>(from: readonly T[], which: number): T | undefined {
  return from[which % Math.max(1, from.length)];
}
