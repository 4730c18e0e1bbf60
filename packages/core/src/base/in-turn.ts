/** Rotates lists that are too long to process in one pass, so that every item gets its turn at the front. */

/** Rotates the items so that they begin at position `first`, which wraps around. It may be any whole number from 0. */
export function rotated<T>(items: readonly T[], first: number): T[] {
  const at = first % Math.max(1, items.length);
  return [...items.slice(at), ...items.slice(0, at)];
}

/**
 * Rotates the items by a hash of `seed`. The hash lets evenly spaced seeds, such as times, bring every item to the
 * front.
 */
export function rotatedBySeed<T>(items: readonly T[], seed: number): T[] {
  const mixed = Math.imul(seed ^ (seed >>> 15), 0x9e3779b1);
  return rotated(items, Math.imul(mixed ^ (mixed >>> 16), 0x85ebca6b) >>> 8);
}
