/** Creates the copies of volumes that the receiver of a live migration fills. */

import { isMachineVolume } from '@n3x/core/model/vm/boot-limits';
import type { HostVolume } from '@n3x/core/model/volume/volume';
import { DriverFailure } from '../../../base/failure.ts';
import { requirePoolSpace } from '../copy/copy-link.ts';
import { writeReceipt } from '../copy/copy-receipt.ts';
import type { CopyImage } from '../copy/copy-store.ts';
import type { Receiving } from '../copy/range-receiver.ts';
import { fits } from '../copy/range-receiver.ts';
import { DevicePool } from '../pools/blocks/device-pool.ts';
import { usableFreeBytes } from '../pools/pool-driver.ts';
import type { VolumeStore } from './volume-store.ts';

/** The copy of one volume on the receiver of a live migration. */
export interface IncomingCopy {
  readonly volume: HostVolume;
  readonly image: CopyImage;
  /**
   * Whether n3xd fills it by copying the ranges that differ, so that QEMU only sends the guest's later writes.
   * Otherwise it is empty, and QEMU sends everything.
   */
  readonly isCompared: boolean;
  /** What it has begun as. */
  readonly base?: Receiving['base'];
}

/**
 * Creates a copy in its full size. `move` is the index of the move in the log, and becomes the copy's epoch. `base` is
 * an older snapshot of the volume on this host, which the copy starts from if it can. Rejects with a `DriverFailure` or
 * a system error.
 */
export async function createIncomingCopy(
  store: VolumeStore,
  volume: HostVolume,
  move: number,
  { base, usedBytes }: { readonly base: Receiving['base']; readonly usedBytes: number },
): Promise<IncomingCopy> {
  const image = await store.openCopy(volume, move);
  if (image === undefined || image.isWhole) {
    throw new DriverFailure('CopyBroken', `volume ${volume.name} was received for this move before`, false);
  }
  const { driver, directory } = image;
  const imageBytes = volume.sizeMib * 1_048_576;
  // The base must be in the same pool, and no larger than the volume. UEFI and TPM volumes never use one.
  const usesBase = base?.driver === driver && !isMachineVolume(volume) && (await fits(base, imageBytes));
  const sharesBlocks = usesBase && (await driver.abilities()).snapshots === 'instant';
  requirePoolSpace(`volume ${volume.name}`, volume.pool, await usableFreeBytes(driver), sharesBlocks ? 0 : usedBytes);
  await image.claim({ ...volume, epoch: move, imageBytes });
  if (usesBase) {
    await driver.clone({ from: base.directory, to: directory });
    await driver.grow(directory, imageBytes);
  } else await driver.create(directory, imageBytes);
  // QEMU's own copy zeroes every hole. LVM and ZFS store those zeros, so the volume would take its whole size.
  const isCompared = usesBase || (driver instanceof DevicePool && !isMachineVolume(volume));
  // The receipt records the progress of a copy by ranges. With it, that copy reuses this image, which QEMU has open.
  if (isCompared)
    await writeReceipt(directory, { format: 1, imageBytes, base: usesBase ? base.ref : undefined, doneBytes: 0 });
  if ((await driver.size(directory))?.bytes !== imageBytes) {
    throw new DriverFailure(
      'Unsupported',
      `pool ${volume.pool} cannot create volume ${volume.name} with its exact size`,
      false,
    );
  }
  await store.openForRunner(image);
  return { volume, image, isCompared, ...(usesBase && { base }) };
}
