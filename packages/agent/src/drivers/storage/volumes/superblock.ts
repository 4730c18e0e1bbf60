/**
 * Reads the size of a file system from its first blocks. A guest may have written any numbers there, so they only
 * decide whether to try a growth. The on-disk formats of ext4, XFS and btrfs document the offsets.
 */
import type { FileHandle } from '../../../base/disk.ts';

const MIB = 2 ** 20;
const EXT_OFFSET = 1024;
const BTRFS_OFFSET = 65_536;
const EXT_FEATURES = { resizeInode: 0x10, sparseSuper2: 0x200, metaGroups: 0x10, wide: 0x80, bigalloc: 0x200 };

/** What a superblock says. */
export interface Superblock {
  readonly type: 'ext' | 'xfs' | 'btrfs';
  readonly bytes: number;
  /** How much of its disk it may leave unused after a growth. */
  readonly slackBytes: number;
  /** The size up to which resize2fs only adds tables, and moves no data. 0 for other types. */
  readonly inPlaceBytes: number;
}

function extOf(block: Buffer): Superblock {
  const blockBytes = 2 ** (10 + block.readUInt32LE(0x18));
  const groupBytes = block.readUInt32LE(0x20) * blockBytes;
  const compatible = block.readUInt32LE(0x5c);
  const incompatible = block.readUInt32LE(0x60);
  const isWide = (incompatible & EXT_FEATURES.wide) !== 0;
  const bytes = (block.readUInt32LE(0x4) + (isWide ? block.readUInt32LE(0x150) * 2 ** 32 : 0)) * blockBytes;
  // Each block of descriptors describes this many bytes. mkfs reserves such blocks for a thousandfold growth.
  const describedBytes = (blockBytes / (isWide ? block.readUInt16LE(0xfe) : 32)) * groupBytes;
  const reservedBlocks = compatible & EXT_FEATURES.resizeInode ? block.readUInt16LE(0xce) : 0;
  const limit =
    incompatible & EXT_FEATURES.metaGroups
      ? Infinity
      : (Math.ceil(bytes / describedBytes) + reservedBlocks) * describedBytes;
  const isUnusual = compatible & EXT_FEATURES.sparseSuper2 || block.readUInt32LE(0x64) & EXT_FEATURES.bigalloc;
  // It leaves out a last group of blocks that is too small for its own tables.
  return { type: 'ext', bytes, slackBytes: Math.min(16 * MIB, groupBytes / 8), inPlaceBytes: isUnusual ? 0 : limit };
}

/** Undefined for any other content. */
export async function readSuperblock(file: FileHandle): Promise<Superblock | undefined> {
  const { buffer } = await file.read(Buffer.alloc(BTRFS_OFFSET + 4096), 0, BTRFS_OFFSET + 4096, 0);
  const other = { slackBytes: 16 * MIB, inPlaceBytes: 0 };
  if (buffer.toString('latin1', 0, 4) === 'XFSB')
    return { type: 'xfs', bytes: buffer.readUInt32BE(4) * Number(buffer.readBigUInt64BE(8)), ...other };
  if (buffer.readUInt16LE(EXT_OFFSET + 0x38) === 0xef53) return extOf(buffer.subarray(EXT_OFFSET));
  const btrfs = buffer.subarray(BTRFS_OFFSET);
  if (btrfs.toString('latin1', 0x40, 0x48) !== '_BHRfS_M') return undefined;
  return { type: 'btrfs', bytes: Number(btrfs.readBigUInt64LE(0xd1)), ...other };
}
