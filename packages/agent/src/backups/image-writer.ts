/**
 * Writes the pieces (chunks of volume data) of a saved VM into its volumes. A `position` is a volume's place in the
 * list of paths.
 */
import { type FileHandle, open } from '../base/disk.ts';
import type { Sink } from './archive.ts';
import { nonZeroRanges } from './pieces.ts';

/**
 * A sync begins after this many bytes, while the writes continue. At most twice as much is ever unsynced, which keeps
 * other syncs short.
 */
const SYNC_BYTES = 64 * 1_048_576;

/**
 * Reports that the image at `position` is durable up to `offset`, or entirely. `bytes` is the size of all pieces up to
 * that point.
 */
export interface Synced {
  readonly position: number;
  readonly offset: number | 'all';
  readonly bytes: number;
}

/**
 * Runs `read` with a function that writes pieces into empty images. Zeros stay holes, and the pieces of a volume
 * without a path are dropped. The images are durable when this resolves.
 */
export async function writeIntoImages(
  paths: readonly (string | undefined)[],
  read: (piece: Sink['piece']) => Promise<void>,
  onSynced?: (synced: Synced) => Promise<void>,
): Promise<void> {
  const files: (FileHandle | undefined)[] = [];
  let syncing = Promise.resolve();
  let bytes = 0;
  let unsynced = 0;
  let currentPosition = 0;
  const beginSync = async (offset: Synced['offset']): Promise<void> => {
    const synced = { position: currentPosition, offset, bytes };
    await syncing;
    unsynced = 0;
    syncing = Promise.resolve(files[currentPosition]?.datasync()).then(() => onSynced?.(synced));
    // Avoid an unhandled rejection. The next sync, or the end, reports the failure.
    void Promise.allSettled([syncing]);
  };
  try {
    for (const path of paths) files.push(path === undefined ? undefined : await open(path, 'r+'));
    await read(async (position, start, data) => {
      for (; currentPosition < position; currentPosition++) await beginSync('all');
      bytes += data.length;
      const file = files[position];
      if (file === undefined) return;
      for (const { offset, length } of nonZeroRanges(data, 1)) {
        for (let done = 0; done < length;) {
          done += (await file.write(data, offset + done, length - done, start + offset + done)).bytesWritten;
        }
        unsynced += length;
      }
      if (unsynced >= SYNC_BYTES) await beginSync(start + data.length);
    });
    await syncing;
    for (const file of files) await file?.sync();
  } finally {
    await Promise.allSettled([syncing]);
    for (const file of files) await file?.close();
  }
}
