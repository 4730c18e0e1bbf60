/**
 * Hashes a store disk, the image with a guest's Nix store, so that a live migration can compare it on both hosts. Two
 * builds have the same path, but not always the same blocks. A running guest remembers where its files are, and would
 * read wrong data from the other build.
 */

import { createHash } from 'node:crypto';
import { openInStore } from '../../../base/guarded-files.ts';

const CHUNK_BYTES = 1_048_576;
/** The superblock of EROFS: its offset, its first bytes, and the ranges of its checksum and its random UUID. */
const EROFS = {
  at: 1024,
  magic: 0xe0f5e1e2,
  random: [
    [4, 8],
    [48, 64],
  ],
} as const;

/** The hash of a store disk, without the parts that differ after every build. Empty if there is no disk. */
export async function storeDiskHash(path: string | undefined, signal: AbortSignal): Promise<string> {
  if (path === undefined) return '';
  await using disk = await openInStore(path);
  const hash = createHash('sha256');
  const buffer = Buffer.alloc(CHUNK_BYTES);
  for (let isFirst = true; ; isFirst = false) {
    signal.throwIfAborted();
    const { bytesRead } = await disk.file.read(buffer);
    if (bytesRead === 0) return hash.digest('hex');
    if (isFirst && buffer.readUInt32LE(EROFS.at) === EROFS.magic) {
      for (const [from, to] of EROFS.random) buffer.fill(0, EROFS.at + from, EROFS.at + to);
    }
    hash.update(buffer.subarray(0, bytesRead));
  }
}
