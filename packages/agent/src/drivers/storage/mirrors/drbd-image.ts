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
import { MIB, mirrorsIn, tool } from './engine.ts';

/** The name of the backing file in the directory of its mirror. */
export const IMAGE = 'backing.img';
const BLOCK_BYTES = 512;
/** The superblock is in the last 4 KiB. Its magic number differs in the last byte between versions (`struct meta_data_on_disk`). */
const MAGIC = { fromEnd: 4096 - 60, start: 0x837402 } as const;

function notePath(image: string): string {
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
 * Returns the bytes of holes in a pool's images, which they may still allocate. A guest's trim reaches them through
 * DRBD and the loop device, and leaves holes.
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
  if (await endsInMetadata(image)) await writeFileAtomically(notePath(image), `${size}\n`, 0o644);
  try {
    await tool(exec, ['fallocate', '--length', `${mib}MiB`, image]);
  } catch (error) {
    await truncate(image, size);
    throw error;
  }
  await tool(exec, ['losetup', '--set-capacity', loop]);
}

/** Reverts an enlargement that DRBD has not used. The loop device must not be attached to DRBD. */
export async function undoEnlargement(exec: Exec, image: string, loop: string): Promise<void> {
  const formerBytes = Number(await readIfThere(notePath(image)));
  if (!Number.isSafeInteger(formerBytes) || formerBytes <= 0 || (await endsInMetadata(image))) return;
  // Damaged metadata must not cost the data of an enlargement that DRBD has used.
  if (!(await isZerosAfter(image, formerBytes))) return;
  await truncate(image, formerBytes);
  await tool(exec, ['losetup', '--set-capacity', loop]);
}
