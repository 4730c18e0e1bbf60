/**
 * Moves the data of one volume between its pool, its stash and its site (site.ts). The record is written before each step,
 * and each step can be repeated, so a crash loses nothing. No guest may run with the data meanwhile.
 */

import { basename, dirname, join } from 'node:path';
import { assert } from '@n3x/core/base/assert';
import { syncDirectory } from '../../../base/atomic-file.ts';
import { lstat, mkdir, openTree, rename, rmdir } from '../../../base/disk.ts';
import { DriverFailure } from '../../../base/failure.ts';
import { exists, unlessCode, unlessMissing } from '../../../base/files.ts';
import { replaceLink } from '../../../base/guarded-files.ts';
import { mountOf, throughWidestMount, ZFS_CONTROL } from '../../../base/mounts.ts';
import { setAsideInPlace, unusedPath } from '../../../base/set-aside.ts';
import { findMissingMount, isVacant } from '../../microvm/place-state.ts';
import { contentBytes, copyAttributes, copyWhole, removeTree, runTool, syncFileSystem } from '../folders/tools.ts';
import { requireRoomIn } from '../pools/directory-room.ts';
import { IMAGE_FILE } from '../pools/pool-driver.ts';
import { refuseFolder, subvolumeProblem, whyFixed } from './fixed-folders.ts';
import type { Site } from './site.ts';
import { identityOf, isBoundary, isPooled, locate, newSite, pooledPath, readSite, STASHED, writeSite } from './site.ts';

/** A volume that has, or gets, a site. */
export interface Sited {
  readonly uid: string;
  readonly directory: string;
  /** The directory of its pool. */
  readonly pool: string;
  readonly name: string;
  readonly isFolder: boolean;
}

/** Renames a path, and returns false if that would cross file systems or subvolumes. */
async function tryRename(from: string, to: string): Promise<boolean> {
  const wide = async (path: string) => join(await throughWidestMount(dirname(path)), basename(path));
  const renamed = await unlessCode(
    rename(await wide(from), await wide(to)).then(() => true),
    'EXDEV',
  );
  for (const path of renamed ? [to, from] : []) await syncDirectory(dirname(path));
  return renamed ?? false;
}

/** Copies a path durably. `to` appears only when it is whole. */
export async function copyDurably(from: string, to: string): Promise<void> {
  const partial = `${to}.partial`;
  await removeTree(partial);
  // A confined path has no mount in this namespace.
  const source = await unlessMissing(mountOf(from));
  const sharesBlocks = source?.type === 'btrfs' && source.device === (await mountOf(dirname(to)))?.device;
  if (!sharesBlocks) await requireRoomIn(dirname(to), await contentBytes(from), `the copy of ${from}`);
  try {
    await copyWhole(from, partial);
    await syncFileSystem(partial);
  } catch (error) {
    await removeTree(partial);
    throw error;
  }
  await rename(partial, to);
  await syncDirectory(dirname(to));
}

/** Moves the entries of a directory, except one, into another on the same file system. */
async function moveEntries(from: string, to: string, except?: string): Promise<void> {
  await using tree = await openTree(from);
  for await (const entry of tree.children())
    if (entry.path !== except && !(entry.name === ZFS_CONTROL && (await mountOf(from))?.type === 'zfs'))
      await entry.moveInto(to);
  for (const directory of [to, from]) await syncDirectory(directory);
}

function stashedPath({ stash }: Site): string {
  return join(stash, STASHED);
}

/** Whether the stash is in the folder's own directory. */
export function isInside({ stash, path }: Site): boolean {
  return dirname(stash) === path;
}

/** Points the image of a volume in its pool at the data, wherever that is now. */
async function linkImage({ directory, isFolder }: Sited, target: string): Promise<void> {
  if (!isFolder) await replaceLink(join(directory, IMAGE_FILE), target);
  await syncDirectory(directory);
}

/** Deletes what the directory of a volume has of its data. It first gets a name under which it does not count. */
async function dropPooled(volume: Sited, site: Site): Promise<void> {
  if (!volume.isFolder) return await linkImage(volume, stashedPath(site));
  const files = pooledPath(volume.directory, true);
  await removeTree(`${files}.partial`);
  await unlessMissing(rename(files, `${files}.partial`));
  await unlessMissing(syncDirectory(dirname(files)));
  await removeTree(dirname(files));
}

