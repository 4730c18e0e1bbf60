/** Finds the disk in an OVA, which is a tar archive (POSIX pax, and GNU tar). No name in it ever becomes a path. */
import { basename } from 'node:path';
import type { ByteRange } from '../../pools/pool-driver.ts';
import { type Content, hasMagic, SECTOR } from './file-bytes.ts';
import { damaged, printable, refused } from './refusals.ts';

const ENTRIES_MAX = 256;
const EXTENSION_BYTES_MAX = 16_384;
/** macOS adds a file that begins with `._` for each other one. */
const DISK = /^(?!\._).*\.(?:vmdk|qcow2|vhdx?|vdi|img|raw)(?:\.(?:gz|xz|zst|bz2))?$/i;

function textOf(bytes: Buffer): string {
  return bytes.toString('latin1').split('\0', 1)[0] ?? '';
}

function lengthOf(header: Buffer): number {
  // From 8 GiB on, GNU tar writes a binary number.
  if (header[124] === 0x80) return Number(header.readBigUInt64BE(128));
  return Number.parseInt(textOf(header.subarray(124, 136)), 8);
}

function unusable(what: string): Error {
  return refused(`the archive has ${what}: unpack it with tar, and add each disk as an image`);
}

/** What an extended header says about the next entry. */
interface Extension {
  readonly name?: string | undefined;
  readonly length?: string | undefined;
}

/** An entry of the archive, with the range of its data. */
interface Entry extends ByteRange {
  readonly name: string;
  readonly type: string;
}

/** Parses the header at byte `at` of an archive of `size` bytes. */
function parseEntry(header: Buffer, at: number, size: number, extension: Extension): Entry {
  const name = extension.name ?? textOf(header.subarray(0, 100));
  const offset = at + SECTOR;
  const length = Number(extension.length ?? lengthOf(header));
  if (!hasMagic(header, 'ustar', 257) || !(length >= 0)) throw damaged('the archive has an invalid entry');
  if (offset + length > size) throw damaged(`the archive ends in ${printable(name)}`);
  const type = textOf(header.subarray(156, 157)) || '0';
  return { name, type, offset, length };
}

/** Reads a pax header, or a long name of GNU tar. */
async function readExtension(read: Content['read'], { type, offset, length }: Entry): Promise<Extension> {
  if (length > EXTENSION_BYTES_MAX) throw unusable('too long a header');
  const bytes = await read(offset, length);
  const text = bytes.toString('latin1');
  if (/^\d+ GNU\.sparse\./m.test(text)) throw unusable('a sparse file');
  if (type === 'L') return { name: textOf(bytes) };
  return { name: /^\d+ path=(.*)$/m.exec(text)?.[1], length: /^\d+ size=(\d+)$/m.exec(text)?.[1] };
}

/** Whether an entry is a disk. Throws unless it is a plain file, a directory or a global header. */
function isDisk({ name, type }: Entry): boolean {
  if (type === '0') return DISK.test(basename(name));
  if (type === '5' || type === 'g') return false;
  if (type === 'S') throw unusable('a sparse file');
  throw refused(`${printable(name)} in the archive is a link or a special file: add the disk itself`);
}

/** Where the only disk is. Throws for an archive with links, or with another number of disks. */
export async function diskOfOva({ read, size }: Content): Promise<ByteRange> {
  const disks: ByteRange[] = [];
  let extension: Extension = {};
  for (let at = 0, entries = 0; at < size; entries++) {
    const header = await read(at, SECTOR);
    if (header.every((byte) => byte === 0)) break;
    if (entries === ENTRIES_MAX) throw unusable(`more than ${ENTRIES_MAX} entries`);
    const entry = parseEntry(header, at, size, extension);
    const { type, offset, length } = entry;
    extension = {};
    if (type === 'x' || type === 'L') extension = await readExtension(read, entry);
    else if (isDisk(entry)) disks.push({ offset, length });
    at = offset + Math.ceil(length / SECTOR) * SECTOR;
  }
  const [disk] = disks;
  if (disk === undefined) throw unusable('no file with the name of a disk');
  if (disks.length > 1) throw unusable(`${disks.length} disks`);
  return disk;
}
