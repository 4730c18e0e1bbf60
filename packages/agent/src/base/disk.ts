/**
 * Wraps the functions of `node:fs/promises` with a limit on concurrent calls for each disk. Node runs them in a small
 * thread pool, which Raft's log and the fencing watchdog need too. A call into a dead disk or file server blocks its
 * thread, so without the limit one hanging storage pool would cost the host its lease.
 */

import fs, { type FileHandle } from 'node:fs/promises';
import { join } from 'node:path';
import { Slots } from './slots.ts';
import { type DiskCall, TreeEntry } from './tree.ts';

export { constants, type FileHandle } from 'node:fs/promises';

export { O_PATH } from './tree.ts';

/** Node's threads for files. `bin/threads.mjs` asks for more than the usual four. */
const THREADS = Number(process.env['UV_THREADPOOL_SIZE']) || 4;
/** The disks that may hang share three quarters of the threads. */
const SHARED_SLOTS = new Slots(Math.max(1, Math.floor(THREADS * 0.75)));
/** Maximum number of concurrent calls on one disk. Copies make up to three, and a poll of the pool needs one. */
const CALLS_MAX = THREADS > 6 ? 4 : 2;

const FILE_METHODS = [
  'read',
  'readFile',
  'write',
  'writeFile',
  'truncate',
  'sync',
  'datasync',
  'stat',
  'close',
] as const;

interface Disk {
  readonly slots: Slots;
  /** The running calls of `open` and `mkdir`, which take no time on a healthy disk. */
  readonly short: Set<Promise<unknown>>;
}

/** The registered disks, by their directory with a final slash. */
const disks = new Map<string, Disk>();

/**
 * Registers a directory as a disk that may hang, with its own limit. If such directories are nested, the innermost one
 * applies.
 */
export function registerDisk(directory: string): void {
  const key = join(directory, '/');
  if (!disks.has(key)) disks.set(key, { slots: new Slots(CALLS_MAX), short: new Set() });
}

function diskOf(path: unknown): Disk | undefined {
  if (typeof path !== 'string') return undefined;
  const inside = `${path}/`;
  let found = '';
  for (const key of disks.keys()) if (key.length > found.length && inside.startsWith(key)) found = key;
  return disks.get(found);
}

/** Runs a call within the limit of its disk, if it has one. With `isShort`, {@link shortCallsEnded} waits for it. */
function onDisk<T>(disk: Disk | undefined, call: () => Promise<T>, isShort = false): Promise<T> {
  if (disk === undefined) return call();
  const work = disk.slots.run(() => SHARED_SLOTS.run(call));
  if (!isShort) return work;
  disk.short.add(work);
  return work.finally(() => disk.short.delete(work));
}

/** Resolves when the running calls of `open` and `mkdir` on a disk have ended. Reads may still work where these hang. */
export async function shortCallsEnded(directory: string): Promise<void> {
  await Promise.allSettled(diskOf(directory)?.short ?? []);
}

/** Wraps one of Node's functions in the limit. `pathArgument` is the position of the path that decides its disk. */
function limited<Name extends Exclude<keyof typeof fs, 'constants'>>(name: Name, pathArgument = 0): (typeof fs)[Name] {
  return new Proxy(fs[name], {
    apply: (_function, _this, args) =>
      onDisk(diskOf(args[pathArgument]), () => Reflect.apply(fs[name], fs, args), name === 'mkdir'),
  });
}

/** Node's functions that read. */
export const access = limited('access');
export const lstat = limited('lstat');
export const opendir = limited('opendir');
export const readdir = limited('readdir');
export const readFile = limited('readFile');
export const readlink = limited('readlink');
export const realpath = limited('realpath');
export const stat = limited('stat');
export const statfs = limited('statfs');

/** Node's functions that change a file. */
export const appendFile = limited('appendFile');
export const chmod = limited('chmod');
export const chown = limited('chown');
export const copyFile = limited('copyFile', 1);
export const lchown = limited('lchown');
export const lutimes = limited('lutimes');
export const truncate = limited('truncate');
export const writeFile = limited('writeFile');

/** Node's functions that change a directory. */
export const link = limited('link');
export const mkdir = limited('mkdir');
export const mkdtemp = limited('mkdtemp');
export const rename = limited('rename');
export const rmdir = limited('rmdir');
export const symlink = limited('symlink', 1);
export const unlink = limited('unlink');

/** Node's `open`. Calls on the file count for its disk too. */
export async function open(...args: Parameters<typeof fs.open>): Promise<FileHandle> {
  const disk = diskOf(args[0]);
  const file = await onDisk(disk, () => fs.open(...args), true);
  if (disk === undefined) return file;
  for (const name of FILE_METHODS) {
    const method = file[name];
    Reflect.set(file, name, (...given: unknown[]) => onDisk(disk, () => Reflect.apply(method, file, given)));
  }
  return file;
}

function callsOn(path: string): DiskCall {
  const disk = diskOf(path);
  return (call) => onDisk(disk, call);
}

/** Opens a directory for a walk that follows no link and stays on its file system. */
export function openTree(path: string): Promise<TreeEntry> {
  return TreeEntry.root(callsOn(path), path);
}

/**
 * Like Node's `rm`, which would occupy all threads and also empty mounted file systems. This version keeps mount points
 * and subvolumes, even at `path` itself, and then rejects with `EBUSY`. Use `recursive` only where nobody else puts
 * files. Otherwise see `set-aside.ts`.
 */
export async function rm(path: string, options: { recursive?: boolean; force?: boolean } = {}): Promise<void> {
  try {
    const found = await lstat(path);
    if (found.isDirectory() && options.recursive === true) await TreeEntry.removeAt(callsOn(path), path);
    else await unlink(path);
  } catch (error) {
    if (options.force !== true || !isGone(error)) throw error;
  }
}

function isGone(error: unknown): boolean {
  return error instanceof Error && 'code' in error && error.code === 'ENOENT';
}
