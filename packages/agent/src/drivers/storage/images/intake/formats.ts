/**
 * Detects the format of a file by its content, and refuses images whose header shows a problem. So qemu-img never has
 * to guess a format.
 */
import { type Content, hasMagic, SECTOR } from './file-bytes.ts';
import { damaged, namesOtherFile, refused, tooLarge } from './refusals.ts';

/** Compressions of a whole file. */
export const PACKINGS = ['xz', 'gz', 'zst', 'bz2'] as const;
/** One of {@link PACKINGS}. */
export type Packing = (typeof PACKINGS)[number];
/** Formats that qemu-img reads. */
export type DiskFormat = 'qcow2' | 'vmdk' | 'vhd' | 'vhdx' | 'vdi';
/**
 * What a file can be. An `ova` is a tar archive with a disk in it. A `fixed-vhd` is a raw disk with one more sector,
 * its footer.
 */
export type FileFormat = Packing | DiskFormat | 'ova' | 'fixed-vhd' | 'iso' | 'raw';

/** Offset of the first volume descriptor of an ISO (ECMA-119). */
export const ISO_START = 32_768;
const HEAD_BYTES = 4096;
/** The signature of a VHD's footer, which a dynamic VHD repeats as its header. */
const VHD_MAGIC = 'conectix';
/** Values of a VHD's disk type, at offset 60 of the footer. */
const VHD_FIXED = 2;
const VHD_DIFFERENCING = 4;
/** Each format with its signature, and the signature's offset if that is not 0. */
const MAGICS: readonly (readonly [FileFormat, string, number?])[] = [
  ['xz', '\xfd7zXZ\0'],
  ['gz', '\x1f\x8b\x08'],
  ['zst', '\x28\xb5\x2f\xfd'],
  // pzstd begins with a skippable frame.
  ['zst', '\x50\x2a\x4d\x18'],
  ['bz2', 'BZh'],
  ['qcow2', 'QFI\xfb'],
  ['vmdk', 'KDMV'],
  ['vhdx', 'vhdxfile'],
  ['vhd', VHD_MAGIC],
  ['vdi', '\x7f\x10\xda\xbe', 64],
  ['ova', 'ustar', 257],
];
/** Signatures of formats that n3x does not read, and that would otherwise pass for raw disks. */
const UNSUPPORTED_MAGICS: Readonly<Record<string, string>> = {
  'PK\x03\x04': 'zip',
  '7z\xbc\xaf': '7z',
  'Rar!': 'RAR',
  '\x04\x22\x4d\x18': 'lz4',
  '\x89LZO': 'lzo',
  'QED\0': 'QED',
  'QFI\xfb\0\0\0\x01': 'qcow 1',
  'VMA\0': 'VMA',
  COWD: 'VMFS sparse',
  '\xbe\xba\xfe\xca\0\0\0\0': 'SEsparse',
  WithoutFreeSpace: 'Parallels',
  WithouFreSpacExt: 'Parallels',
};

function encryptedFailure(): Error {
  return refused('the image is encrypted: decrypt it with qemu-img convert, and add the result');
}

/** Detects the format of a file. Throws if it is certainly not an image that n3x can read. */
export async function formatOf({ read, size }: Content): Promise<FileFormat> {
  const head = await read(0, Math.min(size, HEAD_BYTES));
  const [, unsupported] = Object.entries(UNSUPPORTED_MAGICS).find(([magic]) => hasMagic(head, magic)) ?? [];
  if (unsupported !== undefined) {
    throw refused(
      `the file has the format ${unsupported}, which n3x does not read: add its disk as raw, qcow2 or VMDK`,
    );
  }
  if (hasMagic(head, 'LUKS\xba\xbe')) throw encryptedFailure();
  const [format] = MAGICS.find(([, magic, offset]) => hasMagic(head, magic, offset)) ?? [];
  if (format !== undefined) return format;
  const footer = await read(size - SECTOR, SECTOR);
  if (hasMagic(footer, VHD_MAGIC) && footer.readUInt32BE(60) === VHD_FIXED) return 'fixed-vhd';
  // These signatures mark ISO 9660 and UDF.
  const volume = await read(ISO_START, 6);
  if (hasMagic(volume, 'CD001', 1) || hasMagic(volume, 'BEA01', 1)) return 'iso';

  const text = head.toString('latin1');
  if (/^createType\s*=/m.test(text)) throw namesOtherFile('it is only the descriptor of a VMDK');
  // Text has no bytes below the tab, so such a byte means a raw disk.
  if (size === 0 || head.some((byte) => byte < 9)) return 'raw';
  const what = /<(?:!doctype\shtml|html|body)/i.test(text) ? 'a web page' : 'text';
  throw refused(`the file is ${what}, not an image: use the URL or path of the image itself`);
}

/** Throws for an image that names other files, is encrypted, or is too large. The sandbox does not rely on this. */
export async function checkHeader({ read, size }: Content, format: DiskFormat, limitBytes: number): Promise<void> {
  const head = await read(0, SECTOR);
  let virtualBytes = 0;
  if (size < SECTOR) throw damaged('it ends in its header');
  if (format === 'qcow2') {
    // The offsets are from QEMU's docs/interop/qcow2: 4 version, 8 backing file, 24 virtual size, 32 encryption, 79
    // feature bits. Version 2 has no feature bits.
    if (head.readBigUInt64BE(8) !== 0n) throw namesOtherFile('a backing file');
    if (head.readUInt32BE(4) > 2 && (head.readUInt8(79) & 4) !== 0) throw namesOtherFile('a data file');
    if (head.readUInt32BE(32) !== 0) throw encryptedFailure();
    virtualBytes = Number(head.readBigUInt64BE(24));
  } else if (format === 'vmdk') {
    // The header has the capacity at offset 12 and the descriptor's position at 28, both in sectors.
    virtualBytes = Number(head.readBigUInt64LE(12)) * SECTOR;
    const descriptor = await read(Number(head.readBigUInt64LE(28)) * SECTOR, 20 * SECTOR);
    const [text = ''] = descriptor.toString('latin1').split('\0', 1);
    if (/parentFileNameHint/.test(text)) throw namesOtherFile('the parent of a VMDK');
    if (/^encryption\./m.test(text)) throw encryptedFailure();
    // Without a capacity, QEMU opens the files that the descriptor names.
    const isSelfContained = virtualBytes > 0 && /createType\s*=\s*"(?:monolithicSparse|streamOptimized)"/i.test(text);
    if (!isSelfContained) throw namesOtherFile('it is one part of a VMDK');
  } else if (format === 'vhd') {
    // QEMU would read zeros in place of the parent.
    if (head.readUInt32BE(60) === VHD_DIFFERENCING) throw namesOtherFile('the parent of a VHD');
    if (!(await read(size - SECTOR, SECTOR)).includes(VHD_MAGIC)) throw damaged('the VHD lacks its footer');
  }
  if (virtualBytes > limitBytes) throw tooLarge(limitBytes, virtualBytes);
}
