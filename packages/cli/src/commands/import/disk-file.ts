/** Inspects a local disk file, so that an unusable disk is refused before hours of upload. The host checks it again. */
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

/**
 * Finds the size of a block device by a binary search for its last sector. `stat` reports no size for a device, and
 * Node cannot seek.
 */
async function deviceBytes(file: FileHandle): Promise<number> {
  let sectors = 0;
  for (let step = 2 ** 40; step >= 1; step /= 2) {
    const { bytesRead } = await file.read(Buffer.alloc(SECTOR), 0, SECTOR, (sectors + step - 1) * SECTOR);
    if (bytesRead > 0) sectors += step;
  }
  return sectors * SECTOR;
}

/**
 * Reads the size and the first bytes of a disk. Rejects anything but a file or a block device, because nothing proves
 * that a pipe has carried the whole disk.
 */
export async function inspectDisk(path: string, headBytes = 2 * SECTOR): Promise<DiskFile> {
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

/**
 * Parses a qcow2 header (QEMU's docs/interop/qcow2). Returns the virtual size of the disk and, as `obstacle`, any
 * reason why the file cannot be used on its own. Returns undefined for other formats.
 */
export function qcow2Of({ head }: DiskFile): { bytes: number; obstacle: string | undefined } | undefined {
  if (head.length < SECTOR || head.toString('latin1', 0, 4) !== 'QFI\xfb') return undefined;
  const obstacles = [
    // The header fields, by offset: 4 version, 8 backing file, 24 virtual size, 32 encryption, 79 incompatible
    // features.
    head.readBigUInt64BE(8) !== 0n && 'has a backing file',
    head.readUInt32BE(4) > 2 && (head.readUInt8(79) & 4) !== 0 && 'has a separate data file',
    head.readUInt32BE(32) !== 0 && 'is encrypted',
  ];
  return { bytes: Number(head.readBigUInt64BE(24)), obstacle: obstacles.find((one) => one !== false) };
}

/**
 * Whether a raw disk is truncated, as after an interrupted copy: it is shorter than its partition table says, or than
 * two sectors, or it ends within a sector.
 */
export function isTruncated({ head, bytes }: DiskFile): boolean {
  if (head.length < 2 * SECTOR || bytes % SECTOR !== 0) return true;
  // A GPT header gives the sector of its backup copy, which is the last sector of the disk.
  if (head.toString('latin1', SECTOR, SECTOR + 8) === 'EFI PART')
    return head.readBigUInt64LE(SECTOR + 32) >= bytes / SECTOR;
  // The four partition entries of an MBR. Each has its status at byte 0, type at 4, first sector at 8 and length at 12.
  const entryOffsets = [446, 462, 478, 494];
  // An MBR ends with 0x55aa, and each status is 0 or 0x80. The boot sector of a file system has code in place of the
  // table.
  if (head.readUInt16BE(510) !== 0x55aa || entryOffsets.some((at) => head.readUInt8(at) % 0x80 !== 0)) return false;
  // Type 0 is an empty entry, and 0xee is the protective entry of a GPT.
  const used = entryOffsets.filter((at) => head[at + 4] !== 0 && head[at + 4] !== 0xee);
  return used.some((at) => head.readUInt32LE(at + 8) + head.readUInt32LE(at + 12) > bytes / SECTOR);
}
