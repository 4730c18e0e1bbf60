/** Reads the partition tables of a raw disk or an ISO, to find its minimum size and its architecture. */
import { bootFilesOfFat, bootFilesOfIso, ISO_BLOCK } from './boot-files.ts';
import { type Content, hasMagic, recordsOf, SECTOR } from './file-bytes.ts';
import { ISO_START } from './formats.ts';

/** Architectures, as Nix names them. */
export type ImageSystem = 'x86_64-linux' | 'aarch64-linux' | 'riscv64-linux';

/** The partition types of an EFI system partition (ESP), in a GPT and in an MBR. */
const ESP_TYPES = ['c12a7328-f81f-11d2-ba4b-00a0c93ec93b', 'ef'];
const ESPS_MAX = 4;
/** Types of root partitions (Discoverable Partitions Specification), and UEFI's default boot loaders. */
const SYSTEM_HINTS: ReadonlyMap<string, ImageSystem> = new Map([
  ['4f68bce3-e8cd-4db1-96e7-fbcaf984b709', 'x86_64-linux'],
  ['b921b045-1df0-41c3-af44-4c6f280d3fae', 'aarch64-linux'],
  ['72ec70a6-cf74-40e6-bd49-4bda08e8f224', 'riscv64-linux'],
  ['BOOTX64.EFI', 'x86_64-linux'],
  ['BOOTAA64.EFI', 'aarch64-linux'],
  ['BOOTRISCV64.EFI', 'riscv64-linux'],
  ['BOOTRI~1.EFI', 'riscv64-linux'],
]);

interface Partition {
  /** The partition type in hexadecimal: a GUID in a GPT, one byte in an MBR. */
  readonly type: string;
  /** In bytes. */
  readonly start: number;
  readonly end: number;
}

/** Formats the type GUID of a GPT entry. Its first three groups are stored little-endian. */
function guidOf(entry: Buffer): string {
  const reversedHex = (from: number, to: number) => Buffer.from(entry.subarray(from, to)).reverse().toString('hex');
  return [
    reversedHex(0, 4),
    reversedHex(4, 6),
    reversedHex(6, 8),
    entry.toString('hex', 8, 10),
    entry.toString('hex', 10, 16),
  ].join('-');
}

/** Reads the MBR or GPT partitions (UEFI specification, chapter 5). */
async function partitionsOf({ read }: Content): Promise<Partition[]> {
  const mbr = await read(0, SECTOR);
  const gpt = await read(SECTOR, SECTOR);
  const slots = recordsOf(mbr.subarray(446, 510), 16);
  // The boot sector of a file system has the same signature as an MBR, but code in place of the table. A real slot
  // begins with 0 or 0x80.
  if (!hasMagic(mbr, '\x55\xaa', 510) || slots.some((slot) => slot[0] !== 0 && slot[0] !== 0x80)) return [];
  // Byte 4 of a slot is its type: 0 if unused, and 0xee if the disk has a GPT.
  if (!slots.some((slot) => slot[4] === 0xee)) {
    return slots
      .filter((slot) => slot[4] !== 0)
      .map((slot) => {
        const start = slot.readUInt32LE(8) * SECTOR;
        return { type: slot.toString('hex', 4, 5), start, end: start + slot.readUInt32LE(12) * SECTOR };
      });
  }
  // The GPT's header has the table's first sector at offset 72, the number of entries at 80, and their size at 84. An
  // entry has its first and last sector at 32 and 40.
  if (!hasMagic(gpt, 'EFI PART') || gpt.readUInt32LE(84) !== 128) return [];
  const sectorAsBytes = (bytes: Buffer, at: number) => Number(bytes.readBigUInt64LE(at)) * SECTOR;
  return recordsOf(await read(sectorAsBytes(gpt, 72), 128 * Math.min(gpt.readUInt32LE(80), 256)), 128)
    .filter((entry) => entry.readBigUInt64LE(0) !== 0n)
    .map((entry) => ({ type: guidOf(entry), start: sectorAsBytes(entry, 32), end: sectorAsBytes(entry, 40) + SECTOR }));
}

/** Returns the minimum size in bytes that the image's tables imply. 0 when it has no such table. */
export async function impliedBytes(content: Content, type: 'disk' | 'iso'): Promise<number> {
  if (type === 'disk') return Math.max(0, ...(await partitionsOf(content)).map(({ end }) => end));
  const volume = await content.read(ISO_START, ISO_BLOCK);
  // The primary volume descriptor has the number of blocks at offset 80, and their size at 128.
  return hasMagic(volume, '\x01CD001') ? volume.readUInt32LE(80) * volume.readUInt16LE(128) : 0;
}

/** Detects the architecture of an image. Returns undefined when it shows none, or several. */
export async function systemOf(content: Content, type: 'disk' | 'iso'): Promise<ImageSystem | undefined> {
  const partitions = await partitionsOf(content);
  const hints = partitions.map((one) => one.type);
  for (const { start } of partitions.filter((one) => ESP_TYPES.includes(one.type)).slice(0, ESPS_MAX)) {
    hints.push(...(await bootFilesOfFat(content, start)));
  }
  if (type === 'iso') hints.push(...(await bootFilesOfIso(content)));
  const [system, other] = new Set(hints.flatMap((sign) => SYSTEM_HINTS.get(sign) ?? []));
  return other === undefined ? system : undefined;
}
