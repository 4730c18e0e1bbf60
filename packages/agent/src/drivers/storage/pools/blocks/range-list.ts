/**
 * Set operations on lists of byte ranges, and a collector for the ranges that were written or freed on a device. Lists
 * are sorted and have no overlaps, unless a function says otherwise.
 */
import type { ByteRange } from '../pool-driver.ts';

/** Maximum number of ranges that are collected in one list. */
const RANGES_MAX = 1_000_000;

/** What has happened to a device. */
export interface Effect {
  /** These bytes may have changed, and may hold data. */
  readonly written: readonly ByteRange[];
  /** These bytes are holes afterwards. They may have been holes before. */
  readonly freed: readonly ByteRange[];
}

type MutableRanges = { offset: number; length: number }[];

/**
 * Collects written and freed ranges in any order. With too many ranges, the shortest holes and gaps count as written.
 */
export class EffectList {
  readonly #max: number;
  #written: MutableRanges = [];
  #freed: MutableRanges = [];

  constructor(max = RANGES_MAX) {
    this.#max = max;
  }

  write(offset: number, length: number): void {
    append(this.#written, offset, length);
    if (this.#written.length > this.#max) this.#written = coarsen(unite(this.#written), this.#max >> 1);
  }

  free(offset: number, length: number): void {
    append(this.#freed, offset, length);
    if (this.#freed.length <= this.#max) return;
    // Keep the longest half of the freed ranges, and count the rest as written.
    const shortest = this.#freed.sort((one, other) => other.length - one.length).splice(this.#max >> 1);
    this.#written = coarsen(unite(this.#written, shortest), this.#max >> 1);
  }

  effect(): Effect {
    return { written: unite(this.#written), freed: unite(this.#freed) };
  }
}

function append(ranges: MutableRanges, offset: number, length: number): void {
  const last = ranges.at(-1);
  if (last !== undefined && endOf(last) === offset) last.length += length;
  else ranges.push({ offset, length });
}

/** Closes the shortest gaps of a sorted list until it has at most `max` ranges, which must be 1 or more. */
export function coarsen(ranges: readonly ByteRange[], max: number): ByteRange[] {
  const excess = ranges.length - max;
  if (excess <= 0) return [...ranges];
  const gaps = Float64Array.from(
    ranges.slice(1),
    ({ offset }, at) => offset - endOf(ranges[at] ?? { offset, length: 0 }),
  );
  // Gaps shorter than this are closed. Of the gaps with exactly this length, only as many are closed as needed.
  const longestClosedGap = gaps.sort()[excess - 1] ?? 0;
  let equalGapsToClose = excess - gaps.indexOf(longestClosedGap);
  const joined: MutableRanges = [];
  for (const { offset, length } of ranges) {
    const last = joined.at(-1);
    const gap = last === undefined ? Number.POSITIVE_INFINITY : offset - endOf(last);
    if (gap === longestClosedGap) equalGapsToClose -= 1;
    if (last !== undefined && (gap < longestClosedGap || (gap === longestClosedGap && equalGapsToClose >= 0)))
      last.length += gap + length;
    else joined.push({ offset, length });
  }
  return joined;
}

/** The bytes that are in any of the lists. The lists need not be sorted. */
export function unite(...lists: (readonly ByteRange[])[]): ByteRange[] {
  const united: MutableRanges = [];
  for (const { offset, length } of lists.flat().sort((one, other) => one.offset - other.offset)) {
    const last = united.at(-1);
    if (last !== undefined && offset <= endOf(last)) last.length = Math.max(last.length, offset + length - last.offset);
    else if (length > 0) united.push({ offset, length });
  }
  return united;
}

/** The bytes that are in both lists. */
export function intersect(one: readonly ByteRange[], other: readonly ByteRange[]): ByteRange[] {
  const common: ByteRange[] = [];
  let i = 0;
  let j = 0;
  for (let a = one[0], b = other[0]; a !== undefined && b !== undefined; [a, b] = [one[i], other[j]]) {
    const offset = Math.max(a.offset, b.offset);
    const end = Math.min(endOf(a), endOf(b));
    if (offset < end) common.push({ offset, length: end - offset });
    if (endOf(a) === end) i += 1;
    else j += 1;
  }
  return common;
}

/** The bytes of the first list that are not in the second. */
export function subtract(one: readonly ByteRange[], other: readonly ByteRange[]): ByteRange[] {
  const gaps: ByteRange[] = [];
  let at = 0;
  for (const range of other) {
    gaps.push({ offset: at, length: range.offset - at });
    at = endOf(range);
  }
  return intersect(one, [...gaps, { offset: at, length: Number.MAX_SAFE_INTEGER - at }]);
}

function endOf({ offset, length }: ByteRange): number {
  return offset + length;
}
