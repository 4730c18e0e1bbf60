/** Takes and deletes the snapshots with which btrfs and ZFS show a folder at one moment. */

import { randomBytes } from 'node:crypto';
import { dirname, join, relative, resolve } from 'node:path';
import { z } from 'zod';
import { realpath, stat } from '../../../base/disk.ts';
import { exists } from '../../../base/files.ts';
import type { Mount } from '../../../base/mounts.ts';
import { mountOf, throughWidestMount } from '../../../base/mounts.ts';
import type { FolderSource } from '../pools/readable-folder.ts';
import { Helper, runHelper } from './confine.ts';

/** The inode of the root of each subvolume of btrfs. */
export const SUBVOLUME_INODE = 256;

/** A snapshot of the subvolume or dataset that has a folder. `inside` is the folder's absolute path in it. */
export const fileSystemSnapshotSchema = z.object({
  type: z.enum(['btrfs', 'zfs']),
  /** The subvolume's path, or the dataset. */
  of: z.string(),
  /** The snapshot's path, or its full name. */
  name: z.string(),
  inside: z.string(),
});
export type FileSystemSnapshot = z.infer<typeof fileSystemSnapshotSchema>;

/** The subvolume that has a directory. Undefined if no mount shows its root. */
async function subvolumeOf(path: string): Promise<string | undefined> {
  const { dev } = await stat(path);
  for (let at = path; ; at = dirname(at)) {
    const found = await stat(at);
    if (found.dev === dev && found.ino === SUBVOLUME_INODE) return at;
    if (found.dev !== dev || at === '/') return undefined;
  }
}

async function planOnBtrfs(folder: string, mount: Mount, near: string, name: string) {
  const path = await throughWidestMount(folder);
  const of = await subvolumeOf(path);
  if (of === undefined) return undefined;
  const inside = relative(of, path);
  // A snapshot would have an empty directory in place of each subvolume in the folder.
  const nested = await runHelper(`list the subvolumes in ${of}`, ['run', 'btrfs', 'subvolume', 'list', '-o', of]);
  if (nested.some((line) => inside === '' || line.includes(`${inside}/`))) return undefined;
  for (const directory of [near, dirname(path)]) {
    if ((await mountOf(directory))?.device === mount.device)
      return {
        type: 'btrfs',
        of,
        name: join(await realpath(directory), `.${name}`),
        inside: join('/', inside),
      } as const;
  }
  return undefined;
}

/**
 * Names a new snapshot for a folder. Undefined if its file system cannot take one. On btrfs, it lies in the directory
 * `near` if it can, and otherwise beside the folder.
 */
export async function planSnapshot(folder: string, near: string): Promise<FileSystemSnapshot | undefined> {
  const mount = await mountOf(folder);
  const name = `n3x-snapshot-${randomBytes(6).toString('hex')}`;
  if (mount?.type === 'btrfs') return await planOnBtrfs(folder, mount, near, name);
  if (mount?.type !== 'zfs') return undefined;
  return {
    type: 'zfs',
    of: mount.source,
    name: `${mount.source}@${name}`,
    inside: join(mount.root, relative(mount.point, folder)),
  };
}

/** Starts the program that takes a snapshot at its `ask`. */
export async function prepareSnapshot({ type, of, name }: FileSystemSnapshot): Promise<Helper> {
  const command = type === 'zfs' ? ['zfs', 'snapshot', name] : ['btrfs', 'subvolume', 'snapshot', '-r', of, name];
  const helper = new Helper(`take a snapshot of ${of}`, ['at-signal', ...command]);
  await helper.line();
  return helper;
}

/** Where a snapshot has its folder. */
export function sourceOf({ type, name, inside }: FileSystemSnapshot): FolderSource {
  return type === 'zfs' ? { zfs: name, path: inside } : { path: resolve(name, `.${inside}`) };
}

/** Deletes a snapshot, if it exists. */
export async function deleteSnapshot({ type, name }: FileSystemSnapshot): Promise<void> {
  const what = `delete the snapshot ${name}`;
  // A pool that is not imported must not count as a snapshot that is gone.
  const destroy =
    'zfs list "$(echo "$0" | sed "s,[/@].*,,")" >/dev/null && { ! zfs list "$0" >/dev/null 2>&1 || zfs destroy -d "$0"; }';
  if (type === 'zfs') await runHelper(what, ['run', '/bin/sh', '-c', destroy, name]);
  else if (await exists(name)) await runHelper(what, ['run', 'btrfs', 'subvolume', 'delete', name]);
}
