/** Reads the partition tables of a raw disk or an ISO, to find its minimum size and its architecture. */
import { bootFilesOfFat, bootFilesOfIso, ISO_BLOCK } from './boot-files.ts';
import { type Content, hasMagic, recordsOf, SECTOR } from './file-bytes.ts';
import { ISO_START } from './formats.ts';

/** Architectures, as Nix names them. */
export type ImageSystem = 'x86_64-linux' | 'aarch64-linux' | 'riscv64-linux';

const ESP = ['c12a7328-f81f-11d2-ba4b-00a0c93ec93b', 'ef'];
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
  /** A GUID, or the byte of an MBR, in hexadecimal. */
  readonly type: string;
  /** In bytes. */
  readonly start: number;
  readonly end: number;
}

function guidOf(entry: Buffer): string {
  const turned = (from: number, to: number) => Buffer.from(entry.subarray(from, to)).reverse().toString('hex');
  return [turned(0, 4), turned(4, 6), turned(6, 8), entry.toString('hex', 8, 10), entry.toString('hex', 10, 16)].join(
    '-',
  );
}

/** Reads the MBR or GPT partitions (UEFI specification, chapter 5). */
async function partitionsOf({ read }: Content): Promise<Partition[]> {
  const mbr = await read(0, SECTOR);
  const gpt = await read(SECTOR, SECTOR);
  const slots = recordsOf(mbr.subarray(446, 510), 16);
  // The boot sector of a file system has the same signature, and code in place of the table.
  if (!hasMagic(mbr, '\x55\xaa', 510) || slots.some((slot) => slot[0] !== 0 && slot[0] !== 0x80)) return [];
  if (!slots.some((slot) => slot[4] === 0xee)) {
    return slots
      .filter((slot) => slot[4] !== 0)
      .map((slot) => {
        const start = slot.readUInt32LE(8) * SECTOR;
        return { type: slot.toString('hex', 4, 5), start, end: start + slot.readUInt32LE(12) * SECTOR };
      });
  }
  if (!hasMagic(gpt, 'EFI PART') || gpt.readUInt32LE(84) !== 128) return [];
  const offset = (bytes: Buffer, at: number) => Number(bytes.readBigUInt64LE(at)) * SECTOR;
  return recordsOf(await read(offset(gpt, 72), 128 * Math.min(gpt.readUInt32LE(80), 256)), 128)
    .filter((entry) => entry.readBigUInt64LE(0) !== 0n)
    .map((entry) => ({ type: guidOf(entry), start: offset(entry, 32), end: offset(entry, 40) + SECTOR }));
}

/** Returns the minimum size in bytes that the image's tables imply. 0 when it has no such table. */
export async function claimedBytes(content: Content, type: 'disk' | 'iso'): Promise<number> {
  if (type === 'disk') return Math.max(0, ...(await partitionsOf(content)).map(({ end }) => end));
  const volume = await content.read(ISO_START, ISO_BLOCK);
  return hasMagic(volume, '\x01CD001') ? volume.readUInt32LE(80) * volume.readUInt16LE(128) : 0;
}

/** Detects the architecture of an image. Returns undefined when it shows none, or several. */
export async function systemOf(content: Content, type: 'disk' | 'iso'): Promise<ImageSystem | undefined> {
  const partitions = await partitionsOf(content);
  const signs = partitions.map((one) => one.type);
  for (const { start } of partitions.filter((one) => ESP.includes(one.type)).slice(0, ESPS_MAX)) {
    signs.push(...(await bootFilesOfFat(content, start)));
  }
  if (type === 'iso') signs.push(...(await bootFilesOfIso(content)));
  const [system, other] = new Set(signs.flatMap((sign) => SYSTEM_HINTS.get(sign) ?? []));
  return other === undefined ? system : undefined;
}