async function toStash(volume: Sited, site: Site): Promise<void> {
  if (await isPooled(volume.directory, volume.isFolder)) {
    const from = pooledPath(volume.directory, volume.isFolder);
    await removeTree(site.stash);
    await mkdir(site.stash, 0o700);
    await syncDirectory(dirname(site.stash));
    if (!(await tryRename(from, stashedPath(site)))) await copyDurably(from, stashedPath(site));
  }
  await dropPooled(volume, site);
}

/** Moves parked data into the directory of its volume, so that the site has nothing of it. */
export async function toPool(volume: Sited, site: Site): Promise<void> {
  const to = pooledPath(volume.directory, volume.isFolder);
  if (!(await isPooled(volume.directory, volume.isFolder))) {
    if (!(await exists(stashedPath(site)))) return;
    await mkdir(dirname(to), { recursive: true, mode: 0o700 });
    await syncDirectory(volume.directory);
    if (!(await tryRename(stashedPath(site), to))) {
      refuseFolder(await subvolumeProblem(stashedPath(site)));
      await copyDurably(stashedPath(site), to);
    }
  }
  await removeTree(site.stash);
}

async function finishPlacing(volume: Sited, site: Site): Promise<Site> {
  const { path, stash } = site;
  const data = stashedPath(site);
  const isStashed = await exists(data);
  if (isStashed && isInside(site)) {
    await moveEntries(data, path);
    await copyAttributes(data, path);
    await syncDirectory(path);
    await rmdir(data);
  } else if (isStashed) {
    await unlessMissing(rmdir(path));
    await rename(data, path);
  }
  await unlessMissing(rmdir(stash));
  if (isInside(site)) await setModified(path, site);
  await syncDirectory(dirname(stash));
  await linkImage(volume, path);
  return await writeSite(volume.directory, { ...site, state: 'placed', identity: identityOf(await lstat(path)) });
}

async function modifiedAt(path: string): Promise<string | undefined> {
  return (await unlessMissing(lstat(path, { bigint: true })))?.mtimeNs.toString();
}

async function setModified(path: string, { mtimeNs }: Site): Promise<void> {
  if (mtimeNs === undefined) return;
  const seconds = mtimeNs.replace(/\d+/, (digits) => digits.padStart(10, '0').replace(/\d{9}$/, '.$&'));
  await runTool(['touch', '-m', '-d', `@${seconds}`, '--', path]);
  await syncDirectory(path);
}

async function moveToStash(site: Site): Promise<void> {
  const { path, stash } = site;
  const data = stashedPath(site);
  await unlessCode(mkdir(stash, 0o700), 'EEXIST');
  if (isInside(site)) {
    await unlessCode(mkdir(data), 'EEXIST');
    await copyAttributes(path, data);
    await moveEntries(path, data, stash);
    await setModified(data, site);
  } else if (!(await exists(data))) await rename(path, data);
}

/** If the host has made something immutable, the data returns to its path, and this rejects. */
async function finishParking(volume: Sited, site: Site): Promise<Site> {
  const { path, stash } = site;
  const data = stashedPath(site);
  const moving = moveToStash(site).then(() => true);
  if ((await unlessCode(moving, 'EPERM')) === undefined) {
    const mtimeNs = (await exists(data)) ? site.mtimeNs : undefined;
    await finishPlacing(volume, await writeSite(volume.directory, { ...site, state: 'placing', mtimeNs }));
    refuseFolder(`${path} or a file in it is immutable or append-only: clear that with \`chattr -R -i -a\``);
  }
  for (const directory of [stash, dirname(stash)]) await syncDirectory(directory);
  await linkImage(volume, data);
  return await writeSite(volume.directory, { ...site, state: 'parked' });
}

/** Finishes a move that was interrupted, and returns the site. */
export async function settleSite(volume: Sited): Promise<Site | undefined> {
  const site = await readSite(volume.directory);
  if (site === undefined || site.state === 'placed') return site;
  if (site.state === 'parked') {
    if (!(await isPooled(volume.directory, volume.isFolder))) await linkImage(volume, stashedPath(site));
    return site;
  }
  await requireMounted(site.path);
  return await (site.state === 'placing' ? finishPlacing : finishParking)(volume, site);
}

/** Rejects with `VolumeMissing` if the file system of a path is not mounted. */
export async function requireMounted(path: string): Promise<void> {
  const missing = await findMissingMount(path);
  if (missing !== undefined)
    throw new DriverFailure('VolumeMissing', `${path} is on ${missing}, which is not mounted: mount it`, true);
}

