/**
 * Plans which ranges the target of a copy must zero, request and compare in one part of an image. The source describes
 * each part in a map: where it has data, and what has changed since the base (an older snapshot that both hosts have).
 */
import type { ByteRange } from '../pools/pool-driver.ts';
import { BLOCK_BYTES, type ImageMap, READ_BLOCKS, READ_BYTES } from './range-frames.ts';
import { bytesIn, cutAtMultiples, endOf, intersect, span, union, without } from './ranges.ts';

/** Number of unchanged blocks that are compared anyway, in each part. */
const SAMPLES = 16;

/** What the target knows about its image. */
export interface TargetState {
  /** The ranges that may hold data. */
  readonly data: readonly ByteRange[];
  /** Up to this offset, the image equals the source's, except in the source's changes. 0 when nothing is certain. */
  readonly trustedBytes: number;
  /** Up to here, an earlier attempt has written the changes. */
  readonly doneBytes: number;
}

/** The work in one part. */
export interface Plan {
  /** Holes of the source where the target may have data. */
  readonly zero: readonly ByteRange[];
  /** Ranges to ask for. */
  readonly read: readonly ByteRange[];
  /** The ranges that the target may have already. It sends their digests. */
  readonly compare: readonly ByteRange[];
  /** Some ranges that must be equal if both hosts have the same base. */
  readonly samples: readonly ByteRange[];
}

/** Plans the part that begins at `offset`. */
export function planOf(offset: number, map: ImageMap, { data, trustedBytes, doneBytes }: TargetState): Plan {
  const untrusted = span(Math.max(offset, trustedBytes), map.end);
  const mayDiffer = union(map.changes, untrusted);
  const read = intersect(mayDiffer, map.data);
  // Where the target may already have the right data: outside the trusted part, and where an earlier attempt has
  // written.
  const mayBeEqual = union(untrusted, span(offset, Math.min(doneBytes, map.end)));
  return {
    zero: intersect(without(mayDiffer, map.data), data),
    read,
    compare: intersect(intersect(mayBeEqual, read), data),
    samples: samplesOf(without(map.data, mayDiffer)),
  };
}

/** Picks sample blocks at even distances, from a random start. */
function samplesOf(ranges: readonly ByteRange[]): ByteRange[] {
  const step = Math.max(BLOCK_BYTES, Math.ceil(bytesIn(ranges) / SAMPLES));
  const samples: ByteRange[] = [];
  let skip = Math.floor((Math.random() * step) / BLOCK_BYTES) * BLOCK_BYTES;
  for (const { offset, length } of ranges) {
    for (; skip < length; skip += step)
      samples.push({ offset: offset + skip, length: Math.min(BLOCK_BYTES, length - skip) });
    skip -= length;
  }
  return samples;
}

/** Cuts ranges into blocks, and groups the blocks so that each group fits into one `read` request. */
export function* splitIntoReads(ranges: readonly ByteRange[]): Generator<ByteRange[]> {
  let blocks: ByteRange[] = [];
  let bytes: number = 0;
  for (const block of cutAtMultiples(ranges, BLOCK_BYTES)) {
    if (blocks.length === READ_BLOCKS || bytes + block.length > READ_BYTES) {
      yield blocks;
      blocks = [];
      bytes = 0;
    }
    blocks.push(block);
    bytes += block.length;
  }
  if (blocks.length > 0) yield blocks;
}

/** The byte after the last of some blocks. */
export function endOfAll(blocks: readonly ByteRange[]): number {
  return Math.max(0, ...blocks.map(endOf));
}
