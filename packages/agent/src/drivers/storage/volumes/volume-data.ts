/**
 * Finds, measures and prepares the data of one volume, which is an image or a folder, in its pool or at its site
 * (site.ts). The functions that change it run in the volume's turn (`VolumeStore.change`).
 */

import { dirname, join } from 'node:path';
import type { FolderWay, HostVolume } from '@n3x/core/model/volume/volume';
import type { ObservedVolume } from '@n3x/core/ports/volumes';
import { syncDirectory } from '../../../base/atomic-file.ts';
import { CLOSED_MODE } from '../../../base/close-file.ts';
import { chmod, chown, mkdir, rename, stat } from '../../../base/disk.ts';
import { exists, unlessMissing } from '../../../base/files.ts';
import { mountOf } from '../../../base/mounts.ts';
import type { Owner } from '../../../base/owner.ts';
import { FILES, INDEX, sharesFiles, TREE } from '../folders/folder-tree.ts';
import { mountPointOf, unpackShare } from '../folders/share-image.ts';
import { contentBytes, removeTree } from '../folders/tools.ts';
import { DirectoryPool } from '../pools/directory-pool.ts';
import { requireRoomIn } from '../pools/directory-room.ts';
import type { PoolDriver } from '../pools/pool-driver.ts';
import { IMAGE_FILE } from '../pools/pool-driver.ts';
import type { Site } from './site.ts';
import { locate, OWN, pooledPath, readSite, readUsage, siteFingerprint, writeUsage } from './site.ts';
import type { Sited } from './site-moves.ts';
import { copyDurably } from './site-moves.ts';
import type { Stamp } from './stamp.ts';
import { readStamp, writeStamp } from './stamp.ts';

const MIB = 1_048_576;
/** A folder is measured again after this many ms, and after a hundred times the duration of its last measurement. */
const MEASURE_MS = 60_000;
/** The mode that microvm.nix's host module gives the source of a share. */
export const SOURCE_MODE = 0o775;

/** A volume on the disk. */
export interface FoundVolume extends ObservedVolume {
  readonly image: string;
  readonly directory: string;
  readonly stamp: Stamp;
  readonly driver: PoolDriver;
  /** Size of the image, or of the content of a folder. */
  readonly bytes: number;
  readonly sizeMib: number;
  readonly sited: Sited;
  readonly site: Site | undefined;
  /** Where a folder has its files. Undefined for an image, and during a move between its site and its stash. */
  readonly files?: string | undefined;
}

/** The directory of a volume, and its pool. */
export interface VolumeDirectory extends Pick<HostVolume, 'uid' | 'pool'>, Pick<FoundVolume, 'directory' | 'driver'> {
  readonly poolPath: string;
}

/** Reads a volume. Undefined when its stamp or its data is missing. */
export async function readVolume(at: VolumeDirectory): Promise<FoundVolume | undefined> {
  const { uid, pool, directory, driver } = at;
  const before = await siteFingerprint(directory);
  const stamp = await readStamp(directory);
  if (stamp?.uid !== uid) return undefined;
  const site = await readSite(directory);
  const isFolder = stamp.fsType === 'folder';
  const image = join(directory, IMAGE_FILE);
  const path = isFolder || site !== undefined ? await unlessMissing(locate(directory, site, isFolder)) : image;
  const sited = { uid, directory, pool: at.poolPath, name: stamp.name, isFolder };
  const found = { uid, pool, epoch: stamp.epoch, image, stamp, directory, driver, site, sited };
  const folder = stamp.fsType === 'share' ? await mountPointOf(image) : isFolder ? path : undefined;
  if (folder !== undefined) {
    const usage = await readUsage(directory);
    const { way = 'copy' } = usage ?? {};
    const { usedBytes = 0 } = usage ?? (await driver.size(directory)) ?? {};
    const sizeMib = Math.max(1, Math.ceil(usedBytes / MIB));
    return { ...found, fsType: 'folder', files: folder ?? undefined, way, usedBytes, bytes: sizeMib * MIB, sizeMib };
  }
  const bytes = stamp.sizeMib * MIB;
  const size = path === null ? { bytes, usedBytes: bytes } : path && (await driver.size(directory));
  if (size) return { ...found, ...size, fsType: stamp.fsType, sizeMib: Math.floor(size.bytes / MIB) };
  // The data may have moved between two of these reads.
  const hasMoved =
    before !== (await siteFingerprint(directory)) || stamp.fsType !== (await readStamp(directory))?.fsType;
  return hasMoved ? await readVolume(at) : undefined;
}

