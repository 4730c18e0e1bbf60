/** Puts declared volumes where their guest's configuration expects them: a link for an image, a mount for a share. */
import { basename, dirname } from 'node:path';
import type { DriverVm } from '@n3x/core/ports/driver';
import { lstat, mkdir, readlink, rm, rmdir, stat, unlink } from '../../../base/disk.ts';
import { DriverFailure } from '../../../base/failure.ts';
import { unlessCode, unlessMissing } from '../../../base/files.ts';
import { replaceLink } from '../../../base/guarded-files.ts';
import { listMounts, mountPointsIn } from '../../../base/mounts.ts';
import { setEntryAside } from '../../../base/set-aside.ts';
import type { Layout } from '../../microvm/layout.ts';
import { guardedPath, hostPath } from '../../microvm/place-state.ts';
import { changePlacesRecord, readPlacesRecord } from '../../microvm/places-file.ts';
import { IMAGE_FILE } from '../pools/pool-driver.ts';
import { isShareMount, mustGrow, runShare, type VmHost } from '../volumes/share-mounts.ts';
import { placeOf } from '../volumes/volume-places.ts';
import type { FoundVolume, VolumeStore } from '../volumes/volume-store.ts';

/** The folder in a VM's directory in which a release prepares its copy. Only root can enter it. */
export const STAGING = '.n3x-release';

/** Deletes what an interrupted release has copied. */
export function removeStaging(layout: Layout, name: string): Promise<void> {
  return rm(layout.path(name, STAGING), { recursive: true, force: true });
}

async function isVolumeLink(path: string): Promise<boolean> {
  const target = (await unlessMissing(readlink(path), 'EINVAL')) ?? '';
  return basename(target) === IMAGE_FILE && placeOf('', basename(dirname(target))) !== undefined;
}

/** Unmounts the shares of a VM whose guest has ended. Their folders go too, so that nothing starts on an empty one. */
export async function unmountShares(host: VmHost, name: string): Promise<void> {
  for (const { declared, isShare } of (await readPlacesRecord(host.layout, name)).attached) {
    if (!isShare) continue;
    const path = await hostPath(host.layout, name, declared.path);
    const mount = (await listMounts()).findLast(({ point }) => point === path);
    if (mount === undefined || !isShareMount(mount)) continue;
    await runShare(host, 'unmount', [path]);
    await unlessCode(rmdir(path), 'ENOTEMPTY', 'EBUSY');
  }
}

/** Takes all declared volumes out of the directory of a VM whose guest has ended. */
export async function detachDeclared(host: VmHost, name: string): Promise<void> {
  const { layout } = host;
  await unmountShares(host, name);
  await removeStaging(layout, name);
  for (const { declared } of (await readPlacesRecord(layout, name)).attached) {
    const path = layout.path(name, declared.path);
    if (await isVolumeLink(path)) await unlink(path);
  }
}

/** Frees the path of a place, and returns it in full. Data there is set aside, unless it is the very file of `volume`. */
export async function freePlace(layout: Layout, name: string, place: string, volume: FoundVolume): Promise<string> {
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
  else if (!found.isDirectory() || !(await removeIfEmpty(path)))
    await setEntryAside(layout.directory(name), place, name);
  return path;
}

async function removeIfEmpty(directory: string): Promise<boolean> {
  return (
    (await unlessCode(
      rmdir(directory).then(() => true),
      'ENOTEMPTY',
      'EPERM',
    )) ?? false
  );
}

async function mountShare(host: VmHost, volume: FoundVolume, path: string, epoch: number): Promise<void> {
  await mkdir(path, 0o700);
  // Data from another host or from a backup gets a whole check before the kernel reads it.
  const isChecked = volume.epoch === epoch && !(await mustGrow(volume.image, volume.bytes));
  await runShare(host, isChecked ? 'mount' : 'check-and-mount', [volume.image, path]);
}

/**
 * Attaches the declared volumes of a VM that is about to start, and takes out those that it no longer has. Call it before the
 * volumes get their stamps. Rejects with a `DriverFailure` or a system error.
 */
export async function attachDeclared(host: VmHost, store: VolumeStore, vm: DriverVm): Promise<void> {
  const { layout } = host;
  const { name, epoch } = vm;
  const volumes = (vm.volumes ?? []).flatMap((one) => (one.declared ? { ...one, declared: one.declared } : []));
  await detachDeclared(host, name);
  const attached = volumes.map(({ uid, name, declared, fsType }) => ({
    uid,
    name,
    declared,
    isShare: fsType === 'share',
  }));
  await changePlacesRecord(layout, name, { attached });
  for (const volume of volumes) {
    const found = await store.find(volume);
    // The stamp decides what the host mounts, and what a guest may write block by block.
    if (found === undefined || (found.stamp.fsType === 'share') !== (volume.fsType === 'share'))
      throw new DriverFailure(
        'VolumeMissing',
        `volume ${volume.name} of ${name} is not in the pool ${volume.pool}`,
        true,
      );
    await store.openForRunner(found);
    const path = await freePlace(layout, name, volume.declared.path, found);
    await (volume.fsType === 'share' ? mountShare(host, found, path, epoch) : replaceLink(path, found.image));
  }
}
