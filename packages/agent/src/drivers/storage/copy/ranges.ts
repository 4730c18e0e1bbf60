/** Set operations on sorted lists of ranges that do not overlap. */
import type { ByteRange } from '../pools/pool-driver.ts';

type Ranges = readonly ByteRange[];

/** The byte after a range. */
export function endOf({ offset, length }: ByteRange): number {
  return offset + length;
}

/** The bytes from `offset` up to `end`, as a list. */
export function span(offset: number, end: number): Ranges {
  return end > offset ? [{ offset, length: end - offset }] : [];
}

/** Number of bytes in all ranges. */
export function bytesIn(ranges: Ranges): number {
  return ranges.reduce((sum, { length }) => sum + length, 0);
}

/** Index of the first range that ends after `offset`. */
export function firstAfter(ranges: Ranges, offset: number): number {
  let low = 0;
  let high = ranges.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    const range = ranges[middle];
    if (range !== undefined && endOf(range) <= offset) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** The bytes that are in both lists. It is fast when `few` is the shorter list. */
export function intersect(few: Ranges, many: Ranges): ByteRange[] {
  const found: ByteRange[] = [];
  for (const range of few) {
    for (let at = firstAfter(many, range.offset); ; at += 1) {
      const other = many[at];
      if (other === undefined || other.offset >= endOf(range)) break;
      found.push(...span(Math.max(range.offset, other.offset), Math.min(endOf(range), endOf(other))));
    }
  }
  return found;
}

/** The bytes of `ranges` that are not in `others`. */
export function without(ranges: Ranges, others: Ranges): ByteRange[] {
  const found: ByteRange[] = [];
  for (const range of ranges) {
    let at = range.offset;
    for (const other of intersect([range], others)) {
      found.push(...span(at, other.offset));
      at = endOf(other);
    }
    found.push(...span(at, endOf(range)));
  }
  return found;
}

/** The bytes that are in either list. Ranges that touch become one. */
export function union(one: Ranges, other: Ranges): ByteRange[] {
  const found: { offset: number; length: number }[] = [];
  for (const range of [...one, ...other].sort((a, b) => a.offset - b.offset)) {
    const last = found.at(-1);
    if (last === undefined || endOf(last) < range.offset) found.push({ offset: range.offset, length: range.length });
    else last.length = Math.max(endOf(last), endOf(range)) - last.offset;
  }
  return found;
}

/** Cuts ranges at every multiple of `bytes`. */
export function* cutAtMultiples(ranges: Ranges, bytes: number): Generator<ByteRange> {
  for (const range of ranges) {
    for (let offset = range.offset; offset < endOf(range);) {
      const end = Math.min(endOf(range), (Math.floor(offset / bytes) + 1) * bytes);
      yield { offset, length: end - offset };
      offset = end;
    }
  }
}
