/**
 * Lets a running guest's QEMU capture the volumes whose pool would be slow. Each volume either stays a view
 * (volume-view.ts), or is cloned while the guest writes. The clone is then mended to match the snapshot's point in time.
 */
import { assert } from '@n3x/core/base/assert';
import { describeError } from '@n3x/core/base/errors';
import { CLOSED_MODE } from '../../../base/close-file.ts';
import { type FileHandle, link, open, rm } from '../../../base/disk.ts';
import { DriverFailure } from '../../../base/failure.ts';
import { isFull } from '../../../base/files.ts';
import { userOf } from '../../../base/owner.ts';
import { processIdentity } from '../../../base/process-identity.ts';
import { pause } from '../../../base/waiting.ts';
import { type NamedDisk, nbdServerId, recordWrites, supportsViews } from '../../guests/disk-bitmaps.ts';
import * as qemu from '../../guests/disk-views.ts';
import { findRawDisk } from '../../guests/guest-disks.ts';
import { withControl } from '../../guests/guest-pause.ts';
import type { RunningGuest } from '../../guests/running-guests.ts';
import type { Qmp } from '../../qmp/qmp.ts';
import { ImageFile } from '../copy/image-file.ts';
import type { PooledImage } from '../pools/snapshot-images.ts';
import type { DriveSource } from './drive-source.ts';
import { stoppedDuringCopy } from './live-copies.ts';
import { VolumeView } from './volume-view.ts';

/** Time in ms between two polls of the jobs, or two checks of a clone: initial and maximum. */
const POLL_MS = { first: 10, longest: 1_000 };

/** A volume, and its names in QEMU. */
export interface Drive extends NamedDisk {
  readonly volume: DriveSource;
  /**
   * `view`: it stays a view. `mended`: it gets a view, and then a clone, whose later writes are undone from the view.
   * `patched`, in a QEMU without views: it gets a clone first, and the point in time is the end of that.
   */
  readonly way: 'view' | 'mended' | 'patched';
}

/** What ends the capture early. */
export interface CaptureLimits {
  readonly signal: AbortSignal;
  /** Rejects unless a pool can spare so many more bytes. */
  checkRoom(pool: string, bytes: number): Promise<void>;
}

/** A drive, and the directory of its volume in the snapshot. */
export interface ViewedPart {
  readonly from: Drive;
  readonly to: PooledImage;
}

