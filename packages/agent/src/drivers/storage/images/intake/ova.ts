/** Finds the disk in an OVA, which is a tar archive (POSIX pax, and GNU tar). No name in it ever becomes a path. */
import { basename } from 'node:path';
import {
  isTarExtension,
  readTarExtension,
  readTarHeader,
  TAR_BLOCK,
  TAR_TYPE,
  type TarEntry,
  type TarExtension,
  tarPadding,
} from '@n3x/core/base/tar';
import type { ByteRange } from '../../pools/pool-driver.ts';
import type { Content } from './file-bytes.ts';
import { damaged, printable, refused } from './refusals.ts';

const ENTRIES_MAX = 256;
/** Maximum size of a tar extension: an entry that only describes the next one, for example with a long name. */
const EXTENSION_BYTES_MAX = 16_384;
/** Matches the name of a disk image. Names that begin with `._` are metadata that macOS adds for each file. */
const DISK_NAME = /^(?!\._).*\.(?:vmdk|qcow2|vhdx?|vdi|img|raw)(?:\.(?:gz|xz|zst|bz2))?$/i;

function unusable(what: string): Error {
  return refused(`the archive has ${what}: unpack it with tar, and add each disk as an image`);
}

/** Whether an entry is a disk. Throws unless it is a plain file, a directory or a global header. */
function isDisk({ path, type, isFile }: TarEntry): boolean {
  if (isFile) return DISK_NAME.test(basename(path));
  if (type === TAR_TYPE.directory || type === TAR_TYPE.globalPax) return false;
  if (type === TAR_TYPE.sparse) throw unusable('a sparse file');
  throw refused(`${printable(path)} in the archive is a link or a special file: add the disk itself`);
}

async function readExtension(read: Content['read'], entry: TarEntry, offset: number): Promise<TarExtension> {
  if (entry.bytes > EXTENSION_BYTES_MAX) throw unusable('a header that is too long');
  const extension = readTarExtension(entry, await read(offset, entry.bytes));
  if (extension.isSparse) throw unusable('a sparse file');
  return extension;
}

/** Returns the byte range of the archive's only disk. Throws if the archive has links, no disk, or several. */
export async function diskOfOva({ read, size }: Content): Promise<ByteRange> {
  const disks: ByteRange[] = [];
  let extension: TarExtension = {};
  for (let at = 0, entries = 0; at < size; entries++) {
    const header = await read(at, TAR_BLOCK);
    if (header.every((byte) => byte === 0)) break;
    if (entries === ENTRIES_MAX) throw unusable(`more than ${ENTRIES_MAX} entries`);
    const entry = readTarHeader(header, extension);
    if (entry === undefined) throw damaged('the archive has an invalid entry');
    const offset = at + TAR_BLOCK;
    if (offset + entry.bytes > size) throw damaged(`the archive ends in ${printable(entry.path)}`);
    extension = {};
    if (isTarExtension(entry)) extension = await readExtension(read, entry, offset);
    else if (isDisk(entry)) disks.push({ offset, length: entry.bytes });
    at = offset + entry.bytes + tarPadding(entry.bytes);
  }
  const [disk] = disks;
  if (disk === undefined) throw unusable('no file that is named like a disk image');
  if (disks.length > 1) throw unusable(`${disks.length} disks`);
  return disk;
}
