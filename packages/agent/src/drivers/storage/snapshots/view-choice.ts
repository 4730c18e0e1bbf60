/**
 * Chooses which volumes of a snapshot become views instead of images. A view reads the snapshot's data from the volume
 * itself (volume-view.ts). docs/internals/decisions/changed-blocks.md has the measurements.
 */

import { isMachineVolume } from '@n3x/core/model/vm/boot-limits';
import type { HostVolume } from '@n3x/core/model/volume/volume';
import { holdsFiles } from '@n3x/core/model/volume/volume';
import { hasDiskControl } from '../../guests/guest-pause.ts';
import type { RunningGuest } from '../../guests/running-guests.ts';
import { DirectoryPool } from '../pools/directory-pool.ts';
import type { FoundVolume } from '../volumes/volume-data.ts';
import { isCopied } from '../volumes/volume-data.ts';
import { type DriveSource, deviceSource, fileSource } from './drive-source.ts';
import type { MirrorSource } from './mirror-source.ts';
import { type Drive, drivesOf } from './viewed-volumes.ts';

/** An image counts as fragmented if its reflink would make the guest wait for longer than this many ms. */
const REFLINK_MS_MAX = 50;
/** Maximum number of volumes that are remembered as fragmented. */
const FRAGMENTED_MAX = 4_096;

/**
 * Whether a volume holds the UEFI variables or the state of a TPM. Such volumes are small, and are not disks in QEMU.
 */
export function isFirmwareVolume(volume: Pick<HostVolume, 'name' | 'fsType'>): boolean {
  return volume.fsType === 'none' && isMachineVolume(volume);
}

/** Whether a volume is a disk of its guest, and a file. */
export function isDiskFile({ driver, stamp }: FoundVolume): boolean {
  return driver instanceof DirectoryPool && !holdsFiles(stamp.fsType) && !isFirmwareVolume(stamp);
}

export async function isFragmented({ driver, directory }: FoundVolume): Promise<boolean> {
  return (await driver.snapshotMs(directory)) > REFLINK_MS_MAX;
}

/** The disks of a stopped guest that a backup reads in place, because a snapshot would be a full copy. */
export async function filesToView(volumes: readonly FoundVolume[]): Promise<FoundVolume[]> {
  const files: FoundVolume[] = [];
  for (const volume of volumes) if (isDiskFile(volume) && (await isCopied(volume))) files.push(volume);
  return files;
}

/**
 * Selects the drives of a running guest that QEMU captures itself, because a snapshot in their pool would be slow:
 * - Fragmented files. `fragmented` caches their uids, because counting extents takes time too.
 * - Mirrors, and files whose snapshot is a full copy.
 *
 * `mayStayView` says that the snapshot is read only once, and so needs no image.
 */
export async function drivesToView(
  guest: RunningGuest,
  { volumes, mirrors }: { readonly volumes: readonly FoundVolume[]; readonly mirrors: readonly MirrorSource[] },
  { mayStayView, fragmented }: { readonly mayStayView: boolean; readonly fragmented: Set<string> },
): Promise<Drive[]> {
  if (!(await hasDiskControl(guest))) return [];
  const slowDrives: DriveSource[] = [];
  for (const mirror of mirrors) if (!isFirmwareVolume(mirror.volume)) slowDrives.push(await deviceSource(mirror));
  for (const volume of volumes.filter(isDiskFile)) {
    const { uid } = volume;
    if (await isCopied(volume)) {
      slowDrives.push(fileSource(volume, true));
    } else if (fragmented.has(uid) || (await isFragmented(volume))) {
      if (fragmented.size >= FRAGMENTED_MAX) fragmented.clear();
      fragmented.add(uid);
      slowDrives.push(fileSource(volume, false));
    }
  }
  return slowDrives.length === 0 ? [] : await drivesOf(guest, slowDrives, mayStayView);
}