/** Whether a snapshot of an image or a folder shares its blocks. That takes one file system for it and its pool. */
export async function sharesBlocks({ driver, image, files }: FoundVolume): Promise<boolean> {
  if (!(driver instanceof DirectoryPool)) return files === undefined;
  return await driver.clonesFrom(files ?? image);
}

/** Whether a snapshot of an image is a full copy. */
export async function isCopied(volume: FoundVolume): Promise<boolean> {
  const { snapshots } = await volume.driver.abilities();
  return (
    snapshots === 'copy' || (snapshots === 'instant' && volume.site !== undefined && !(await sharesBlocks(volume)))
  );
}

/** Measures the folder of the volume in a directory. */
export async function measureFolder(directory: string, folder: string, way?: FolderWay): Promise<number> {
  const began = performance.now();
  const usedBytes = await contentBytes(folder);
  const { type } = (await mountOf(folder)) ?? {};
  const expected = type === 'btrfs' || type === 'zfs' ? type : 'copy';
  await writeUsage(directory, { usedBytes, way: way ?? expected, atMs: Date.now(), tookMs: performance.now() - began });
  return Math.max(1, Math.ceil(usedBytes / MIB));
}

/** Measures a folder again, unless that was done lately. `way` is how its last snapshot was made. */
export async function remeasure({ directory, files: folder }: FoundVolume, way?: FolderWay): Promise<void> {
  if (folder === undefined) return;
  const last = await readUsage(directory);
  if (last === undefined || Math.abs(Date.now() - last.atMs) > Math.max(MEASURE_MS, 100 * last.tookMs))
    await measureFolder(directory, folder, way ?? last?.way);
  else if (way !== undefined && way !== last.way) await writeUsage(directory, { ...last, way });
}

/** Creates the empty folder of a new volume, as microvm.nix would. Returns its path. */
export async function createFolder(directory: string, owner?: Owner): Promise<string> {
  const files = pooledPath(directory, true);
  await mkdir(files, { recursive: true, mode: 0o700 });
  await chmod(files, SOURCE_MODE);
  if (owner !== undefined) await chown(files, owner.uid, owner.gid);
  for (const path of [files, dirname(files)]) await syncDirectory(path);
  return files;
}

/** Turns the image of a share into a folder. No guest may use it. */
export async function unpack({ directory, driver, stamp, usedBytes }: FoundVolume): Promise<void> {
  const files = pooledPath(directory, true);
  await mkdir(dirname(files), { recursive: true, mode: 0o700 });
  await removeTree(files);
  await requireRoomIn(directory, usedBytes, `the share ${stamp.name}, which becomes a folder,`);
  await unpackShare(await driver.open(directory), files);
  await writeStamp(directory, { ...stamp, fsType: 'folder', sizeMib: await measureFolder(directory, files) });
  await driver.remove(directory);
}

/** Whether a snapshot has a file of a volume too. */
async function isLinked({ directory, stamp, image }: FoundVolume): Promise<boolean> {
  if (stamp.fsType !== 'folder') return (await stat(image)).nlink > 1;
  return (await exists(pooledPath(directory, true))) && (await sharesFiles(pooledPath(directory, true)));
}

/** Makes the files of a borrowed volume its own. It copies them if a snapshot still has them. */
export async function ownFiles(volume: FoundVolume): Promise<void> {
  const { isBorrowed, ...stamp } = volume.stamp;
  if (isBorrowed !== true) return;
  const { directory, sited } = volume;
  const path = pooledPath(directory, sited.isFolder);
  if (await isLinked(volume)) {
    await removeTree(`${path}${OWN}`);
    await copyDurably(path, `${path}${OWN}`);
    // A directory cannot replace another in one step. `locate` finds the copy meanwhile.
    if (sited.isFolder) await rename(path, `${path}.partial`);
  }
  await unlessMissing(rename(`${path}${OWN}`, path));
  await syncDirectory(dirname(path));
  if (sited.isFolder) for (const name of [`${FILES}.partial`, INDEX]) await removeTree(join(directory, TREE, name));
  else await chmod(path, CLOSED_MODE);
  await writeStamp(directory, stamp);
}
