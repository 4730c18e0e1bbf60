/**
 * The target's side of a copy by chunks, from an older n3xd. It compares every chunk with the source's, even chunks left
 * by an interrupted attempt. So a successful copy is identical, byte by byte.
 */
import { setImmediate } from 'node:timers/promises';
import type { HostVolume } from '@n3x/core/model/volume/volume';
import { DriverFailure } from '../../../base/failure.ts';
import { usableFreeBytes } from '../pools/pool-driver.ts';
import {
  CHUNK_BYTES,
  type CopyFrame,
  chunkLength,
  chunksOf,
  decodeCopyFrame,
  digestOf,
  encodeCopyFrame,
  HOLES_PER_YIELD,
  overallHash,
  zeroDigest,
} from './copy-frames.ts';
import { type CopyLink, requirePoolSpace } from './copy-link.ts';
import type { CopyImage } from './copy-store.ts';

/** Everything that receiving needs. */
export interface ChunkReceiving {
  readonly link: CopyLink;
  readonly image: CopyImage;
  readonly volume: HostVolume;
  /** The log index at which the volume's move to this host began. */
  readonly move: number;
  /** Called each time that more of the copy is durable. */
  readonly onDurable: () => void;
}

/** True once the copy is complete. False when the existing part differs from the source. */
export async function receiveChunks(receiving: ChunkReceiving): Promise<boolean> {
  const { link, image, volume, move, onDurable } = receiving;
  const next = async (): Promise<CopyFrame> => decodeCopyFrame(await link.next());
  await image.resume();
  // `have` is the number of chunks that earlier attempts have stored.
  const { have } = image;
  await link.send(encodeCopyFrame({ kind: 'request', request: { uid: volume.uid, move, have } }));
  const first = await next();
  if (first.kind !== 'header') throw link.broken(`it begins with "${first.kind}"`);
  const { header } = first;
  if (!image.canContinueFrom(header)) return false;
  // The number of holes in the rest is unknown, so assume the worst.
  const needed = Math.min(header.usedBytes, header.imageBytes - have * CHUNK_BYTES);
  requirePoolSpace(link.what, volume.pool, await usableFreeBytes(image.driver), needed);
  await image.begin(header);
  onDurable();
  const overall = overallHash();
  let chunk = 0;
  try {
    for (; chunk < chunksOf(header.imageBytes); chunk += 1) {
      const digest = await receiveChunk(
        receiving,
        await next(),
        chunk,
        chunkLength(header.imageBytes, chunk),
        chunk < have,
      );
      if (digest === undefined) return false;
      overall.update(digest);
      if (chunk >= have && image.isDue(chunk + 1)) await image.sync(chunk + 1).then(onDurable);
    }
  } catch (error) {
    // The stream failed, not the disk. Keep everything received so far.
    if (error instanceof DriverFailure && chunk > image.have) await image.sync(chunk).then(onDurable);
    throw error;
  }
  const last = await next();
  if (last.kind !== 'end') throw link.broken(`"${last.kind}" after the last chunk`);
  if (!overall.digest().equals(last.digest)) return false;
  await link.close();
  return true;
}

/** Processes the frame of a chunk and returns its digest. Undefined when the existing chunk differs from the source's. */
async function receiveChunk(
  { link, image }: ChunkReceiving,
  frame: CopyFrame,
  chunk: number,
  length: number,
  isAlreadyStored: boolean,
): Promise<Uint8Array | undefined> {
  if (frame.kind === 'same' && isAlreadyStored) {
    const digest = digestOf(await image.read(chunk));
    return digest.equals(frame.digest) ? digest : undefined;
  }
  if (frame.kind === 'zero' && !isAlreadyStored) {
    if (chunk % HOLES_PER_YIELD === 0) await setImmediate();
    return zeroDigest(length);
  }
  if (frame.kind !== 'data' || isAlreadyStored) throw link.broken(`unexpected "${frame.kind}" for chunk ${chunk}`);
  if (frame.chunk.length !== length) throw link.broken(`chunk ${chunk} has ${frame.chunk.length} bytes`);
  const digest = digestOf(frame.chunk);
  if (!digest.equals(frame.digest)) throw link.broken(`chunk ${chunk} does not match its digest`);
  await image.write(chunk, frame.chunk);
  return digest;
}
