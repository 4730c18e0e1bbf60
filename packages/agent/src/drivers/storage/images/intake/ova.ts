/** Finds the disk in an OVA, which is a tar archive (POSIX pax, and GNU tar). No name in it ever becomes a path. */
import { basename } from 'node:path';
import { firstTarEntry, paddedBytes, TAR_BLOCK, TAR_HEAD_BYTES, type TarEntry } from '@n3x/serve/tar';
import type { ByteRange } from '../../pools/pool-driver.ts';
import type { Content } from './file-bytes.ts';
import { damaged, printable, refused } from './refusals.ts';

const ENTRIES_MAX = 256;
/** Matches the name of a disk image. Names that begin with `._` are metadata that macOS adds for each file. */
const DISK_NAME = /^(?!\._).*\.(?:vmdk|qcow2|vhdx?|vdi|img|raw)(?:\.(?:gz|xz|zst|bz2))?$/i;

function unusable(what: string): Error {
  return refused(`the archive has ${what}: unpack it with tar, and add each disk as an image`);
}

/** Whether an entry is a disk. Throws unless it is a plain file or a directory. */
function isDisk({ path, type }: Pick<TarEntry, 'path' | 'type'>): boolean {
  if (type === 'file') return DISK_NAME.test(basename(path));
  if (type === 'directory') return false;
  if (type === 'other') throw unusable('a sparse file, or a file of an unknown type');
  throw refused(`${printable(path)} in the archive is a link or a special file: add the disk itself`);
}

/** Returns the byte range of the archive's only disk. Throws if the archive has links, no disk, or several. */
export async function diskOfOva({ read, size }: Content): Promise<ByteRange> {
  const disks: ByteRange[] = [];
  // Each entry is read on its own, so that no content has to be read.
  for (let at = 0, entries = 0; at < size; entries++) {
    const head = await read(at, Math.min(TAR_HEAD_BYTES, size - at));
    if (head.subarray(0, TAR_BLOCK).every((byte) => byte === 0)) break;
    if (entries === ENTRIES_MAX) throw unusable(`more than ${ENTRIES_MAX} entries`);
    const entry = await firstTarEntry(head);
    if (entry === 'end') break;
    if (entry === 'truncated' && at + head.length < size) throw unusable('a header that is too long');
    if (typeof entry === 'string') throw damaged('the archive has an invalid entry');
    const offset = at + entry.offset;
    if (offset + entry.bytes > size) throw damaged(`the archive ends in ${printable(entry.path)}`);
    if (isDisk(entry)) disks.push({ offset, length: entry.bytes });
    at = offset + paddedBytes(entry.bytes);
  }
  const [disk] = disks;
  if (disk === undefined) throw unusable('no file that is named like a disk image');
  if (disks.length > 1) throw unusable(`${disks.length} disks`);
  return disk;
}
