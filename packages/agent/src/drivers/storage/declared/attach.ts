/**
 * Puts declared volumes where their guest's configuration expects them: a link for an image, a mount for a share (a
 * folder that the guest sees). A volume is "declared" if the guest's configuration names it, and not the VM's spec. Its
 * "place" is that path in the VM's directory.
 */
import { basename, dirname } from 'node:path';
import type { AttachedVolume } from '@n3x/core/model/volume/volume';
import type { DriverVm } from '@n3x/core/ports/driver';
import { lstat, mkdir, openTree, readlink, rm, rmdir, stat, unlink } from '../../../base/disk.ts';
import { DriverFailure } from '../../../base/failure.ts';
import { unlessCode, unlessMissing } from '../../../base/files.ts';
import { replaceLink } from '../../../base/guarded-files.ts';
import { type Mount, mountPointsIn } from '../../../base/mounts.ts';
import { hasOnly, setEntryAside } from '../../../base/set-aside.ts';
import type { Layout } from '../../microvm/layout.ts';
import { guardedPath, hostPath } from '../../microvm/place-state.ts';
import { changePlacesRecord, readPlacesRecord } from '../../microvm/places-file.ts';
import { IMAGE_FILE } from '../pools/pool-driver.ts';
import {
  hasFailed,
  mountPointOf,
  mustGrow,
  runShare,
  shareMountAt,
  unwrittenBytes,
  type VmHost,
} from '../volumes/share-mounts.ts';
import { placeOf } from '../volumes/volume-places.ts';
import type { FoundVolume, VolumeStore } from '../volumes/volume-store.ts';

/**
 * The folder in a VM's directory in which a release, which turns a volume back into a plain file or folder, prepares
 * its copy. Only root can enter it.
 */
export const STAGING = '.n3x-release';

/** Deletes what an interrupted release has copied. */
export function removeStaging(layout: Layout, name: string): Promise<void> {
  return rm(layout.path(name, STAGING), { recursive: true, force: true });
}

async function isVolumeLink(path: string): Promise<boolean> {
  const target = (await unlessMissing(readlink(path), 'EINVAL')) ?? '';
  return basename(target) === IMAGE_FILE && placeOf('', basename(dirname(target))) !== undefined;
}

/** Returns the shares of a VM's last start, each with its mount if it is still mounted. */
async function attachedShares(layout: Layout, name: string): Promise<{ place: string; mount: Mount | undefined }[]> {
  const shares = [];
  for (const { declared, isShare } of (await readPlacesRecord(layout, name)).attached) {
    if (isShare)
      shares.push({ place: declared.path, mount: await shareMountAt(await hostPath(layout, name, declared.path)) });
  }
  return shares;
}

/** Whether the host has a volume of this VM mounted. */
export async function hasMountedShare(layout: Layout, name: string): Promise<boolean> {
  return (await attachedShares(layout, name)).some(({ mount }) => mount !== undefined);
}

/** The bytes that a guest has written to its shares, and that their pools have yet to take. */
export async function unwrittenShareBytes(layout: Layout, name: string): Promise<number> {
  let bytes = 0;
  for (const { mount } of await attachedShares(layout, name))
    if (mount !== undefined) bytes += await unwrittenBytes(mount);
  return bytes;
}

/** Returns why the writes of a running guest do not reach the volume of a share, and the fix. */
export async function shareProblem(layout: Layout, name: string): Promise<string | undefined> {
  for (const { place, mount } of await attachedShares(layout, name)) {
    if (mount === undefined) return `it runs without the volume of its share ${place}: restart the VM`;
    if (await hasFailed(mount))
      return `its share ${place} no longer accepts writes: check that its pool has free space, and restart the VM`;
  }
  return undefined;
}

/**
 * Unmounts the shares of a VM whose guest has ended, except those in `kept`. Their mount points are removed too, so
 * that no guest starts on an empty folder.
 */
export async function unmountShares(host: VmHost, name: string, kept: readonly string[] = []): Promise<void> {
  for (const { place, mount } of await attachedShares(host.layout, name)) {
    if (mount === undefined || kept.includes(place)) continue;
    await runShare(host, 'unmount', [mount.point]);
    await unlessCode(rmdir(mount.point), 'ENOTEMPTY', 'EBUSY');
  }
}

/**
 * Removes the links and mounts of declared volumes from the directory of a VM whose guest has ended, except the shares
 * in `kept`.
 */
