import * as fc from 'fast-check';
import t from 'tap';
import type { ByteRange } from '../pools/pool-driver.ts';
import { checkRanges } from './range-frames.ts';
import { bytesIn, cutAtMultiples, intersect, union, without } from './ranges.ts';

/** Sorted lists, also with ranges that touch. */
const lists = fc.array(fc.tuple(fc.nat(4), fc.integer({ min: 1, max: 6 })), { maxLength: 8 }).map((steps) => {
  let end = 0;
  return steps.map(([gap, length]) => {
    end += gap + length;
    return { offset: end - length, length };
  });
});

function bytesOf(ranges: readonly ByteRange[]): number[] {
  checkRanges(ranges, 0, 100);
  return ranges.flatMap(({ offset, length }) => Array.from({ length }, (_, at) => offset + at));
}

t.test('operations on ranges agree with those on sets of bytes', async (t) => {
  const search = fc.assert(
    fc.property(lists, lists, (one, other) => {
      const a = new Set(bytesOf(one));
      const b = new Set(bytesOf(other));
      const is = (ranges: ByteRange[], set: Set<number>) =>
        `${bytesOf(ranges)}` === `${[...set].sort((x, y) => x - y)}`;
      const pieces = [...cutAtMultiples(one, 4)];
      return (
        is(intersect(one, other), new Set([...a].filter((byte) => b.has(byte)))) &&
        is(without(one, other), new Set([...a].filter((byte) => !b.has(byte)))) &&
        is(union(one, other), new Set([...a, ...b])) &&
        is(pieces, a) &&
        pieces.every(({ offset, length }) => (offset % 4) + length <= 4) &&
        bytesIn(one) === a.size
      );
    }),
    { numRuns: 500 },
  );
  await t.resolves(search);
});
