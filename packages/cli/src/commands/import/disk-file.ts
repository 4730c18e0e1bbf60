/** Looks at a disk on this machine, so that a wrong one is refused before hours of upload. The host checks it again. */
import { constants, type FileHandle, open } from 'node:fs/promises';

const SECTOR = 512;

/** A file or a block device. */
export interface DiskFile {
  readonly path: string;
  /** Its first bytes. */
  readonly head: Buffer;
  readonly bytes: number;
  readonly isDevice: boolean;
  /** When a file was last written, in ms. The time of a device says nothing about its data. */
  readonly modifiedMs?: number;
}

/** A device has no size in its status, and Node cannot seek. So this searches for the first sector that it lacks. */
async function deviceBytes(file: FileHandle): Promise<number> {
  let sectors = 0;
  for (let step = 2 ** 40; step >= 1; step /= 2) {
    const { bytesRead } = await file.read(Buffer.alloc(SECTOR), 0, SECTOR, (sectors + step - 1) * SECTOR);
    if (bytesRead > 0) sectors += step;
  }
  return sectors * SECTOR;
}

/** Rejects for all but files and block devices: nothing shows that a pipe has carried the whole disk. */
export async function lookAt(path: string, headBytes = 2 * SECTOR): Promise<DiskFile> {
  await using file = await open(path, constants.O_RDONLY | constants.O_NONBLOCK);
  const found = await file.stat();
  const isDevice = found.isBlockDevice();
  if (!isDevice && !found.isFile()) throw new Error('it is neither a file nor a block device');
  const { buffer, bytesRead } = await file.read(Buffer.alloc(headBytes), 0, headBytes, 0);
  return {
    path,
    head: buffer.subarray(0, bytesRead),
    bytes: isDevice ? await deviceBytes(file) : found.size,
    isDevice,
    ...(!isDevice && { modifiedMs: found.mtimeMs }),
  };
}

/** The size of the disk in a qcow2, and why the file is not enough (QEMU's docs/interop/qcow2). Undefined for others. */
export function qcow2Of({ head }: DiskFile): { bytes: number; obstacle: string | undefined } | undefined {
  if (head.length < SECTOR || head.toString('latin1', 0, 4) !== 'QFI\xfb') return undefined;
  const obstacles = [
    head.readBigUInt64BE(8) !== 0n && 'has a backing file',
    head.readUInt32BE(4) > 2 && (head.readUInt8(79) & 4) !== 0 && 'has a separate data file',
    head.readUInt32BE(32) !== 0 && 'is encrypted',
  ];
  return { bytes: Number(head.readBigUInt64BE(24)), obstacle: obstacles.find((one) => one !== false) };
}

/** Whether a raw disk ends before its partition table says, as after a copy that broke off. */
export function isCutShort({ head, bytes }: DiskFile): boolean {
  if (head.length < 2 * SECTOR || bytes % SECTOR !== 0) return true;
  if (head.toString('latin1', SECTOR, SECTOR + 8) === 'EFI PART')
    return head.readBigUInt64LE(SECTOR + 32) >= bytes / SECTOR;
  const slots = [446, 462, 478, 494];
  // The boot sector of a file system has code in place of the table.
  if (head.readUInt16BE(510) !== 0x55aa || slots.some((at) => head.readUInt8(at) % 0x80 !== 0)) return false;
  const used = slots.filter((at) => head[at + 4] !== 0 && head[at + 4] !== 0xee);
  return used.some((at) => head.readUInt32LE(at + 8) + head.readUInt32LE(at + 12) > bytes / SECTOR);
}
