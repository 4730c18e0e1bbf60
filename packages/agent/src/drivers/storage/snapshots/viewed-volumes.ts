/** The volumes of a snapshot that a running guest's QEMU shows as views, because their pool would be slow. */
import { join } from 'node:path';
import { CLOSED_MODE } from '../../../base/close-file.ts';
import { open, rm } from '../../../base/disk.ts';
import { DriverFailure } from '../../../base/failure.ts';
import { userOf } from '../../../base/owner.ts';
import {
  addOldData,
  type DiskView,
  exportViews,
  newViewName,
  rawNodeOf,
  serverOf,
  startViews,
} from '../../guests/disk-views.ts';
import { findDisk } from '../../guests/guest-disks.ts';
import { withControl } from '../../guests/guest-pause.ts';
import type { RunningGuest } from '../../guests/running-guests.ts';
import type { Qmp } from '../../qmp/qmp.ts';
import { ImageFile } from '../copy/image-file.ts';
import { cut } from '../copy/ranges.ts';
import { LENT_FILE } from '../pools/pool-driver.ts';
import type { PooledImage } from '../pools/snapshot-images.ts';
import type { FoundVolume } from '../volumes/volume-store.ts';
import { processMark, type ViewRecord, VolumeView } from './volume-view.ts';

const PIECE_BYTES = 1_048_576;

/** A volume, and its view in QEMU. */
export interface Drive extends DiskView {
  readonly volume: FoundVolume;
}

/** A drive, and the directory of its volume in the snapshot. */
export interface ViewedPart {
  readonly from: Drive;
  readonly to: PooledImage;
}

/** A new view for each of the volumes that a guest has as a raw drive. */
export function drivesOf(guest: RunningGuest, volumes: readonly FoundVolume[]): Promise<Drive[]> {
  return withControl(guest, async (control) => {
    const drives: Drive[] = [];
    for (const volume of volumes) {
      const disk = await findDisk(control, guest, volume.image);
      // A guest that has not learnt of a growth yet would get too short a snapshot.
      const node = disk?.bytes === volume.bytes ? await rawNodeOf(control, disk.file) : undefined;
      if (node !== undefined) drives.push({ volume, node, bytes: volume.bytes, name: newViewName() });
    }
    return drives;
  });
}

/** The views of one attempt. After a failure, dropping the snapshot removes them. */
export class ViewedVolumes {
  readonly #guest: RunningGuest;
  readonly #parts: readonly ViewedPart[];
  readonly #views: VolumeView[] = [];

  constructor(guest: RunningGuest, parts: readonly ViewedPart[]) {
    this.#guest = guest;
    this.#parts = parts;
  }

  /** Does all that may take time. Call this and the next two methods while nothing starts, stops or moves the guest. */
  async prepare(): Promise<void> {
    const { uid } = await userOf(this.#guest.pid);
    for (const { from: drive, to } of this.#parts) {
      await VolumeView.record(to, await this.#recordOf(drive));
      // QEMU may not enter the directory of a snapshot. Without its name, the file ends with the view, or with QEMU.
      const lent = join(drive.volume.directory, `.view${LENT_FILE}`);
      await rm(lent, { force: true });
      try {
        await using file = await open(lent, 'wx', CLOSED_MODE);
        await file.truncate(drive.bytes);
        await file.chown(uid, -1);
        await withControl(this.#guest, (control) => addOldData(control, drive, lent));
      } finally {
        await rm(lent, { force: true });
      }
    }
  }

  /** Fixes the moment. `held` is the connection of a pause. */
  async start(held: Qmp | undefined): Promise<void> {
    if (this.#parts.length === 0) return;
    const start = (control: Qmp) => startViews(control, this.#drives);
    await (held === undefined ? withControl(this.#guest, start) : start(held));
  }

  /** Makes the views readable. */
  async publish(): Promise<void> {
    if (this.#parts.length === 0) return;
    const server = await withControl(this.#guest, async (control) => {
      await exportViews(control, this.#drives);
      return await serverOf(this.#guest.pid);
    });
    for (const { from: drive, to } of this.#parts)
      this.#views.push(await VolumeView.record(to, await this.#recordOf(drive, server)));
  }

  /** Replaces each view by a sealed image: a clone of the volume, with the old data of what the guest has written since. */
  async keep(signal: AbortSignal): Promise<void> {
    for (const [at, { from: drive, to }] of this.#parts.entries()) {
      const view = this.#views[at];
      await to.driver.clone({ from: drive.volume.directory, to: to.directory, isInUse: true });
      const written = await view?.later();
      if (view === undefined || written === undefined)
        throw new DriverFailure('HostError', `QEMU has lost its record of the writes of ${this.#guest.name}`, true);
      await using reader = await view.open();
      await using image = await ImageFile.open(to, 'r+');
      const buffer = Buffer.allocUnsafe(PIECE_BYTES);
      for (const piece of cut(written, PIECE_BYTES)) {
        if (signal.aborted) throw new DriverFailure('Cancelled', 'the snapshot was cancelled', true);
        await reader.read([piece], buffer);
        await image.write([piece], buffer);
      }
      await image.sync();
      await to.driver.seal(to.directory);
      await view.remove();
    }
  }

  get #drives(): Drive[] {
    return this.#parts.map(({ from }) => from);
  }

  async #recordOf({ volume, name, node, bytes }: Drive, server?: string): Promise<ViewRecord> {
    const { name: vm, pid } = this.#guest;
    const qemu = { vm, pid, process: (await processMark(pid)) ?? '', name, node, server };
    return { format: 1, volume: volume.directory, bytes, usedBytes: volume.usedBytes, qemu };
  }
}
