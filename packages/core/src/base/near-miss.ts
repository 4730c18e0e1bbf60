/** Suggests the name that a user probably meant. */

/** Longer names are not compared, since the cost grows with the product of the lengths. */
const MAX_LENGTH = 64;

/**
 * Number of single-character insertions, deletions, replacements and swaps of neighbours between two
 * strings (optimal string alignment), or `limit + 1` when it is more than `limit`.
 */
export function editDistance(a: string, b: string, limit: number): number {
  if (Math.abs(a.length - b.length) > limit) return limit + 1;
  let beforePrevious: number[] = [];
  let previous = Array.from({ length: b.length + 1 }, (_, column) => column);
  for (let row = 1; row <= a.length; row++) {
    const current = [row];
    let rowMinimum = row;
    for (let column = 1; column <= b.length; column++) {
      const same = a[row - 1] === b[column - 1];
      let cost = Math.min(
        (previous[column] ?? 0) + 1,
        (current[column - 1] ?? 0) + 1,
        (previous[column - 1] ?? 0) + (same ? 0 : 1),
      );
      // Two neighbouring characters are swapped.
      if (row > 1 && column > 1 && a[row - 1] === b[column - 2] && a[row - 2] === b[column - 1]) {
        cost = Math.min(cost, (beforePrevious[column - 2] ?? 0) + 1);
      }
      current.push(cost);
      rowMinimum = Math.min(rowMinimum, cost);
    }
    if (rowMinimum > limit) return limit + 1;
    beforePrevious = previous;
    previous = current;
  }
  return Math.min(previous[b.length] ?? limit + 1, limit + 1);
}

/**
 * Returns the candidate closest to `name`, if it is close enough to be a typo: at most one edit per three characters,
 * and never more than three. Case is ignored. Returns undefined if several are equally close. If n3x has added
 * characters to `name`, `typedLength` is the number that the user typed, and sets the limit.
 */
export function nearest(name: string, candidates: Iterable<string>, typedLength = name.length): string | undefined {
  if (name.length === 0 || name.length > MAX_LENGTH) return undefined;
  const wanted = name.toLowerCase();
  let limit = Math.min(3, Math.max(1, Math.floor(typedLength / 3)));
  const found = new Set<string>();
  for (const candidate of candidates) {
    if (candidate.length > MAX_LENGTH) continue;
    const distance = editDistance(wanted, candidate.toLowerCase(), limit);
    if (distance > limit) continue;
    if (distance === 0) return candidate;
    if (distance < limit) found.clear();
    found.add(candidate);
    limit = distance;
  }
  return found.size === 1 ? [...found][0] : undefined;
}
