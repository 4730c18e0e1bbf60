/**
 * Manages the loop device below DRBD, and makes its writes synchronous. DRBD assumes that a completed write is stored:
 * it sends no flush after a block of a resynchronisation, and ignores a flush that fails.
 * docs/internals/decisions/mirror-images.md has the details.
 */
import { release } from 'node:os';
import { dirname, join } from 'node:path';
import { syncDirectory, writeFileAtomically } from '../../../base/atomic-file.ts';
import { open, rm, statfs } from '../../../base/disk.ts';
import type { Exec } from '../../../base/exec.ts';
import { DriverFailure } from '../../../base/failure.ts';
import { exists, isFull } from '../../../base/files.ts';
import { KeyedQueue } from '../../../base/keyed-queue.ts';
import { fileSystemName } from '../pools/directory-pool.ts';
import { runMirrorTool } from './engine.ts';

/**
 * The file systems on which the loop device uses direct I/O. btrfs stores a wrong checksum if a guest changes a page
 * during its direct write.
 */
const DIRECT_IO_FILE_SYSTEMS = ['ext4', 'xfs'];
/**
 * Before this version of Linux, the direct writes of a loop device ignore the file's synchronous attribute (`chattr
 * +S`).
 */
const DIRECT_IO_MIN_LINUX = 6;

/** Two calls of `losetup --find` at the same time may choose the same device. */
const attachQueue = new KeyedQueue();

async function loopsOf(exec: Exec, image: string): Promise<string[]> {
  const argv = ['losetup', '--noheadings', '--output', 'NAME', '--associated', image] as const;
  return (await runMirrorTool(exec, argv)).split('\n').filter((line) => line !== '');
}

/** Returns the loop device of an image, and attaches one if it has none. */
export function attachLoop(exec: Exec, image: string): Promise<string> {
  return attachQueue.run('loop', async () => {
    const [known] = await loopsOf(exec, image);
    return known ?? (await runMirrorTool(exec, ['losetup', '--find', '--show', image])).trim();
  });
}

/** Deletes an image and its loop devices, if it exists. */
export async function dropImage(exec: Exec, image: string): Promise<void> {
  if (!(await exists(image))) return;
  for (const loop of await loopsOf(exec, image)) await runMirrorTool(exec, ['losetup', '--detach', loop]);
  await rm(image);
}

/** The path of the empty file that exists while writes to the image are synchronous. */
function markerPath(image: string): string {
  return join(dirname(image), 'write-through');
}

/** Whether all writes to the image have been synchronous since the last call of {@link writeThrough}. */
export function hasWrittenThrough(image: string): Promise<boolean> {
  return exists(markerPath(image));
}

/** Sets the attribute for synchronous writes. Returns false if the file system does not have it. */
async function setSynchronous(exec: Exec, image: string): Promise<boolean> {
  try {
    await runMirrorTool(exec, ['chattr', '+S', image]);
    return true;
  } catch (error) {
    if (error instanceof DriverFailure && /Operation not supported|Inappropriate ioctl/.test(error.message))
      return false;
    throw error;
  }
}

/**
 * Makes each write to the image complete only when it is on the disk. It is safe while DRBD uses the device. On ZFS it
 * has no effect, because ZFS lacks the attribute.
 */
export async function writeThrough(exec: Exec, image: string, loop: string): Promise<void> {
  const isDirect =
    Number.parseInt(release(), 10) >= DIRECT_IO_MIN_LINUX &&
    DIRECT_IO_FILE_SYSTEMS.includes(fileSystemName((await statfs(image)).type));
  if (isDirect) {
    await runMirrorTool(exec, ['losetup', '--direct-io=on', loop]).catch((error: unknown) => {
      // Direct I/O only makes it faster, so a refusal is ignored. A disk with sectors of 4 KiB refuses it.
      if (!(error instanceof DriverFailure)) throw error;
    });
  }
  const isSynchronous = await setSynchronous(exec, image);
  // Create or remove the file `write-through`, unless it is already right.
  if (isSynchronous === (await hasWrittenThrough(image))) return;
  if (isSynchronous) {
    await using file = await open(image, 'r');
    await file.sync();
    return await writeFileAtomically(markerPath(image), '', 0o644).catch((error: unknown) => {
      // A full pool must not keep its mirrors down. Without the file `write-through`, an image only gets a longer
      // resynchronisation.
      if (!isFull(error)) throw error;
    });
  }
  await rm(markerPath(image));
  await syncDirectory(dirname(image));
}