export async function detachDeclared(host: VmHost, name: string, kept: readonly string[] = []): Promise<void> {
  const { layout } = host;
  await unmountShares(host, name, kept);
  await removeStaging(layout, name);
  for (const { declared } of (await readPlacesRecord(layout, name)).attached) {
    const path = layout.path(name, declared.path);
    if (await isVolumeLink(path)) await unlink(path);
  }
}

/**
 * Clears the path of a place for `volume`, and returns the absolute path. Data there is moved aside, unless it is the
 * volume's own file.
 */
export async function clearPlace(layout: Layout, name: string, place: string, volume: FoundVolume): Promise<string> {
  const path = await guardedPath(layout, name, place);
  const found = await unlessMissing(lstat(path));
  if (found === undefined) return path;
  const [mount] = found.isSymbolicLink() ? [] : await mountPointsIn(path);
  if (mount !== undefined)
    throw new DriverFailure(
      'HostError',
      `${mount} is mounted where volume ${volume.stamp.name} of ${name} belongs: unmount it`,
      true,
    );
  const image = await stat(volume.image);
  if ((found.dev === image.dev && found.ino === image.ino) || (await isVolumeLink(path))) await unlink(path);
  // Move anything else aside, except an empty folder.
  else if (!found.isDirectory() || !(await removeIfEmpty(path)))
    await setEntryAside(layout.directory(name), place, name);
  return path;
}

/**
 * Removes a directory that contains no files, and returns whether it did. The tmpfiles rules of a host create such
 * folders at each boot.
 */
async function removeIfEmpty(directory: string): Promise<boolean> {
  await using parent = await openTree(dirname(directory));
  await using tree = await parent.child(basename(directory));
  if (tree === undefined || !(await hasOnly(tree, () => false))) return false;
  await tree.remove();
  return true;
}

async function mountShare(host: VmHost, volume: FoundVolume, path: string, epoch: number): Promise<void> {
  await mkdir(path, 0o700);
  // Data from another host or from a backup has another epoch. It gets a whole check before the kernel reads it.
  const mountAction = volume.epoch === epoch ? 'mount' : 'check-and-mount';
  await runShare(host, (await mustGrow(volume.image, volume.bytes)) ? 'grow-and-mount' : mountAction, [
    volume.image,
    path,
  ]);
}

/**
 * Whether a share is still mounted exactly as a start would mount it, so that the mount can stay. A process of the host
 * may be blocking an unmount.
 */
async function canStayMounted(volume: FoundVolume, path: string): Promise<boolean> {
  const mount = await shareMountAt(path);
  if (mount === undefined || (await mountPointOf(volume.image)) !== path) return false;
  return !(await hasFailed(mount)) && !(await mustGrow(volume.image, volume.bytes));
}

async function findDeclared(store: VolumeStore, volume: AttachedVolume, vm: string): Promise<FoundVolume> {
  const found = await store.find(volume);
  // The type in the volume's `stamp.json` must agree: it decides what the host mounts, and what a guest may write block
  // by block.
  if (found !== undefined && (found.stamp.fsType === 'share') === (volume.fsType === 'share')) return found;
  throw new DriverFailure('VolumeMissing', `volume ${volume.name} of ${vm} is not in the pool ${volume.pool}`, true);
}

/**
 * Attaches the declared volumes of a VM that is about to start, and detaches those that it no longer has. Call it
 * before the volumes' `stamp.json` is updated for this start. Rejects with a `DriverFailure` or a system error.
 */
export async function attachDeclared(host: VmHost, store: VolumeStore, vm: DriverVm): Promise<void> {
  const { layout } = host;
  const { name, epoch } = vm;
  const volumes = [];
  const stillMounted: string[] = [];
  for (const volume of vm.volumes ?? []) {
    const { declared } = volume;
    if (declared === undefined) continue;
    const found = await findDeclared(store, volume, name);
    const isShare = volume.fsType === 'share';
    volumes.push({ uid: volume.uid, name: volume.name, declared, isShare, found });
    if (isShare && (await canStayMounted(found, await hostPath(layout, name, declared.path))))
      stillMounted.push(declared.path);
  }
  await detachDeclared(host, name, stillMounted);
  await changePlacesRecord(layout, name, { attached: volumes.map(({ found: _, ...attached }) => attached) });
  for (const { declared, isShare, found } of volumes) {
    if (stillMounted.includes(declared.path)) continue;
    await store.openForRunner(found);
    const path = await clearPlace(layout, name, declared.path, found);
    await (isShare ? mountShare(host, found, path, epoch) : replaceLink(path, found.image));
  }
}
