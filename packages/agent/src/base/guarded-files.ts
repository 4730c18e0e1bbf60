/**
 * Safe access to files in directories that the VMs' user can write (docs/internals/decisions/guarded-directories.md).
 * Such a directory belongs to root and is sticky, so that user cannot replace root's entries. But it can still create
 * an entry under any free name, which is called *planted*. So these functions follow no link, wait for no FIFO, and
 * check the open file instead of its path.
 */
import { randomBytes } from 'node:crypto';
import type { Stats } from 'node:fs';
import { dirname, join } from 'node:path';
import {
  chmod,
  chown,
  constants,
  type FileHandle,
  lstat,
  mkdir,
  O_PATH,
  open,
  rename,
  stat,
  symlink,
  unlink,
} from './disk.ts';
import { FileRefused } from './failure.ts';
import { hasCode, unlessCode, unlessMissing } from './files.ts';
import type { Owner } from './owner.ts';

/** The sticky bit. In such a directory, users can remove and rename only their own entries: inode(7). */
export const STICKY = 0o1000;
/** The write permissions of the group and of others. */
const GROUP_OR_OTHERS_WRITE = 0o022;
/** Maximum size in bytes of a text that another user may have written. */
const TEXT_BYTES_MAX = 1_048_576;

/** Whether a file belongs to root or to n3xd's user. */
export function isOwnFile({ uid }: Stats): boolean {
  return uid === 0 || uid === process.geteuid?.();
}

/** Whether other users are unable to replace n3xd's entries in a directory. */
export function isGuarded(directory: Stats): boolean {
  return isOwnFile(directory) && ((directory.mode & STICKY) !== 0 || (directory.mode & GROUP_OR_OTHERS_WRITE) === 0);
}

/** Whether another user has made this entry of a sticky directory. */
export async function isPlanted(path: string, entry: Stats): Promise<boolean> {
  if (isOwnFile(entry)) return false;
  const directory = await stat(dirname(path));
  return (directory.mode & STICKY) !== 0 && directory.uid !== entry.uid;
}

/** Like `lstat`. Undefined when the entry is missing or planted. */
export async function trustedEntry(path: string): Promise<Stats | undefined> {
  const entry = await unlessMissing(lstat(path));
  return entry === undefined || (await isPlanted(path, entry)) ? undefined : entry;
}

/**
 * Makes a directory read-only for the VMs' user (`owner`), if that user can write to it as its owner or through its
 * group. Ignores a missing directory.
 */
export async function makeReadOnlyFor(path: string, owner: Owner | undefined): Promise<void> {
  if (owner === undefined) return;
  const found = await unlessMissing(stat(path));
  if (found === undefined) return;
  const isOwner = found.uid === owner.uid;
  if (!isOwner && (found.gid !== owner.gid || (found.mode & 0o020) === 0)) return;
  // The group may read and enter (0o050), and only the owner may write.
  const mode = (found.mode & 0o1777 & ~GROUP_OR_OTHERS_WRITE) | 0o050;
  // Set the mode before `chown`, so that a crash locks no VM out. Set it again afterwards, because the former owner may
  // have changed it in between.
  await chmod(path, mode);
  if (isOwner) await chown(path, process.geteuid?.() ?? 0, owner.gid);
  await chmod(path, mode);
}

/** The result of `work`. Undefined when it meets a file that n3xd refuses. */
export function unlessRefused<T>(work: Promise<T>): Promise<T | undefined> {
  return unlessCode(work, 'N3X_REFUSED');
}

/** An open regular file. */
export interface RegularFile extends AsyncDisposable {
  readonly file: FileHandle;
  readonly stats: Stats;
}

/** Opens a regular file. Rejects with `FileRefused` for anything else, or with a system error. */
export async function openRegular(path: string, flags = constants.O_RDONLY): Promise<RegularFile> {
  // With these codes it is a link, a socket or FIFO, a directory, or leased by its owner (fcntl(2)).
  const opening = open(path, flags | constants.O_NOFOLLOW | constants.O_NONBLOCK, 0o644);
  const file = await unlessCode(opening, 'ELOOP', 'ENXIO', 'EISDIR', 'EAGAIN');
  try {
    const stats = await file?.stat();
    if (file === undefined || !stats?.isFile()) throw new FileRefused(path, 'is not a regular file');
    return { file, stats, [Symbol.asyncDispose]: () => file.close() };
  } catch (error) {
    await file?.close();
    throw error;
  }
}

