/** Provides a binary search in sorted lists, and packs time spans into rows. */

/** Number of `values` below `limit`, which is also its insertion point. */
export function lowerBound(values: readonly number[], limit: number): number {
  let low = 0;
  let high = values.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((values[middle] ?? 0) < limit) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** A time span. */
export interface Span {
  readonly from: number;
  readonly until: number;
}

/** Packs spans into as few rows as possible without overlap, earliest first. Returns the row of each. */
export function pack(spans: readonly Span[], gap: number): number[] {
  const ends: number[] = [];
  return spans.map(({ from, until }) => {
    const free = ends.findIndex((end) => end + gap <= from);
    const row = free < 0 ? ends.length : free;
    ends[row] = until;
    return row;
  });
}
