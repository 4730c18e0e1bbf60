/**
 * Lets a running guest's QEMU capture the volumes whose pool would be slow. Each volume either stays a view
 * (volume-view.ts), or is cloned while the guest writes. QEMU then patches the clone to match the snapshot's point in
 * time.
 */
import { describeError } from '@n3x/core/base/errors';
import { CLOSED_MODE } from '../../../base/close-file.ts';
import { type FileHandle, link, open, rm } from '../../../base/disk.ts';
import { DriverFailure } from '../../../base/failure.ts';
import { userOf } from '../../../base/owner.ts';
import { pause } from '../../../base/waiting.ts';
import * as qemu from '../../guests/disk-views.ts';
import { findDisk } from '../../guests/guest-disks.ts';
import { withControl } from '../../guests/guest-pause.ts';
import type { RunningGuest } from '../../guests/running-guests.ts';
import type { Qmp } from '../../qmp/qmp.ts';
import type { PooledImage } from '../pools/snapshot-images.ts';
import type { DriveSource } from './drive-source.ts';
import { processIdentity, VolumeView } from './volume-view.ts';

/** Time in ms between two polls of the jobs: initial and maximum. */
const POLL_MS = { first: 10, longest: 1_000 };

/** A volume, and its names in QEMU. */
export interface Drive extends qemu.DiskView {
  readonly volume: DriveSource;
  /** Whether it stays a view. Otherwise it gets an image. */
  readonly isView: boolean;
}

/** A drive, and the directory of its volume in the snapshot. */
export interface ViewedPart {
  readonly from: Drive;
  readonly to: PooledImage;
}

/** Returns those of the volumes that a guest has as raw drives. */
export function drivesOf(guest: RunningGuest, volumes: readonly DriveSource[], isView: boolean): Promise<Drive[]> {
  return withControl(guest, async (control) => {
    const drives: Drive[] = [];
    for (const volume of volumes) {
      const disk = await findDisk(control, guest, volume.image);
      // Skip a drive whose guest has not yet learnt of a growth, because its snapshot would be too short.
      const node = disk?.bytes === volume.bytes ? await qemu.rawNodeOf(control, disk.file) : undefined;
      if (node !== undefined) drives.push({ volume, node, isView, bytes: volume.bytes, name: qemu.newViewName() });
    }
    return drives;
  });
}

/**
 * One attempt to capture the drives. Call its methods in the order of their declaration. After a failure, dropping the
 * snapshot removes what is left in QEMU.
 */
export class ViewedVolumes implements AsyncDisposable {
  readonly #guest: RunningGuest;
  readonly #parts: readonly ViewedPart[];
  readonly #drives: readonly Drive[];
  readonly #areViews: boolean;
  /** The clones are open from the start, so that a sync reports every write that the disk has lost. */
  readonly #clones: FileHandle[] = [];

  constructor(guest: RunningGuest, parts: readonly ViewedPart[]) {
    this.#guest = guest;
    this.#parts = parts;
    this.#drives = parts.map(({ from }) => from);
    this.#areViews = parts.some(({ from }) => from.isView);
  }

  /**
   * Records the drives, and clones those that get an image while QEMU tracks the guest's writes. That may take long.
   */
  async clone(): Promise<void> {
    for (const part of this.#parts) await this.#record(part);
    if (this.#areViews || this.#parts.length === 0) return;
    await withControl(this.#guest, (control) => qemu.recordWrites(control, this.#drives));
    for (const { from, to } of this.#parts) await from.volume.clone(to);
  }

  /**
   * Gives QEMU a file for each drive: the clone to patch, or an empty file for a view's old data. Call this and the
   * next two methods while nothing starts, stops or moves the guest.
   */
  async lend(): Promise<void> {
    for (const { from, to } of this.#parts) {
      // QEMU may not enter the directory of a snapshot, so it gets a temporary path. A view's file has no other name,
      // so it disappears with the view, or with QEMU.
      const { lent } = from.volume;
      await rm(lent, { force: true });
      if (!from.isView) await link(await to.driver.open(to.directory), lent);
      try {
        await using file = await open(lent, from.isView ? 'wx' : 'r+', CLOSED_MODE);
        if (from.isView) await file.truncate(from.bytes);
        else this.#clones.push(await open(lent, 'r'));
        const { uid } = await file.stat();
        await file.chown((await userOf(this.#guest.pid)).uid, -1);
        await withControl(this.#guest, (control) => qemu.addFile(control, from, lent)).finally(() =>
          file.chown(uid, -1),
        );
      } finally {
        await rm(lent, { force: true });
      }
    }
  }

  /** Fixes the snapshot's point in time. `pausedControl` is the QMP connection that has paused the guest, if any. */
  async start(pausedControl: Qmp | undefined): Promise<void> {
    if (this.#parts.length === 0) return;
    const start = (control: Qmp) => (this.#areViews ? qemu.startViews : qemu.startPatches)(control, this.#drives);
    await (pausedControl === undefined ? withControl(this.#guest, start) : start(pausedControl));
  }

  /** Makes the views readable, through QEMU's NBD server. */
  async publish(): Promise<void> {
    if (!this.#areViews) return;
    const server = await withControl(this.#guest, async (control) => {
      await qemu.exportViews(control, this.#drives);
      return await qemu.nbdServerId(this.#guest.pid);
    });
    for (const part of this.#parts) await this.#record(part, server);
  }

  /** Waits until QEMU has patched the clones, and seals them. */
  async finish(signal: AbortSignal): Promise<void> {
    if (this.#areViews || this.#parts.length === 0) return;
    for (let ms = POLL_MS.first; !(await this.#arePatched()); ms *= 2) {
      await pause(Math.min(ms, POLL_MS.longest), signal);
      if (signal.aborted) throw new DriverFailure('Cancelled', 'the snapshot was cancelled', true);
    }
    // Remove the record and the bitmaps of the temporary view.
    for (const { to } of this.#parts) await (await VolumeView.in(to.directory, to.driver))?.remove();
    for (const clone of this.#clones) await clone.sync();
    for (const { to } of this.#parts) await to.driver.seal(to.directory);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#clones.map((clone) => clone.close()));
  }

  #arePatched(): Promise<boolean> {
    return withControl(this.#guest, (control) => qemu.arePatched(control, this.#drives)).catch((error: unknown) => {
      if (error instanceof DriverFailure) throw error;
      const message = `the volumes of ${this.#guest.name} could not be copied: ${describeError(error)}`;
      throw new DriverFailure('HostError', message, true, error);
    });
  }

  /** Writes a drive's `view.json`. `server` identifies QEMU's NBD server, once the view is readable. */
  async #record({ from: { volume, name, node, bytes }, to }: ViewedPart, server?: string): Promise<void> {
    const { name: vm, pid } = this.#guest;
    const inQemu = { vm, pid, process: (await processIdentity(pid)) ?? '', name, node, server };
    await VolumeView.record(to, {
      format: 1,
      volume: volume.directory,
      bytes,
      usedBytes: volume.usedBytes,
      qemu: inQemu,
    });
  }
}
