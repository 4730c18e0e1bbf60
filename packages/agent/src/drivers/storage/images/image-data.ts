/** Reads the data of a raw image, to digest or copy it. Holes cost no time. */
import { createHash } from 'node:crypto';
import type { ImageContent } from '@n3x/core/model/image';
import { ImageFile, pagedBuffer } from '../copy/image-file.ts';
import { common, cut, endOf, span, union } from '../copy/ranges.ts';
import type { PooledImage } from '../pools/snapshot-images.ts';

const MIB = 1_048_576;

/** Each MiB of the first `bytes` that is not all zeros. It is valid until the next one is asked for. */
async function* blocksOf(image: PooledImage, bytes: number, signal?: AbortSignal) {
  await using file = await ImageFile.open(image, 'r');
  const data = await image.driver.data(image.directory);
  // Pools differ in what they call data, and the blocks must not.
  const whole = data.flatMap((one) => span(Math.floor(one.offset / MIB) * MIB, Math.ceil(endOf(one) / MIB) * MIB));
  const ranges = cut(common(span(0, bytes), union(whole, [])), MIB);
  const zeros = Buffer.alloc(MIB);
  let [buffer, other] = [pagedBuffer(MIB, 0), pagedBuffer(MIB, 0)];
  const read = async () => {
    const next = ranges.next();
    if (next.done) return undefined;
    [buffer, other] = [other, buffer];
    const block = buffer.subarray(0, next.value.length);
    await file.read([next.value], block);
    return { range: next.value, block };
  };
  for (let found = await read(); found !== undefined; ) {
    signal?.throwIfAborted();
    // The disk reads on meanwhile. Its failure counts only if the caller goes on too.
    const coming = read();
    coming.catch(() => undefined);
    if (!found.block.equals(zeros.subarray(0, found.block.length))) yield found;
    found = await coming;
  }
}

/** The digest of an image of `bytes`, and the data in it. Both are the same in every pool. */
export async function measure(
  image: PooledImage,
  bytes: number,
  signal: AbortSignal,
): Promise<Pick<ImageContent, 'digest' | 'usedMib'>> {
  const hash = createHash('sha256').update(`${bytes}\n`);
  let usedMib = 0;
  for await (const { range, block } of blocksOf(image, bytes, signal)) {
    hash.update(`${range.offset}\n`).update(block);
    usedMib += 1;
  }
  return { digest: hash.digest('hex'), usedMib };
}

/** Copies the first `bytes` into an image that reads as zeros. Durable when it resolves. */
export async function copyData(from: PooledImage, to: PooledImage, bytes: number, signal?: AbortSignal): Promise<void> {
  await using file = await ImageFile.open(to, 'r+');
  for await (const { range, block } of blocksOf(from, bytes, signal)) await file.write([range], block);
  await file.sync();
}
