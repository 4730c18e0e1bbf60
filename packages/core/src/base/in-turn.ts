/** Lists that are too long for one pass, so that their items take turns. */

/** All items, beginning at position `first`. Any whole number from 0 is a position. */
export function rotated<T>(items: readonly T[], first: number): T[] {
  const at = first % Math.max(1, items.length);
  return [...items.slice(at), ...items.slice(0, at)];
}

/** All items. `seed` chooses the first. Seeds at regular distances, such as times, reach every item. */
export function inTurn<T>(items: readonly T[], seed: number): T[] {
  const mixed = Math.imul(seed ^ (seed >>> 15), 0x9e3779b1);
  return rotated(items, Math.imul(mixed ^ (mixed >>> 16), 0x85ebca6b) >>> 8);
}
