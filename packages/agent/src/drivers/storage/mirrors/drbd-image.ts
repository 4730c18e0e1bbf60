/**
 * Enlarges the backing file of a DRBD device. DRBD looks for its metadata at the end of that file, and moves it there
 * only when the device is resized. So a file that was enlarged, but not used before a reboot, must get its former size
 * back.
 */
import { dirname, join } from 'node:path';
import { writeFileAtomically } from '../../../base/atomic-file.ts';
import { open, stat, truncate } from '../../../base/disk.ts';
import type { Exec } from '../../../base/exec.ts';
import { readIfThere, unlessMissing } from '../../../base/files.ts';
import { MIB, mirrorsIn, runMirrorTool } from './engine.ts';

/** The name of the backing file in the directory of its mirror. */
export const IMAGE = 'backing.img';
const BLOCK_BYTES = 512;
/**
 * Where the magic number of DRBD's superblock is, in bytes from the end of the file, and its first three bytes. The
 * superblock is in the last 4 KiB. The fourth byte differs between versions (`struct meta_data_on_disk`).
 */
const MAGIC = { fromEnd: 4096 - 60, start: 0x837402 } as const;

function formerSizePath(image: string): string {
  return join(dirname(image), 'former-size');
}

async function endsInMetadata(image: string): Promise<boolean> {
  await using file = await open(image, 'r');
  const { size } = await file.stat();
  const { buffer } = await file.read(Buffer.alloc(3), 0, 3, size - MAGIC.fromEnd);
  return buffer.readUIntBE(0, 3) === MAGIC.start;
}

async function isZerosAfter(image: string, offset: number): Promise<boolean> {
  await using file = await open(image, 'r');
  const zeros = Buffer.alloc(4 * MIB);
  const buffer = Buffer.alloc(zeros.length);
  for (let at = offset; ; at += buffer.length) {
    const { bytesRead } = await file.read(buffer, 0, buffer.length, at);
    if (bytesRead === 0) return true;
    if (zeros.compare(buffer, 0, bytesRead, 0, bytesRead) !== 0) return false;
  }
}

/**
 * Returns the total size of the holes in a pool's images, which is space that they may still allocate. Holes appear
 * when a guest trims its disk.
 */
export async function holeBytes(pool: string): Promise<number> {
  let bytes = 0;
  for (const name of await mirrorsIn(pool)) {
    const { size = 0, blocks = 0 } = (await unlessMissing(stat(join(pool, name, IMAGE)))) ?? {};
    bytes += Math.max(0, size - blocks * BLOCK_BYTES);
  }
  return bytes;
}

/** Enlarges the file and its loop device. If the allocation fails, the file gets its former size back. */
export async function enlargeImage(exec: Exec, image: string, loop: string, mib: number): Promise<void> {
  const { size } = await stat(image);
  if (await endsInMetadata(image)) await writeFileAtomically(formerSizePath(image), `${size}\n`, 0o644);
  try {
    await runMirrorTool(exec, ['fallocate', '--length', `${mib}MiB`, image]);
  } catch (error) {
    await truncate(image, size);
    throw error;
  }
  await runMirrorTool(exec, ['losetup', '--set-capacity', loop]);
}

/** Reverts an enlargement that DRBD has not used. The loop device must not be attached to DRBD. */
export async function undoEnlargement(exec: Exec, image: string, loop: string): Promise<void> {
  const formerBytes = Number(await readIfThere(formerSizePath(image)));
  if (!Number.isSafeInteger(formerBytes) || formerBytes <= 0 || (await endsInMetadata(image))) return;
  // Data after the former end means that DRBD has used the new space, and that its metadata is damaged. Truncating
  // would destroy that data.
  if (!(await isZerosAfter(image, formerBytes))) return;
  await truncate(image, formerBytes);
  await runMirrorTool(exec, ['losetup', '--set-capacity', loop]);
}
