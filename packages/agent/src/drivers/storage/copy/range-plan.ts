/** Plans which ranges the target of a copy must zero, request and compare in one part of an image. */
import type { ByteRange } from '../pools/pool-driver.ts';
import { BLOCK_BYTES, type ImageMap, READ_BLOCKS, READ_BYTES } from './range-frames.ts';
import { bytesIn, common, cut, endOf, span, union, without } from './ranges.ts';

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
  const unsure = span(Math.max(offset, trustedBytes), map.end);
  const scope = union(map.changes, unsure);
  const read = common(scope, map.data);
  const likely = union(unsure, span(offset, Math.min(doneBytes, map.end)));
  return {
    zero: common(without(scope, map.data), data),
    read,
    compare: common(common(likely, read), data),
    samples: samplesOf(without(map.data, scope)),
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
export function* questionsOf(ranges: readonly ByteRange[]): Generator<ByteRange[]> {
  let blocks: ByteRange[] = [];
  let bytes: number = 0;
  for (const block of cut(ranges, BLOCK_BYTES)) {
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
