/**
 * Lists and searches the mount points that n3xd sees. The kernel lists them without asking their file systems, so a
 * dead server holds up nothing.
 */

import { basename, dirname, join, relative } from 'node:path';
import { isBelow } from '@n3x/core/model/volume/data-place';
import { openTree, readFile, realpath } from './disk.ts';
import { DriverFailure } from './failure.ts';
import { readIfThere, unlessMissing } from './files.ts';

/** The directory in the root of a dataset below which ZFS mounts its snapshots. It is no part of the dataset's files. */
export const ZFS_CONTROL = '.zfs';

/** A mounted file system. */
export interface Mount {
  readonly point: string;
  readonly options: readonly string[];
  readonly type: string;
  readonly source: string;
  /** The device number of the file system. */
  readonly device: string;
  /** The folder of the file system that is mounted. It is `/`, except for bind mounts and subvolumes. */
  readonly root: string;
}

/** Decodes the octal escapes that mountinfo and fstab use for white space and backslashes. */
function unescaped(field = ''): string {
  return field.replace(/\\([0-7]{3})/g, (_escape, octal: string) => String.fromCharCode(Number.parseInt(octal, 8)));
}

/** All mounts, oldest first: proc_pid_mountinfo(5). */
export async function listMounts(): Promise<Mount[]> {
  const lines = (await readFile('/proc/self/mountinfo', 'utf8')).trimEnd().split('\n');
  return lines.map((line) => {
    const fields = line.split(' ');
    const [type = '', source] = fields.slice(fields.indexOf('-') + 1);
    const [, , device = '', root, point, options = ''] = fields;
    return {
      point: unescaped(point),
      options: options.split(','),
      type,
      source: unescaped(source),
      device,
      root: unescaped(root),
    };
  });
}

/** The mount points in fstab(5), mounted or not. NixOS lists all of its `fileSystems` there. */
export async function configuredMounts(): Promise<string[]> {
  const lines = ((await readIfThere('/etc/fstab')) ?? '').split('\n');
  return lines.flatMap((line) => /^\s*[^#\s]\S*\s+(\/\S*?)\/*\s/.exec(line)?.[1] ?? []).map(unescaped);
}

/**
 * Returns the mount points at or below `path`, including bind mounts and mounted files. Each is listed once, and after
 * its parents. All begin with `path`, even if it leads through a symbolic link. Empty when `path` does not exist.
 */
export async function mountPointsIn(path: string): Promise<string[]> {
  const real = await unlessMissing(realpath(path));
  if (real === undefined) return [];
  const inside = join(real, '/');
  const points = (await listMounts()).map(({ point }) => point);
  const found = points.filter((point) => point === real || point.startsWith(inside));
  return [...new Set(found)].sort().map((point) => join(path, point.slice(real.length)));
}

function containingMount(mounts: readonly Mount[], realPath: string): Mount | undefined {
  return mounts
    .filter(({ point }) => isBelow(realPath, point))
    .sort((a, b) => a.point.length - b.point.length)
    .at(-1);
}

/** The mount that contains `path`, which must exist. */
export async function mountOf(path: string): Promise<Mount | undefined> {
  return containingMount(await listMounts(), await realpath(path));
}

/**
 * Returns the path of a directory in the mount that shows the most of its file system. Files cannot be renamed between
 * two mounts, and impermanence gives each of its folders one.
 */
export async function throughWidestMount(directory: string): Promise<string> {
  const real = await realpath(directory);
  const mounts = await listMounts();
  const containing = containingMount(mounts, real);
  if (containing === undefined || containing.root === '/') return real;
  const inside = join(containing.root, relative(containing.point, real));
  const wider = mounts.filter(({ device, root }) => device === containing.device && isBelow(inside, root));
  for (const mount of wider.sort((a, b) => a.root.length - b.root.length)) {
    const path = join(mount.point, relative(mount.root, inside));
    if (containingMount(mounts, path) === mount && !mount.options.includes('ro')) return path;
  }
  return real;
}

/**
 * Finds a bind mount elsewhere that shows `path`, or a part of it. Such a mount would keep showing the old files after
 * they have been replaced.
 */
export async function bindMountOf(path: string): Promise<string | undefined> {
  const real = await unlessMissing(realpath(path));
  if (real === undefined) return undefined;
  const mounts = await listMounts();
  const containing = containingMount(mounts, real);
  if (containing === undefined) return undefined;
  // The path as seen from the root of its file system.
  const folder = join(containing.root, relative(containing.point, real));
  return mounts.find(
    ({ device, root, point }) => device === containing.device && isBelow(root, folder) && !isBelow(point, real),
  )?.point;
}

/** Rejects with a `DriverFailure` if a path that a user wants to delete has a mount point, or is mounted elsewhere. */
export async function assertNoMounts(path: string): Promise<void> {
  await using parent = await openTree(dirname(path));
  await using entry = await parent.child(basename(path));
  const mount = entry?.kind === 'file' ? undefined : (await mountPointsIn(path)).at(-1);
  if (mount !== undefined)
    throw new DriverFailure(
      'Collision',
      `${mount} is a mount point, and n3x deletes nothing in it: unmount it first`,
      false,
    );
  const bound = entry?.kind === 'directory' ? await bindMountOf(path) : undefined;
  if (bound !== undefined)
    throw new DriverFailure('Collision', `files in ${path} are still mounted at ${bound}: unmount that first`, false);
}

/** Types of file systems that several hosts can mount at once. */
const REMOTE = /^(?:nfs4?|cifs|smb3|ceph|gfs2|ocfs2|lustre|fuse\.(?:glusterfs|sshfs|ceph-fuse|juicefs|rclone))$/;

/** Whether an absolute path is on a network file system. */
export function isOnRemoteMount(path: string, mounts: readonly Pick<Mount, 'point' | 'type'>[]): boolean {
  const enclosing = mounts.filter(({ point }) => isBelow(path, point));
  // Of two mounts at one point, the later one counts, as with an automount.
  return REMOTE.test(enclosing.sort((a, b) => a.point.length - b.point.length).at(-1)?.type ?? '');
}
