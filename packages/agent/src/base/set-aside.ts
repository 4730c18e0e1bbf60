/**
 * Clears a directory that others write to as well. n3x deletes its own files there, and sets the rest aside by renaming
 * it to `.OWNER@DATE-TIME.kept`. Mounted file systems stay where they are. Nothing is copied, and no file is written.
 */

import { basename, dirname, join, relative } from 'node:path';
import { syncDirectory } from './atomic-file.ts';
import { chmod, lchown, lstat, mkdir, openTree, readlink, rename, rm, rmdir, symlink } from './disk.ts';
import { exists, namesIn, unlessMissing } from './files.ts';
import { discard, trustedEntry } from './guarded-files.ts';
import { mountPointsIn } from './mounts.ts';
import type { TreeEntry } from './tree.ts';

const SET_ASIDE_NAME = /^\.(([\w.-]{1,100})@(\d{8}-\d{6}))\.kept$/;
/** Maximum number of entries that are examined to show that a tree has no data. A larger tree counts as data. */
const EXAMINED_MAX = 2000;

/** How to clear a directory. */
export interface ClearOptions {
  /** The VM or volume that it belonged to. */
  readonly owner: string;
  /** The directory in which the rest is set aside. */
  readonly keepIn: string;
  /** Whether n3x made a file. `path` is relative to the directory. */
  readonly isOwn: (path: string, file: TreeEntry) => boolean | Promise<boolean>;
  /**
   * The records: the files that identify the directory as n3x's. They are deleted last, in this order, so that a
   * removal is repeated after a crash.
   */
  readonly records: readonly string[];
  /** Relative paths that are deleted, whoever made them. `.` is everything. */
  readonly discard?: readonly string[];
}

/** Data that was set aside. */
export interface SetAside {
  /** `OWNER@DATE-TIME`, in UTC. */
  readonly name: string;
  readonly owner: string;
  readonly time: string;
  readonly path: string;
  /** For data that stays on another file system: the link by which it is found. */
  readonly link?: string;
}

/** Whether a tree has nothing but directories and entries that pass the test. */
export async function hasOnly(
  tree: TreeEntry,
  passes: (entry: TreeEntry) => boolean | Promise<boolean>,
  budget = { entries: EXAMINED_MAX },
): Promise<boolean> {
  budget.entries -= 1;
  if (budget.entries < 0) return false;
  if (tree.kind !== 'directory') return await passes(tree);
  for await (const child of tree.children()) if (!(await hasOnly(child, passes, budget))) return false;
  return true;
}

/** The entries of a directory, without its records and without what was set aside in it earlier. */
async function* contents(directory: TreeEntry, records: readonly string[]): AsyncGenerator<TreeEntry> {
  for await (const entry of directory.children()) {
    const isRecord = entry.kind === 'file' && records.includes(entry.name);
    if (!isRecord && !SET_ASIDE_NAME.test(entry.name)) yield entry;
  }
}

/** Whether a directory has nothing but its `records` and what {@link clearDirectory} leaves in place. */
async function isVacant(directory: TreeEntry, records: readonly string[]): Promise<boolean> {
  for await (const entry of contents(directory, records)) {
    if (!(await hasOnly(entry, ({ kind }) => kind === 'mount'))) return false;
  }
  return true;
}

/**
 * Deletes an entry if it is at or below one of `paths`, which end with a slash. Descends into it if it is above one.
 */
async function discardIn(entry: TreeEntry, paths: readonly string[]): Promise<void> {
  const entryPath = `${entry.path}/`;
  if (paths.some((path) => entryPath.startsWith(path))) await entry.removeReachable();
  else if (paths.some((path) => path.startsWith(entryPath))) {
    for await (const child of entry.children()) await discardIn(child, paths);
  }
}

/** Deletes the `discard` paths, and each entry that has only n3x's own files. */
async function deleteOwn(directory: TreeEntry, { isOwn, records, discard: givenUp = [] }: ClearOptions): Promise<void> {
  // Ignore paths that could lead out of the directory.
  const safePaths = givenUp.filter((path) => path !== '' && !path.startsWith('/') && !path.split('/').includes('..'));
  const paths = safePaths.map((path) => join(directory.path, path, '/'));
  if (paths.length > 0) for await (const entry of contents(directory, records)) await discardIn(entry, paths);
  const isOwnFile = (file: TreeEntry) => file.kind === 'file' && isOwn(relative(directory.path, file.path), file);
  for await (const entry of contents(directory, records)) {
    // A tree with any data stays whole: a database needs its empty directories too.
    if (await hasOnly(entry, isOwnFile)) await entry.removeReachable();
  }
}

/** Returns a free name to set data aside under. If the name is taken, its time advances by a second. */
export async function unusedPath(directory: string, owner: string): Promise<string> {
  for (let atMs = Date.now(); ; atMs += 1000) {
    const time = new Date(atMs).toISOString().slice(0, 19).replace(/[-:]/g, '').replace('T', '-');
    const path = join(directory, `.${owner.replace(/[^\w.-]/g, '_').slice(0, 100)}@${time}.kept`);
    if (!(await exists(path))) return path;
  }
}

/** Moves entries to `target`. A directory above a mount point stays, and only its other contents move. */
async function moveExceptMounts(
  entries: AsyncIterable<TreeEntry>,
  mounts: readonly string[],
  target: string,
): Promise<void> {
  for await (const entry of entries) {
    const { stats, path, name } = entry;
    if (stats === undefined) continue;
    if (entry.kind !== 'directory' || !mounts.some((mount) => mount.startsWith(`${path}/`))) {
      await entry.moveInto(target);
      continue;
    }
    const copy = join(target, name);
    await mkdir(copy);
    await moveExceptMounts(entry.children(), mounts, copy);
    await chmod(copy, stats.mode & 0o1777);
    await lchown(copy, stats.uid, stats.gid);
  }
  await syncDirectory(target);
}