/** Clears the pool of files that are not those at the site of a folder. They would count as its data once it is parked. */
export async function clearPooled({ directory, name, pool }: Sited, path: string): Promise<void> {
  const files = pooledPath(directory, true);
  if (!(await isVacant(files))) await setAsideInPlace(files, name, pool, pool, basename(path));
  await removeTree(dirname(files));
  await syncDirectory(directory);
}

/** Takes the data of a placed volume away from its path. Missing data stays missing. It needs no room in the pool. */
export async function stashData(volume: Sited): Promise<Site | undefined> {
  let site = await settleSite(volume);
  if (site?.state === 'placed' && (await locate(volume.directory, site, volume.isFolder)) !== undefined) {
    // The VM's directory is about to go, so there a mount point is renamed with its folder.
    if (site.isInVmDirectory !== true || (await isBoundary(site.path))) refuseFolder(await whyFixed(site.path));
    if (volume.isFolder) await clearPooled(volume, site.path);
    // The path may have become a dataset or a subvolume since.
    const { stash } = await newSite(volume.uid, site.path, 'parking');
    const parking = { ...site, stash, state: 'parking', mtimeNs: await modifiedAt(site.path) } as const;
    site = await finishParking(volume, await writeSite(volume.directory, parking));
  }
  return site;
}

/** Like {@link stashData}, and leaves nothing in the VM's directory. */
export async function park(volume: Sited): Promise<void> {
  const site = await stashData(volume);
  if (site?.state === 'parked' && site.isInVmDirectory === true) await toPool(volume, site);
}

/** Moves a path of the host out of the way, or the entries of a mount point or subvolume. They go into the pool then. */
export async function setForeignAside({ pool, name }: Sited, path: string, beside: string): Promise<void> {
  if (!(await isBoundary(path))) return await setAsideInPlace(path, name, pool, beside);
  await requireRoomIn(pool, await contentBytes(path), `what ${path} has, which n3x sets aside,`);
  // The entries are gathered first, so that nothing is deleted which the host creates during the copy.
  const gathered = join(path, '.n3x-aside');
  const isResumed = await exists(gathered);
  if (!isResumed) await mkdir(gathered, 0o700);
  if (!isResumed) await moveEntries(path, gathered, gathered);
  const kept = await unusedPath(pool, name);
  await mkdir(kept, 0o700);
  await copyDurably(gathered, join(kept, basename(path))).catch(async (error: unknown) => {
    await rmdir(kept);
    throw error;
  });
  await removeTree(gathered);
  if (!(await isVacant(path)))
    throw new DriverFailure('HostError', `${path} has files that are not the guest's: stop what writes there`, true);
}

/** Puts the data of a parked volume at a path, which must be missing or an empty directory. */
export async function place(volume: Sited, path: string, marks: Pick<Site, 'isInVmDirectory'>): Promise<void> {
  const before = await settleSite(volume);
  assert(before?.state !== 'placed', 'a volume is parked before it is placed');
  const next = {
    ...(await newSite(volume.uid, path, 'parked')),
    isOriginal: before?.isOriginal,
    ...marks,
  } as const;
  const keepsStash = before !== undefined && dirname(before.stash) === dirname(next.stash);
  if (before !== undefined && !keepsStash) await toPool(volume, before);
  const site = await writeSite(volume.directory, keepsStash ? { ...next, stash: before.stash } : next);
  await toStash(volume, site);
  const mtimeNs = await modifiedAt(stashedPath(site));
  await finishPlacing(volume, await writeSite(volume.directory, { ...site, state: 'placing', mtimeNs }));
}

/**
 * Gives up the site of a volume that is being removed. Placed data stays where it is. Parked data is set aside if n3x has
 * not made all of it.
 */
export async function leaveSite(volume: Sited): Promise<void> {
  const site = await settleSite(volume);
  if (site?.state !== 'parked') return;
  const parked = await locate(volume.directory, site, volume.isFolder);
  if (site.isOriginal === true || (typeof parked === 'string' && (await subvolumeProblem(parked)) !== undefined)) {
    if (isInside(site)) await toPool(volume, site);
    const data = await locate(volume.directory, site, volume.isFolder);
    const beside = (await isPooled(volume.directory, volume.isFolder)) ? volume.pool : dirname(site.stash);
    if (typeof data === 'string') await setAsideInPlace(data, volume.name, volume.pool, beside, basename(site.path));
  }
  await removeTree(site.stash);
}
