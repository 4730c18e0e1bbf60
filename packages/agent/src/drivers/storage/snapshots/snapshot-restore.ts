/** Creates a volume from one part of a snapshot on this host. */

import { dirname, join } from 'node:path';
import type { VolumeAction } from '@n3x/core/ports/volumes';
import { link, mkdir } from '../../../base/disk.ts';
import { DriverFailure } from '../../../base/failure.ts';
import { requirePoolSpace } from '../copy/copy-link.ts';
import { confine } from '../folders/confine.ts';
import { linkWhole } from '../folders/tools.ts';
import { copyData } from '../images/image-data.ts';
import { DirectoryPool } from '../pools/directory-pool.ts';
import { IMAGE_FILE, usableFreeBytes } from '../pools/pool-driver.ts';
import { pooledPath } from '../volumes/site.ts';
import { copyDurably } from '../volumes/site-moves.ts';
import { measureFolder } from '../volumes/volume-data.ts';
import type { VolumeStore } from '../volumes/volume-store.ts';
import type { FolderPart } from './folder-part.ts';
import type { SnapshotStore } from './snapshot-store.ts';
import { isFirmwareVolume } from './view-choice.ts';

const MIB = 1_048_576;

type Restore = Extract<VolumeAction, { type: 'restore' }>;

async function restoreFolder(
  store: VolumeStore,
  { volume, from, mayUseUp }: Restore,
  folder: FolderPart,
  pool: string,
) {
  if (folder.record.isLeftOut === true && volume.declared?.isShared !== true) {
    const message = `the snapshot ${from.snapshot} has no files of ${volume.name}, because others used that folder too: restore a backup`;
    throw new DriverFailure('Unsupported', message, false);
  }
  const isBorrowed = (mayUseUp && folder.tree !== undefined && pool === volume.pool) || undefined;
  await store.make({ ...volume, isBorrowed }, async (_, directory) => {
    const files = pooledPath(directory, true);
    await mkdir(dirname(files), 0o700);
    const source = await folder.source();
    await using confined = source.zfs === undefined ? undefined : await confine({ source });
    if (isBorrowed) await linkWhole(source.path, files);
    else await copyDurably(confined?.source ?? source.path, files);
    await folder.confirm();
    return await measureFolder(directory, files);
  });
}

/** Performs a `restore`, unless the volume exists. Rejects with a `DriverFailure` or a system error. */
export async function restoreVolume(store: VolumeStore, snapshots: SnapshotStore, action: Restore): Promise<void> {
  const { from, mayUseUp } = action;
  // If the part of a folder is an image, it is a share of release 0.5.0. Its next start unpacks it.
  const volume = action.volume.fsType === 'folder' ? { ...action.volume, fsType: 'share' as const } : action.volume;
  const find = async () => {
    const part = await snapshots.part(from);
    if (part !== undefined) return part;
    throw new DriverFailure('VolumeMissing', `this host does not have the snapshot ${from.snapshot}`, true);
  };
  if ((await store.find(volume)) !== undefined) return;
  const part = await find();
  if (part.folder !== undefined) return await restoreFolder(store, action, part.folder, part.pool);
  const { bytes = 0, usedBytes = 0 } = (await part.driver.size(part.directory)) ?? {};
  const isCopy = part.driver instanceof DirectoryPool && (await part.driver.abilities()).snapshots === 'copy';
  if (
    mayUseUp &&
    isCopy &&
    part.driver === store.driver(volume.pool) &&
    bytes === volume.sizeMib * MIB &&
    !isFirmwareVolume(volume)
  ) {
    return await store.make({ ...volume, isBorrowed: true }, async (_, directory) => {
      await link(join(part.directory, IMAGE_FILE), join(directory, IMAGE_FILE));
      return volume.sizeMib;
    });
  }
  if (part.pool === volume.pool) return await store.restore(volume, async () => (await find()).directory);
  // The volume has moved to another pool since the snapshot, so the data must be copied.
  await store.make(volume, async (driver, directory) => {
    if (bytes === 0) throw new DriverFailure('VolumeMissing', `the snapshot ${from.snapshot} is gone`, true);
    requirePoolSpace(`volume ${volume.name}`, volume.pool, await usableFreeBytes(driver), usedBytes);
    await driver.create(directory, Math.max(bytes, volume.sizeMib * MIB));
    await copyData(part, { driver, directory }, bytes);
    return volume.sizeMib;
  });
}
