/** Finds out who else uses the path at which a guest keeps data, and whether a volume may lie there at all. */

import { dirname, join, relative } from 'node:path';
import type { DataPlace } from '@n3x/core/model/volume/data-place';
import { isBelow, isOnDisk } from '@n3x/core/model/volume/data-place';
import { isSystemPath } from '@n3x/core/model/volume/place-role';
import { lstat, readFile } from '../../../base/disk.ts';
import { unlessGone } from '../../../base/files.ts';
import { isInMemory } from '../../../base/in-memory.ts';
import {
  bindMountOf,
  configuredMounts,
  isOnRemoteMount,
  listMounts,
  mountOf,
  mountPointsIn,
  throughWidestMount,
  ZFS_CONTROL,
} from '../../../base/mounts.ts';
import { nearestExisting } from '../../host/space.ts';
import type { Layout } from '../../microvm/layout.ts';
import { findMissingMount } from '../../microvm/place-state.ts';
import { readPlacesRecord } from '../../microvm/places-file.ts';
import { readShareSources } from '../../microvm/virtiofs.ts';
import { SUBVOLUME_INODE } from '../folders/file-system-snapshot.ts';
import { runTool } from '../folders/tools.ts';
import type { Pool } from '../pools/pool.ts';
import { isBoundary } from '../volumes/site.ts';
import type { FoundVolume } from '../volumes/volume-data.ts';

/** The programs that serve a guest's folder. */
const GUEST_PROGRAMS = /virtiofsd|qemu|microvm|cloud-hyp|crosvm|lkvm|alioth/;

async function realPathOf(path: string): Promise<string> {
  const nearest = await nearestExisting(path);
  return join(await throughWidestMount(nearest), relative(nearest, path));
}

/** The paths of a guest's images and shares. One that n3x does not manage may write to each of its shares. */
async function pathsOf(layout: Layout, name: string): Promise<Pick<DataPlace, 'path' | 'readOnly'>[]> {
  const { places } = await readPlacesRecord(layout, name);
  if (places !== undefined) return places.filter((place) => isOnDisk(place) && place.isRemote !== true);
  const runner = await layout.readLink(name, 'current');
  return runner === undefined ? [] : (await readShareSources(runner)).map((path) => ({ path }));
}

/**
 * Returns a microVM of this host that uses an absolute path, a part of it, or writes to a folder above it. `isOwner`
 * recognises the VM that the path belongs to.
 */
export async function findOtherGuest(
  layout: Layout,
  path: string,
  isOwner: (name: string) => boolean | Promise<boolean>,
): Promise<string | undefined> {
  const real = await realPathOf(path);
  const mounts = await listMounts();
  for (const name of await layout.names()) {
    if (await isOwner(name)) continue;
    for (const { path: theirs, readOnly } of await pathsOf(layout, name)) {
      // A dead file server must not hold this up.
      if (!theirs.startsWith('/') || theirs.startsWith('/nix/store') || isOnRemoteMount(theirs, mounts)) continue;
      const other = await realPathOf(theirs);
      if (isBelow(other, real) || (readOnly !== true && isBelow(real, other))) return name;
    }
  }
  return undefined;
}

/** Whether a guest that has not started with a volume uses its site. */
export async function isUsedByOthers(layout: Layout, { uid, site }: FoundVolume): Promise<boolean> {
  const hasVolume = async (name: string) =>
    (await readPlacesRecord(layout, name)).attached.some((one) => one.uid === uid);
  return site !== undefined && (await findOtherGuest(layout, site.path, hasVolume)) !== undefined;
}

/** Returns the name of a program of the host that has a file in a folder open for writing. */
async function findWriter(folder: string): Promise<string | undefined> {
  const pattern = `${folder.replace(/[*?[\\]/g, '\\$&')}/*`;
  // The mode of such a link is the mode in which the file is open. Processes end meanwhile, so errors do not count.
  const script = 'find /proc/[0-9]*/fd -maxdepth 1 -lname "$0" -perm -u=w -printf "%h\\n" 2>/dev/null | uniq';
  for (const directory of (await runTool(['/bin/sh', '-c', script, pattern])).split('\n').filter(Boolean)) {
    const program = (await unlessGone(readFile(join(dirname(directory), 'comm'), 'utf8')))?.trim();
    if (program !== undefined && !GUEST_PROGRAMS.test(program)) return program;
  }
  return undefined;
}

/** Says how the host seems to use a folder, as text that follows the folder's name. */
export async function hostUseText(folder: string, isInVmDirectory: boolean): Promise<string | undefined> {
  const writer = await findWriter(folder);
  if (writer !== undefined) return `is also written by the program ${writer} of the host`;
  // Elsewhere, such a mount is usually that of impermanence.
  const mount = isInVmDirectory ? await mountOf(folder) : undefined;
  if (mount?.point === folder && mount.root !== '/' && (await lstat(folder)).ino !== SUBVOLUME_INODE)
    return `is a bind mount of the host's folder ${mount.root}`;
  const bound = (await isBoundary(folder)) ? undefined : await bindMountOf(folder);
  return bound && `is also mounted at ${bound}`;
}

/** Says why no volume can lie at an absolute path without links, with advice, as text that follows the place's name. */
export async function siteProblem(layout: Layout, pools: readonly Pool[], path: string): Promise<string | undefined> {
  const smaller = 'share a folder that is only for this guest instead';
  if (isSystemPath(path)) return `leads to ${path}, which belongs to the host's system: ${smaller}`;
  if (isOnRemoteMount(path, await listMounts()))
    return 'is on a network file system: if all hosts mount it, run `n3xctl vm update VM --shared-storage PATH`';
  const unmounted = await findMissingMount(path);
  if (unmounted !== undefined) return `is on ${unmounted}, which is not mounted: mount it`;
  const real = await realPathOf(path);
  for (const own of [layout.stateDir, ...pools.map((pool) => pool.path)])
    if (isBelow(await realPathOf(own), real))
      return `contains ${own}, where n3x keeps the data of other guests: ${smaller}`;
  const inner = [...(await mountPointsIn(path)), ...(await configuredMounts())].find(
    (one) => one !== path && isBelow(one, path) && !isBelow(one, join(path, ZFS_CONTROL)),
  );
  if (inner !== undefined)
    return `contains the mount point ${inner}, whose files no copy would have: mount that elsewhere, and give the guest a second share for it`;
  if ((await isInMemory(await nearestExisting(path))) && !(await isInMemory(layout.stateDir)))
    return 'is in memory, so a reboot would delete its data: put it on a disk';
  return undefined;
}