/** Sets `path` aside by one rename, and returns its new path. */
async function moveWhole(path: string, { keepIn, owner }: ClearOptions): Promise<string> {
  const kept = await unusedPath(keepIn, owner);
  await rename(path, kept);
  await syncDirectory(keepIn);
  return kept;
}

/**
 * Sets one entry of a directory aside. `entry` is a path relative to the directory, and must contain no mount point.
 * Rejects with a system error.
 */
export async function setEntryAside(directory: string, entry: string, owner: string): Promise<void> {
  const isMount = (await mountPointsIn(directory)).includes(directory);
  // Files cannot be renamed out of a mount or a subvolume. In that case the entry is set aside inside the directory,
  // and otherwise next to it.
  const isSeparate = isMount || (await lstat(`${directory}/.`)).dev !== (await lstat(`${dirname(directory)}/.`)).dev;
  const kept = await unusedPath(isSeparate ? directory : dirname(directory), owner);
  const parts = entry.split('/');
  // The new directory, and the entry's parent directories in it.
  const folders = parts.map((_, count) => join(kept, ...parts.slice(0, count)));
  for (const folder of folders) {
    await mkdir(folder, 0o700);
    await syncDirectory(dirname(folder));
  }
  try {
    await rename(join(directory, entry), join(kept, entry));
  } catch (error) {
    for (const folder of folders.toReversed()) await rmdir(folder);
    throw error;
  }
  await syncDirectory(dirname(join(kept, entry)));
}

/** Sets a path aside as `name`, in the directory `beside`. A link in `listedIn` leads to it, because nobody searches elsewhere. */
export async function setAsideInPlace(
  path: string,
  owner: string,
  listedIn: string,
  beside: string,
  name = basename(path),
): Promise<void> {
  const kept = await unusedPath(beside, owner);
  await mkdir(kept, 0o700);
  if (beside !== listedIn) await symlink(kept, await unusedPath(listedIn, owner));
  await syncDirectory(listedIn);
  await rename(path, join(kept, name));
  for (const directory of [kept, beside]) await syncDirectory(directory);
}

async function deleteRecords(path: string, { records }: ClearOptions): Promise<void> {
  for (const record of records) await discard(join(path, record));
}

/**
 * Clears a directory, and removes it unless it is or has a mount point. Returns the path of what was set aside. If
 * `path` is a link, the link itself is set aside. May be repeated after a crash. Rejects with a system error, in which
 * case no data is lost.
 */
export async function clearDirectory(path: string, clearing: ClearOptions): Promise<string | undefined> {
  const found = await unlessMissing(lstat(path));
  if (found === undefined) return undefined;
  if (!found.isDirectory()) return await moveWhole(path, clearing);
  await using directory = await openTree(path);
  await deleteOwn(directory, clearing);
  const mounts = await mountPointsIn(path);
  if (mounts.length > 0) return await clearExceptMounts(directory, mounts, clearing);
  if ((await namesIn(path)).some((name) => !clearing.records.includes(name))) {
    const kept = await moveWhole(path, clearing);
    await deleteRecords(kept, clearing);
    return kept;
  }
  await deleteRecords(path, clearing);
  const isSubvolume = found.dev !== (await lstat(`${dirname(path)}/.`)).dev;
  if (!isSubvolume) await unlessMissing(rmdir(path));
  return undefined;
}

/** Clears a directory that is or has a mount point. The mounts stay, and everything else is set aside. */
async function clearExceptMounts(
  directory: TreeEntry,
  mounts: string[],
  clearing: ClearOptions,
): Promise<string | undefined> {
  const { path, stats } = directory;
  const { keepIn, owner, records } = clearing;
  let kept: string | undefined;
  if (!(await isVacant(directory, records))) {
    // Files cannot be renamed out of a mount or a subvolume.
    const isSeparate = mounts.includes(path) || stats?.dev !== (await lstat(`${keepIn}/.`)).dev;
    kept = await unusedPath(isSeparate ? path : keepIn, owner);
    await mkdir(kept, 0o700);
    try {
      await syncDirectory(dirname(kept));
      await moveExceptMounts(contents(directory, records), mounts, kept);
    } catch (error) {
      // Otherwise each retry would leave another empty directory.
      await using moved = await openTree(kept);
      if (await hasOnly(moved, () => false)) await rm(kept, { recursive: true });
      throw error;
    }
  }
  await deleteRecords(path, clearing);
  return kept;
}

/** Lists the data that was set aside in a directory. It also looks inside the entries that are or have mount points. */
export async function setAsideIn(directory: string): Promise<SetAside[]> {
  const mounts = await mountPointsIn(directory);
  const entries = new Set(['', ...mounts.map((mount) => relative(directory, mount).split('/')[0] ?? '')]);
  const found: SetAside[] = [];
  // Entries that begin with a dot are storage pools, which are listed separately.
  for (const entry of [...entries].filter((one) => !one.startsWith('.'))) {
    for (const file of await namesIn(join(directory, entry))) {
      const one = asSetAside(join(directory, entry, file));
      if (one === undefined || (await trustedEntry(one.path)) === undefined) continue;
      const target = (await unlessMissing(readlink(one.path), 'EINVAL')) ?? '';
      if (asSetAside(target)?.owner !== one.owner) found.push(one);
      else if (await exists(target)) found.push({ ...one, path: target, link: one.path });
    }
  }
  return found;
}

function asSetAside(path: string): SetAside | undefined {
  const [, name, owner = '', time = ''] = SET_ASIDE_NAME.exec(basename(path)) ?? [];
  return name === undefined ? undefined : { name, owner, time, path };
}