/** Returns those of the volumes that a guest has as raw drives. */
export function drivesOf(guest: RunningGuest, volumes: readonly DriveSource[], mayStayView: boolean): Promise<Drive[]> {
  return withControl(guest, async (control) => {
    const viewWay = mayStayView ? 'view' : 'mended';
    const way = (await supportsViews(control)) ? viewWay : 'patched';
    const drives: Drive[] = [];
    for (const volume of volumes) {
      const disk = await findRawDisk(control, guest, volume.image);
      if (disk === undefined) continue;
      // A guest may not know of a growth yet. Only a file can then tell the rest, and only a view asks it.
      const isWhole = disk.bytes === volume.bytes;
      if (isWhole || (disk.bytes < volume.bytes && volume.directory !== undefined && way !== 'patched'))
        drives.push({ ...disk, volume, way, name: qemu.newViewName() });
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
  readonly #limits: CaptureLimits;
  readonly #hasViews: boolean;
  /** Tells the guest's process from a later one. */
  #process = '';
  /** The clones are open from the start, so that a sync reports every write that the disk has lost. */
  readonly #clones: FileHandle[] = [];

  constructor(guest: RunningGuest, parts: readonly ViewedPart[], limits: CaptureLimits) {
    this.#guest = guest;
    this.#parts = parts;
    this.#limits = limits;
    this.#drives = parts.map(({ from }) => from);
    this.#hasViews = parts.some(({ from }) => from.way !== 'patched');
  }

  /** Records the drives. Without views, it also clones them while QEMU tracks the guest's writes. That may take long. */
  async prepare(): Promise<void> {
    if (this.#parts.length === 0) return;
    this.#process = (await processIdentity(this.#guest.pid)) ?? '';
    await this.#checkLimits();
    for (const part of this.#parts) await this.#record(part);
    if (this.#hasViews) return;
    await withControl(this.#guest, (control) => recordWrites(control, this.#drives));
    await this.#watched(async (signal) => {
      for (const { from, to } of this.#parts) await from.volume.clone(to, signal);
    });
  }

  /** Writes out what the host has cached of the drives. The guest would wait for that at the start of a view. */
  async flush(): Promise<void> {
    for (const { volume } of this.#hasViews ? this.#drives : []) {
      await using image = await open(volume.image, 'r');
      await image.datasync();
    }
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
      if (!this.#hasViews) await link(await to.driver.open(to.directory), lent);
      try {
        await using file = await open(lent, this.#hasViews ? 'wx' : 'r+', CLOSED_MODE);
        if (!this.#hasViews) this.#clones.push(await open(lent, 'r'));
        const { uid } = await file.stat();
        await file.chown((await userOf(this.#guest.pid)).uid, -1);
        await withControl(this.#guest, (control) => qemu.addFile(control, from, lent)).finally(() =>
          file.chown(uid, -1),
        );
      } finally {
        await rm(lent, { force: true });
      }
      if (this.#hasViews) await withControl(this.#guest, (control) => qemu.formatFile(control, from));
    }
  }

  /** Fixes the snapshot's point in time. `pausedControl` is the QMP connection that has paused the guest, if any. */
  async start(pausedControl: Qmp | undefined): Promise<void> {
    if (this.#parts.length === 0) return;
    const start = (control: Qmp) => (this.#hasViews ? qemu.startViews : qemu.startPatches)(control, this.#drives);
    await (pausedControl === undefined ? withControl(this.#guest, start) : start(pausedControl));
  }

  /** Makes the views readable, through QEMU's NBD server. */
  async publish(): Promise<void> {
    if (!this.#hasViews) return;
    const server = await withControl(this.#guest, async (control) => {
      await qemu.exportViews(control, this.#drives);
      return await nbdServerId(this.#guest.pid);
    });
    for (const part of this.#parts) await this.#record(part, server);
  }

  /** Makes and seals the images of the drives that do not stay views. That may take long. */
  async finish(): Promise<void> {
    if (this.#drives.every(({ way }) => way === 'view')) return;
    await this.#watched((signal) => (this.#hasViews ? this.#cloneViews(signal) : this.#waitForPatches(signal)));
    // Remove the record and the bitmaps of the temporary view.
    for (const { to } of this.#parts) await (await VolumeView.in(to.directory, to.driver))?.remove();
    for (const clone of this.#clones) await clone.sync();
    for (const { to } of this.#parts) await to.driver.seal(to.directory);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#clones.map((clone) => clone.close()));
  }

  async #cloneViews(signal: AbortSignal): Promise<void> {
    for (const { from, to } of this.#parts) {
      await from.volume.clone(to, signal);
      const view = await VolumeView.in(to.directory, to.driver);
      assert(view !== undefined, 'each drive has its record');
      await using clone = await ImageFile.open(to, 'r+');
      await view.undoLaterWrites(clone, signal);
      await clone.sync();
    }
  }

  async #waitForPatches(signal: AbortSignal): Promise<void> {
    const arePatched = () => withControl(this.#guest, (control) => qemu.haveFinished(control, this.#drives));
    for (let ms = POLL_MS.first; !(await arePatched()); ms *= 2) {
      await pause(Math.min(ms, POLL_MS.longest), signal);
      signal.throwIfAborted();
    }
  }

  /** Rejects if the snapshot was cancelled, its guest has ended, or a pool has no room for the rest of its copies. */
  async #checkLimits(): Promise<void> {
    if (this.#limits.signal.aborted) throw new DriverFailure('Cancelled', 'the snapshot was cancelled', true);
    if ((await processIdentity(this.#guest.pid)) !== this.#process) throw stoppedDuringCopy(this.#guest.name);
    const missingBytes = new Map<string, number>();
    for (const { from, to } of this.#parts) {
      const { pool, usedBytes, isCopiedFile } = from.volume;
      if (from.way === 'view' || !isCopiedFile) continue;
      const copiedBytes = (await to.driver.size(to.directory))?.usedBytes ?? 0;
      missingBytes.set(pool, (missingBytes.get(pool) ?? 0) + Math.max(0, usedBytes - copiedBytes));
    }
    for (const [pool, bytes] of missingBytes) await this.#limits.checkRoom(pool, bytes);
  }

  /** Runs `work`, and aborts it at a limit. Rejects with a `DriverFailure`. */
  async #watched(work: (signal: AbortSignal) => Promise<void>): Promise<void> {
    const ended = new AbortController();
    const signal = AbortSignal.any([ended.signal, this.#limits.signal]);
    // The last check follows the end of the work, and names the cause of its failure.
    const watch = async (): Promise<void> => {
      for (let ms = POLL_MS.first, isOver = false; !isOver; ms *= 2) {
        await pause(Math.min(ms, POLL_MS.longest), signal);
        isOver = signal.aborted;
        await this.#checkLimits();
      }
    };
    const results = await Promise.allSettled([watch(), work(signal)].map((one) => one.finally(() => ended.abort())));
    const error: unknown = results.find((one) => one.status === 'rejected')?.reason;
    if (error === undefined) return;
    if (error instanceof DriverFailure) throw error;
    const message = `the volumes of ${this.#guest.name} could not be copied: ${describeError(error)}`;
    throw new DriverFailure(isFull(error) ? 'DiskFull' : 'HostError', message, true, error);
  }

  /** Writes a drive's `view.json`. `server` identifies QEMU's NBD server, once the view is readable. */
  async #record({ from: { volume, name, node, bytes }, to }: ViewedPart, server?: string): Promise<void> {
    const { name: vm, pid } = this.#guest;
    const inQemu = { vm, pid, process: this.#process, name, node, server, ...(bytes < volume.bytes && { bytes }) };
    await VolumeView.record(to, {
      format: 1,
      volume: volume.directory,
      bytes: volume.bytes,
      usedBytes: volume.usedBytes,
      qemu: inQemu,
    });
  }
}
