/** Brings the copy of a large file up to date by writing only the blocks that differ. rsync would write all of it. */

import { constants } from 'node:fs';
import type { FileHandle } from '../../../base/disk.ts';
import { copyFile, open, unlink } from '../../../base/disk.ts';
import { unlessMissing } from '../../../base/files.ts';

const CHUNK_BYTES = 2 * 1_048_576;
const BLOCK_BYTES = 16_384;
/** Chunks that are compared at a time. */
const LANES = 2;

function* offsetsUpTo(bytes: number): Generator<number> {
  for (let offset = 0; offset < bytes; offset += CHUNK_BYTES) yield offset;
}

async function patchChunks(source: FileHandle, copy: FileHandle, offsets: Iterator<number>, signal: AbortSignal) {
  const wanted = Buffer.allocUnsafe(CHUNK_BYTES);
  const found = Buffer.allocUnsafe(CHUNK_BYTES);
  for (let next = offsets.next(); !next.done; next = offsets.next()) {
    signal.throwIfAborted();
    const offset = next.value;
    const { bytesRead } = await source.read(wanted, 0, CHUNK_BYTES, offset);
    found.fill(0, (await copy.read(found, 0, bytesRead, offset)).bytesRead, bytesRead);
    const differs = (at: number) => {
      const end = Math.min(bytesRead, at + BLOCK_BYTES);
      return at < end && wanted.compare(found, at, end, at, end) !== 0;
    };
    for (let at = 0; at < bytesRead; at += BLOCK_BYTES) {
      let from = at;
      while (differs(at)) at += BLOCK_BYTES;
      const end = Math.min(at, bytesRead);
      while (from < end) from += (await copy.write(wanted, from, end - from, offset + from)).bytesWritten;
    }
  }
}

/**
 * Makes the content of `to` that of `from`. With `clones`, they share their blocks afterwards. It does nothing if a guest
 * has replaced `from` by something else, which the copy of its attributes then notices.
 */
export async function patchFile(from: Buffer, to: Buffer, clones: boolean, signal: AbortSignal): Promise<void> {
  const flags = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK;
  await using source = await unlessMissing(open(from, flags), 'ELOOP', 'ENXIO', 'EACCES');
  const found = await source?.stat();
  if (source === undefined || found?.isFile() !== true) return await unlessMissing(unlink(to));
  if (clones) {
    // Where this fails, as for a new directory or between files that disagree on NOCOW, the copy is missing afterwards.
    const cloning = copyFile(`/proc/self/fd/${source.fd}`, to, constants.COPYFILE_FICLONE_FORCE);
    return await cloning.catch(() => unlessMissing(unlink(to)));
  }
  await using copy = await open(to, constants.O_RDWR | constants.O_NOFOLLOW);
  await copy.truncate(found.size);
  const offsets = offsetsUpTo(found.size);
  const results = await Promise.allSettled(
    Array.from({ length: LANES }, () => patchChunks(source, copy, offsets, signal)),
  );
  for (const result of results) if (result.status === 'rejected') throw result.reason;
}
