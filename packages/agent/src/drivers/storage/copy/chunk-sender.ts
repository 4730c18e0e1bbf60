/** The source's side of a copy by chunks, to an older n3xd. */
import { setImmediate } from 'node:timers/promises';
import {
  CHUNK_BYTES,
  ChunkBuffer,
  type CopyHeader,
  chunkLength,
  chunksOf,
  digestOf,
  encodeCopyFrame,
  HOLES_PER_YIELD,
  isZero,
  overallHash,
  zeroDigest,
} from './copy-frames.ts';
import { ImageFile } from './image-file.ts';
import type { Sending } from './range-sender.ts';
import { intersect } from './ranges.ts';

/** Sends every chunk of an image. The target already has the first `have` chunks, so only their digests are sent. */
export async function sendChunks(sending: Sending, header: CopyHeader, have: number): Promise<void> {
  const { channel, image, pace } = sending;
  await using file = await ImageFile.open(image, 'r');
  await channel.send(encodeCopyFrame({ kind: 'header', header }));
  const data = await image.driver.data(image.directory, channel.over);
  const overall = overallHash();
  const fullSizeBuffer = new ChunkBuffer(CHUNK_BYTES);
  for (let chunk = 0; chunk < chunksOf(header.imageBytes); chunk += 1) {
    await sending.check(false);
    const length = chunkLength(header.imageBytes, chunk);
    const ranges = [{ offset: chunk * CHUNK_BYTES, length }];
    const buffer = length === CHUNK_BYTES ? fullSizeBuffer : new ChunkBuffer(length);
    const isHole = intersect(ranges, data).length === 0;
    if (!isHole) await file.read(ranges, buffer.chunk);
    const zero = isHole || isZero(buffer.chunk);
    const digest = zero ? zeroDigest(length) : digestOf(buffer.chunk);
    overall.update(digest);
    if (chunk < have) await channel.send(encodeCopyFrame({ kind: 'same', digest }));
    else if (zero) await channel.send(encodeCopyFrame({ kind: 'zero' }));
    else {
      await pace.take(length, channel.over);
      await channel.send(buffer.frame(digest));
    }
    if (isHole && chunk % HOLES_PER_YIELD === 0) await setImmediate();
  }
  await sending.check(true);
  await channel.send(encodeCopyFrame({ kind: 'end', digest: overall.digest() }));
}
