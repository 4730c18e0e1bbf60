/** Sets of bytes, as sorted lists of ranges. */
import type { ByteRange } from '../pool-driver.ts';

/** Most ranges in one list. */
export const RANGES_MAX = 1_000_000;

/** Collects ranges in any order. */
export class RangeList {
  readonly #ranges: { offset: number; length: number }[] = [];
  #isWhole = true;

  add(offset: number, length: number): void {
    const last = this.#ranges.at(-1);
    if (last !== undefined && last.offset + last.length === offset) last.length += length;
    else if (this.#ranges.length < RANGES_MAX) this.#ranges.push({ offset, length });
    else this.#isWhole = false;
  }

  /** The sorted ranges. Undefined when there were too many. */
  ranges(): ByteRange[] | undefined {
    return this.#isWhole ? unite(this.#ranges) : undefined;
  }
}

/** The bytes that are in any of the lists. The lists need not be sorted. */
export function unite(...lists: (readonly ByteRange[])[]): ByteRange[] {
  const united: { offset: number; length: number }[] = [];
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