/**
 * Like {@link openRegular}, for reading in the Nix store. It follows links, which are normal there, but opens no device
 * or FIFO, because every user can add links.
 */
export async function openInStore(path: string): Promise<RegularFile> {
  await using pathHandle = await unlessCode(open(path, O_PATH), 'ELOOP', 'ENAMETOOLONG');
  const stats = await pathHandle?.stat();
  if (pathHandle === undefined || !stats?.isFile()) throw new FileRefused(path, 'is not a regular file');
  const file = await open(`/proc/self/fd/${pathHandle.fd}`, constants.O_RDONLY | constants.O_NONBLOCK);
  return { file, stats, [Symbol.asyncDispose]: () => file.close() };
}

/** Up to `length` bytes from `offset` on, within the size that the file had when it was opened. */
export async function readPart({ file, stats }: RegularFile, offset: number, length: number): Promise<Buffer> {
  const buffer = Buffer.alloc(Math.max(0, Math.min(length, stats.size - offset)));
  const { bytesRead } = await file.read(buffer, 0, buffer.length, offset);
  return buffer.subarray(0, bytesRead);
}

/** Reads the first MiB of a text file in the Nix store. Returns an empty string if the path is not a regular file. */
export async function readStored(path: string): Promise<string> {
  await using opened = await unlessRefused(unlessMissing(openInStore(path)));
  return opened === undefined ? '' : (await readPart(opened, 0, TEXT_BYTES_MAX)).toString();
}

/**
 * The text of a file that n3xd writes. Undefined when it is missing or planted, or with `mustBeOwn` when it belongs to
 * any other user. Rejects like {@link openRegular}.
 */
export async function readTrusted(path: string, mustBeOwn = false): Promise<string | undefined> {
  await using opened = await unlessMissing(openRegular(path)).catch(async (error: unknown) => {
    if (error instanceof FileRefused && (await trustedEntry(path)) === undefined) return undefined;
    throw error;
  });
  if (opened === undefined) return undefined;
  const isOwn = isOwnFile(opened.stats);
  if (!isOwn && (mustBeOwn || (await isPlanted(path, opened.stats)))) return undefined;
  return (await readPart(opened, 0, isOwn ? opened.stats.size : TEXT_BYTES_MAX)).toString();
}

/** A path next to `path` that nobody can take in advance. */
export function randomSibling(path: string): string {
  return join(dirname(path), `.${randomBytes(8).toString('hex')}.tmp`);
}

/** Frees the name of a file or link. A directory there is moved aside, because its owner could keep it from being emptied. */
export async function discard(path: string): Promise<void> {
  // On a read-only disk, even the removal of a missing file fails.
  if ((await unlessMissing(lstat(path))) === undefined) return;
  try {
    await unlessMissing(unlink(path));
  } catch (error) {
    if (!hasCode(error, 'EISDIR')) throw error;
    await unlessMissing(rename(path, randomSibling(path)));
  }
}

/**
 * Renames a file or link, even over a planted directory. Rejects with `FileRefused` if that directory keeps coming
 * back.
 */
export async function putInPlace(from: string, path: string): Promise<void> {
  for (let attempt = 0; attempt < 3; attempt++) {
    try {
      return await rename(from, path);
    } catch (error) {
      if (!hasCode(error, 'EISDIR') || (await trustedEntry(path)) !== undefined) throw error;
      await discard(path);
    }
  }
  throw new FileRefused(path, 'is a directory of another user');
}

/** Creates or replaces a symbolic link atomically. */
export async function replaceLink(path: string, target: string): Promise<void> {
  const temporary = randomSibling(path);
  await symlink(target, temporary);
  try {
    await putInPlace(temporary, path);
  } catch (error) {
    await discard(temporary);
    throw error;
  }
}

/**
 * Ensures that `path` is a directory made by n3xd, and replaces a planted entry. A directory that n3xd has handed to
 * the user `lentTo` is accepted too. Its parent must exist.
 */
export async function makeOwnDirectory(path: string, lentTo?: number): Promise<void> {
  const isUsable = async (): Promise<boolean> => {
    const found = await unlessMissing(lstat(path));
    return found?.isDirectory() === true && (found.uid === lentTo || !(await isPlanted(path, found)));
  };
  await unlessCode(mkdir(path, 0o755), 'EEXIST');
  if (await isUsable()) return;
  await discard(path);
  await unlessCode(mkdir(path, 0o755), 'EEXIST');
  if (!(await isUsable())) throw new FileRefused(path, 'belongs to another user');
}
