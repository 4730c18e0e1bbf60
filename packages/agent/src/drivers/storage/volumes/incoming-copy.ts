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
import { bytesToFill } from '../pools/pool-driver.ts';
import type { VolumeStore } from './volume-store.ts';

/** The copy of one volume on the receiver of a live migration. */
export interface IncomingCopy {
  readonly volume: HostVolume;
  readonly image: CopyImage;
  /** Whether a copy by ranges fills it, and QEMU only sends the guest's later writes. Otherwise it is empty. */
  readonly isCompared: boolean;
}

/**
 * Creates a copy in its full size, with the move's index as its epoch. Rejects with a `DriverFailure` or a system
 * error.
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
  const isBased = base?.driver === driver && !isMachineVolume(volume) && (await fits(base, imageBytes));
  const isShared = isBased && (await driver.abilities()).snapshots === 'instant';
  requirePoolSpace(`volume ${volume.name}`, volume.pool, await bytesToFill(driver), isShared ? 0 : usedBytes);
  await image.claim({ ...volume, epoch: move, imageBytes });
  if (isBased) {
    await driver.clone({ from: base.directory, to: directory });
    await driver.grow(directory, imageBytes);
  } else await driver.create(directory, imageBytes);
  // QEMU's own copy zeroes every hole. LVM and ZFS store those zeros, so the volume would take its whole size.
  const isCompared = isBased || (driver instanceof DevicePool && !isMachineVolume(volume));
  // The receipt makes a copy by ranges reuse this image, which QEMU has open.
  if (isCompared)
    await writeReceipt(directory, { format: 1, imageBytes, base: isBased ? base.ref : undefined, doneBytes: 0 });
  if ((await driver.size(directory))?.bytes !== imageBytes) {
    throw new DriverFailure(
      'Unsupported',
      `pool ${volume.pool} cannot create volume ${volume.name} with its exact size`,
      false,
    );
  }
  await store.openForRunner(image);
  return { volume, image, isCompared };
}
