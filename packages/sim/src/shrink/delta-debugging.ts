/**
 * Delta debugging (Zeller and Hildebrandt 2002): reduces a list that causes a failure until no single item can be
 * removed without losing the failure.
 */

/** Splits `items` into `count` parts of nearly equal length. No part is empty if there are enough items. */
function splitEvenly<T>(items: readonly T[], count: number): readonly (readonly T[])[] {
  return Array.from({ length: count }, (_, at) =>
    items.slice(Math.floor((at * items.length) / count), Math.floor(((at + 1) * items.length) / count)),
  );
}

/**
 * Returns the smallest failing list that it finds. `fails` gets sublists in their original order and must be
 * deterministic. `items` itself is assumed to fail. Usually tests n log n lists, and n squared in the worst case.
 */
export function minimise<T>(items: readonly T[], fails: (items: readonly T[]) => boolean): readonly T[] {
  if (items.length === 0 || fails([])) return [];
  let smallest = items;
  let chunkCount = 2;
  while (smallest.length > 1) {
    const chunks = splitEvenly(smallest, chunkCount);
    // Try each half alone, then the list without each chunk. If none of these fails, use smaller chunks.
    const failingHalf = chunkCount === 2 ? chunks.find((part) => fails(part)) : undefined;
    const smaller =
      failingHalf ?? chunks.map((_, without) => chunks.filter((_, at) => at !== without).flat()).find(fails);
    if (smaller !== undefined) {
      smallest = smaller;
      chunkCount = failingHalf === undefined ? Math.max(2, chunkCount - 1) : 2;
    } else if (chunkCount < smallest.length) chunkCount = Math.min(smallest.length, 2 * chunkCount);
    else break;
  }
  return smallest;
}
