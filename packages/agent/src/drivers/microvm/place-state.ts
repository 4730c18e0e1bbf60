/**
 * Inspects the places of a VM on its host. A place is a path at which a guest keeps data: an image or a shared folder.
 * The path is relative if it lies in the VM's directory.
 */
import { dirname, join } from 'node:path';
import { isBelow } from '@n3x/core/model/volume/data-place';
import { lchown, lstat, mkdir, openTree, realpath } from '../../base/disk.ts';
import { FileRefused } from '../../base/failure.ts';
import { unlessCode, unlessMissing } from '../../base/files.ts';
import { isGuarded } from '../../base/guarded-files.ts';
import { configuredMounts, listMounts } from '../../base/mounts.ts';
import { hasOnly } from '../../base/set-aside.ts';
import { takeDirectory } from './guard-directory.ts';
import type { Layout } from './layout.ts';

/** The absolute path of a place, as the kernel's list of mounts spells it. */
export async function hostPath(layout: Layout, name: string, path: string): Promise<string> {
  return path.startsWith('/') ? path : join(await realpath(layout.directory(name)), path);
}

/** Whether nothing is at a path, or only empty directories. */
export async function isVacant(path: string): Promise<boolean> {
  const found = await unlessMissing(lstat(path));
  if (!found?.isDirectory()) return found === undefined;
  await using tree = await openTree(path);
  return await hasOnly(tree, () => false);
}

/** The mount point of the file system that has a path. */
export async function mountOf(path: string): Promise<string> {
  const enclosingMounts = (await listMounts()).map(({ point }) => point).filter((point) => isBelow(path, point));
  // Each of these is a prefix of the path, so the longest one sorts last.
  return enclosingMounts.sort().at(-1) ?? '/';
}

/** Returns a mount point at or above `path` that the host's configuration declares, but that is not mounted. */
export async function findMissingMount(path: string): Promise<string | undefined> {
  const mounted = new Set((await listMounts()).map(({ point }) => point));
  for (const point of await configuredMounts()) {
    if (point === '/' || !isBelow(path, point) || mounted.has(point)) continue;
    if (!mounted.has((await unlessMissing(realpath(point))) ?? point)) return point;
  }
  return undefined;
}

/**
 * Returns the mount point of a separate file system in a VM's directory that contains a place, or lies inside it. It
 * may not be mounted yet.
 */
export async function findSeparateMount(layout: Layout, name: string, path: string): Promise<string | undefined> {
  const full = await hostPath(layout, name, path);
  const topFolder = await hostPath(layout, name, path.split('/')[0] ?? path);
  const points = [...(await listMounts()).map(({ point }) => point), ...(await configuredMounts())];
  return points.find((point) => isBelow(point, full) || (isBelow(full, point) && isBelow(point, topFolder)));
}

/**
 * Creates the folders between a VM's directory and a place, and gives them to root like that directory, so that root
 * can safely use the path. Returns the absolute path. Rejects with `FileRefused` if a folder is a link.
 */
export async function guardedPath(layout: Layout, name: string, path: string): Promise<string> {
  const { owner } = layout;
  if (path.includes('/')) {
    const parent = await guardedPath(layout, name, dirname(path));
    const isNew = await unlessCode(
      mkdir(parent, 0o755).then(() => true),
      'EEXIST',
    );
    const found = await lstat(parent);
    const mustGuard = owner !== undefined && found.isDirectory() && (isNew === true || !isGuarded(found));
    // Once root owns the entry, its former owner cannot replace it. So check it again after that.
    if (mustGuard) await lchown(parent, process.geteuid?.() ?? 0, -1);
    if (!(await lstat(parent)).isDirectory()) throw new FileRefused(parent, 'is not a directory');
    if (mustGuard) await takeDirectory(parent, owner);
  }
  return await hostPath(layout, name, path);
}
