/** Reads the data of a raw image, to digest or copy it. Holes cost no time. */
import { createHash, subtle } from 'node:crypto';
import type { ImageContent } from '@n3x/core/model/image/image';
import { ImageFile, pageAlignedBuffer } from '../copy/image-file.ts';
import { cutAtMultiples, endOf, intersect, span, union } from '../copy/ranges.ts';
import type { ByteRange } from '../pools/pool-driver.ts';
import type { PooledImage } from '../pools/snapshot-images.ts';

const MIB = 1_048_576;
/** Maximum number of blocks of one image that are hashed at the same time. */
const PARALLEL_HASHES = 3;

type Measured = Pick<ImageContent, 'digest' | 'usedMib'>;
/** Gets the offset up to which an image has been read. */
export type OnRead = (offset: number) => void;

/** Yields each MiB of the first `bytes` that is not all zeros. A block is valid until the next one is requested. */
async function* blocksOf(image: PooledImage, bytes: number, signal?: AbortSignal, onRead?: OnRead) {
  await using file = await ImageFile.open(image, 'r');
  const data = await image.driver.data(image.directory, signal);
  // Round to whole MiB: pools report data in different units, and the blocks must be the same in all of them.
  const roundedRanges = data.flatMap((one) =>
    span(Math.floor(one.offset / MIB) * MIB, Math.ceil(endOf(one) / MIB) * MIB),
  );
  const ranges = cutAtMultiples(intersect(span(0, bytes), union(roundedRanges, [])), MIB);
  const zeros = Buffer.alloc(MIB);
  let buffer = pageAlignedBuffer(MIB, 0);
  let other = pageAlignedBuffer(MIB, 0);
  const read = async () => {
    const next = ranges.next();
    if (next.done) return undefined;
    [buffer, other] = [other, buffer];
    const block = buffer.subarray(0, next.value.length);
    await file.read([next.value], block);
    return { range: next.value, block };
  };
  for (let found = await read(); found !== undefined;) {
    signal?.throwIfAborted();
    // Read ahead. A failure of that read only matters if the caller asks for the next block.
    const nextRead = read();
    nextRead.catch(() => undefined);
    if (!found.block.equals(zeros.subarray(0, found.block.length))) yield found;
    onRead?.(endOf(found.range));
    found = await nextRead;
  }
}

/**
 * Computes the digest of an image from its data, in order. The blocks are hashed in other threads, because that costs
 * as much as their transfer.
 */
export class ImageDigest {
  readonly #bytes: number;
  readonly #hash = createHash('sha256');
  readonly #block = Buffer.alloc(MIB);
  readonly #zeros = Buffer.alloc(MIB);
  readonly #hashing: { readonly offset: number; readonly sum: Promise<ArrayBuffer> }[] = [];
  /** The offset of the current block in the image. */
  #blockOffset = 0;
  #usedMib = 0;

  /** `bytes` is the size of the image. Data in the padding behind it changes the digest too. */
  constructor(bytes: number) {
    this.#bytes = bytes;
  }

  /** Takes the data of ranges, in order. Gaps count as zeros. */
  async add(ranges: readonly ByteRange[], data: Uint8Array): Promise<void> {
    let at = 0;
    for (const { offset, length } of cutAtMultiples(union(ranges, []), MIB)) {
      const start = offset - (offset % MIB);
      const part = data.subarray(at, at + length);
      at += length;
      if (start !== this.#blockOffset) this.#endBlock();
      this.#blockOffset = start;
      this.#block.set(part, offset - start);
      await this.#collectHashes(PARALLEL_HASHES - 1);
    }
  }

  async end(): Promise<Measured> {
    this.#endBlock();
    await this.#collectHashes(0);
    return { digest: this.#hash.update(`${this.#bytes}\n`).digest('hex'), usedMib: this.#usedMib };
  }

  #endBlock(): void {
    if (this.#zeros.equals(this.#block)) return;
    // `digest` has copied the block when it returns.
    this.#hashing.push({ offset: this.#blockOffset, sum: subtle.digest('SHA-256', this.#block) });
    this.#block.fill(0);
  }

  /** Adds the oldest block hashes to the digest, until only this many are pending. */
  async #collectHashes(left: number): Promise<void> {
    for (const { offset, sum } of this.#hashing.splice(0, Math.max(0, this.#hashing.length - left))) {
      this.#hash.update(`${offset}\n`).update(new Uint8Array(await sum));
      this.#usedMib += 1;
    }
  }
}

/** Returns the digest of an image of `bytes`, and the MiB of data in it. Both are the same in every pool. */
export async function measureImage(
  image: PooledImage,
  bytes: number,
  signal: AbortSignal,
  onRead?: OnRead,
): Promise<Measured> {
  const digest = new ImageDigest(bytes);
  for await (const { range, block } of blocksOf(image, bytes, signal, onRead)) await digest.add([range], block);
  return await digest.end();
}

/** Copies the first `bytes` into an image that reads as zeros. Durable when it resolves. */
export async function copyData(
  from: PooledImage,
  to: PooledImage,
  bytes: number,
  signal?: AbortSignal,
  onRead?: OnRead,
): Promise<void> {
  await using file = await ImageFile.open(to, 'r+');
  for await (const { range, block } of blocksOf(from, bytes, signal, onRead)) await file.write([range], block);
  await file.sync();
}
