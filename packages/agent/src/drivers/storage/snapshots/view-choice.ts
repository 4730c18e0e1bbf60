/** Which volumes of a snapshot become views. docs/internals/decisions/changed-blocks.md has the figures. */
import { isMachineVolume } from '@n3x/core/model/vm/boot-limits';
import type { HostVolume } from '@n3x/core/model/volume/volume';
import { hasViews, showsViews } from '../../guests/disk-views.ts';
import { withControl } from '../../guests/guest-pause.ts';
import type { RunningGuest } from '../../guests/running-guests.ts';
import { DirectoryPool } from '../pools/directory-pool.ts';
import type { FoundVolume } from '../volumes/volume-store.ts';
import { type DriveSource, deviceSource, fileSource } from './drive-source.ts';
import type { MirrorSource } from './mirror-source.ts';
import { type Drive, drivesOf } from './viewed-volumes.ts';

/** An image counts as fragmented if its reflink would make the guest wait for longer than this many ms. */
const REFLINK_MS_MAX = 50;
/** Maximum number of volumes that are remembered as fragmented. */
const FRAGMENTED_MAX = 4_096;

/** Whether a volume has the variables of UEFI or the state of a TPM. Those are small, and no disks of QEMU. */
export function isOfMachine(volume: Pick<HostVolume, 'name' | 'fsType'>): boolean {
  return volume.fsType === 'none' && isMachineVolume(volume);
}

/** Whether a volume is a disk of its guest, and a file. */
function isDiskFile({ driver, stamp }: FoundVolume): boolean {
  return driver instanceof DirectoryPool && stamp.fsType !== 'share' && !isOfMachine(stamp);
}

/** Whether each snapshot of a volume is a full copy. */
async function isCopied({ driver }: FoundVolume): Promise<boolean> {
  return (await driver.abilities()).snapshots === 'copy';
}

/** The disks of a stopped guest that a backup reads in place, because a snapshot would be a full copy. */
export async function filesToView(volumes: readonly FoundVolume[]): Promise<FoundVolume[]> {
  const files: FoundVolume[] = [];
  for (const volume of volumes) if (isDiskFile(volume) && (await isCopied(volume))) files.push(volume);
  return files;
}

/**
 * The drives of a running guest whose moment QEMU fixes. `fragmented` remembers uids, because counting extents takes time too.
 * A lasting full copy is left to a mirror job, which cannot harm the guest. But QEMU refuses that beside a view.
 */
export async function drivesToView(
  guest: RunningGuest,
  { volumes, mirrors }: { readonly volumes: readonly FoundVolume[]; readonly mirrors: readonly MirrorSource[] },
  { mayStayView, fragmented }: { readonly mayStayView: boolean; readonly fragmented: Set<string> },
): Promise<Drive[]> {
  if (guest.hypervisor !== 'qemu') return [];
  const slow: DriveSource[] = [];
  let isView: boolean | undefined;
  const staysView = async () => {
    isView ??= mayStayView && (await withControl(guest, showsViews));
    return isView;
  };
  const avoidsMirrorJob = async () => (await staysView()) || (await withControl(guest, (control) => hasViews(control)));
  for (const mirror of mirrors) {
    if (!isOfMachine(mirror.volume) && (await avoidsMirrorJob())) slow.push(await deviceSource(mirror));
  }
  for (const volume of volumes.filter(isDiskFile)) {
    const { uid, driver, directory } = volume;
    if (await isCopied(volume)) {
      if (await avoidsMirrorJob()) slow.push(fileSource(volume));
    } else if (fragmented.has(uid) || (await driver.snapshotMs(directory)) > REFLINK_MS_MAX) {
      if (fragmented.size >= FRAGMENTED_MAX) fragmented.clear();
      fragmented.add(uid);
      slow.push(fileSource(volume));
    }
  }
  return slow.length === 0 ? [] : await drivesOf(guest, slow, await staysView());
}
