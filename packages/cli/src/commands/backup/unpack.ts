/**
 * Unpacks a tar archive of a guest's files on this machine. The guest may have forged the archive. So each entry must
 * be a new file in a directory that an earlier entry has created, and nothing is ever written through a link.
 */
import { chmod, link, lstat, lutimes, mkdir, open, readlink, symlink, utimes } from 'node:fs/promises';
import { posix } from 'node:path';
import type { GuestFile } from '@n3x/core/api/backup-content-routes';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { readTar, type TarEntry } from '@n3x/serve/tar';

/** Mask for file modes. It removes the setuid, setgid and sticky bits. */
const PERMISSIONS = 0o777;
const SPECIAL_TYPES: readonly TarEntry['type'][] = ['character-device', 'block-device', 'fifo'];
/** ntfs-3g shows a file that it cannot read as a link with this target. */
const NTFS_PLACEHOLDER = 'unsupported reparse ';
const DAMAGES = { truncated: 'ends too early', invalid: 'is not an archive' };

type Attributes = Pick<GuestFile, 'bytes' | 'mode' | 'modifiedAtMs'>;

function damaged(how: string): N3xError {
  return new N3xError(ERROR_CODES.corrupt, `the download ${how}, so nothing is kept: try again, or use another backup`);
}

/** Creates a file. Zeros become holes. */
export async function writeNew(
  content: AsyncIterable<Uint8Array>,
  path: string | Buffer,
  attributes: Attributes,
): Promise<void> {
  const { bytes, mode, modifiedAtMs } = attributes;
  await using file = await open(path, 'wx', 0o600);
  let offset = 0;
  for await (const piece of content) {
    // A piece is all zeros if it starts with a zero and equals itself shifted by one byte.
    const isZeros = piece[0] === 0 && Buffer.compare(piece.subarray(1), piece.subarray(0, -1)) === 0;
    for (let written = 0; !isZeros && written < piece.length;)
      written += (await file.write(piece, written, piece.length - written, offset + written)).bytesWritten;
    offset += piece.length;
  }
  if (offset < bytes) throw damaged(DAMAGES.truncated);
  await file.truncate(bytes);
  await file.chmod(mode & PERMISSIONS);
  await file.utimes(new Date(), new Date(modifiedAtMs));
}

/** Creates a hard link. A symbolic link is copied instead, because `link` would follow it on some systems. */
async function hardLink(from: Buffer, to: Buffer): Promise<void> {
  if ((await lstat(from)).isSymbolicLink()) await symlink(await readlink(from, 'buffer'), to);
  else await link(from, to);
}

/**
 * Creates the directory `root` from an archive of `.`. The parent of `root` must be private. Returns notes about the
 * entries that were left out.
 */
export async function unpack(archive: AsyncIterable<Uint8Array>, root: string): Promise<string[]> {
  const directories = new Map<string, Omit<Attributes, 'bytes'>>();
  const leftOut = new Set<string>();
  let placeholders = 0;
  // Returns the local path of an entry. Throws unless its name is plain and its directory has been unpacked before.
  const safePathOf = (name: string): Buffer => {
    if (name === '.') return Buffer.from(root);
    const isPlain =
      name.startsWith('./') &&
      name
        .slice(2)
        .split('/')
        .every((part) => !['', '.', '..'].includes(part));
    if (!isPlain || !directories.has(posix.dirname(name))) throw damaged('has a file outside of its directory');
    return Buffer.concat([Buffer.from(root), Buffer.from(name.slice(1), 'latin1')]);
  };
  for await (const entry of readTar(archive, (how) => damaged(DAMAGES[how]))) {
    const { type, target, mode, modifiedAtMs } = entry;
    const name = entry.path.replace(/\/$/, '');
    const path = safePathOf(name);
    if (type === 'directory') {
      await mkdir(path, 0o700);
      directories.set(name, { mode, modifiedAtMs });
    } else if (type === 'file') await writeNew(entry.content, path, entry);
    else if (SPECIAL_TYPES.includes(type) || (type === 'link' && leftOut.has(target))) leftOut.add(name);
    else if (type === 'symlink' && target.startsWith(NTFS_PLACEHOLDER)) {
      leftOut.add(name);
      placeholders += 1;
    } else if (type === 'symlink') {
      await symlink(Buffer.from(target, 'latin1'), path);
      await lutimes(path, new Date(), new Date(modifiedAtMs));
    } else if (type === 'link') await hardLink(safePathOf(target), path);
    else throw damaged('has an unknown kind of file');
  }
  if (!directories.has('.')) throw damaged('is not a directory');
  // Set the modes and times of directories last, because unpacking into a directory changes its time.
  for (const [name, { mode, modifiedAtMs }] of directories) {
    // The owner of the copy must be able to move and delete each directory.
    await chmod(safePathOf(name), (mode & PERMISSIONS) | 0o700);
    await utimes(safePathOf(name), new Date(), new Date(modifiedAtMs));
  }
  const notes: string[] = [];
  if (leftOut.size > placeholders)
    notes.push(
      `devices and pipes are left out (${leftOut.size - placeholders}): use - as the destination for a tar archive that includes them`,
    );
  if (placeholders > 0)
    notes.push(
      `files or folders that only Windows can read are left out (${placeholders}): restore the VM with --as for them`,
    );
  return notes;
}
