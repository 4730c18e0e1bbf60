/**
 * A view serves a snapshot's data from the volume itself, as it was when the snapshot was taken. It is recorded in
 * `view.json`, in place of the snapshot's image. For a running guest, QEMU provides the old data
 * (../../guests/disk-views.ts). For a stopped guest, the view is the volume's file, until that changes.
 */

import { join } from 'node:path';
import { assert } from '@n3x/core/base/assert';
import { describeError } from '@n3x/core/base/errors';
import { z } from 'zod';
import { writeFileAtomically } from '../../../base/atomic-file.ts';
import { link, mkdir, rm, rmdir, stat } from '../../../base/disk.ts';
import { DriverFailure } from '../../../base/failure.ts';
import { exists, readJsonFile, unlessMissing } from '../../../base/files.ts';
import { KeyedQueue } from '../../../base/keyed-queue.ts';
import { processIdentity } from '../../../base/process-identity.ts';
import { connectToExport, nbdServerId, writtenSince } from '../../guests/disk-bitmaps.ts';
import { endViews } from '../../guests/disk-views.ts';
import { withControl } from '../../guests/guest-pause.ts';
import { ReadRefused } from '../../guests/nbd-client.ts';
import { ImageFile } from '../copy/image-file.ts';
import { READ_BYTES } from '../copy/range-frames.ts';
import { splitIntoReads } from '../copy/range-plan.ts';
import { bytesIn, intersect, span, union, without } from '../copy/ranges.ts';
import { isZero } from '../copy/zeros.ts';
import { type ByteRange, IMAGE_FILE, type PoolDriver } from '../pools/pool-driver.ts';
import type { ImageReader, ImageView, PooledImage } from '../pools/snapshot-images.ts';
import { isPooled } from '../volumes/site.ts';
import { STAMP_FILE } from '../volumes/stamp.ts';

/** Name of the record of a view. */
export const VIEW_FILE = 'view.json';
/** Subdirectory that keeps the image of a volume that has left this host. */
const FORMER_FOLDER = 'former';

/**
 * Serialises the reads of each view. QEMU before 7.2.15, 8.2.8 and 9.2 aborts if two of them overlap
 * (`reqlist_init_req` in block/reqlist.c).
 */
const readQueue = new KeyedQueue();

/** What `confirm` reads. */
const CONFIRMED = span(0, 1);

const qemuSchema = z.object({
  vm: z.string(),
  pid: z.int(),
  /** Tells that process from later ones with the same pid. From {@link processIdentity}. */
  process: z.string(),
  /** The name of the view and of its bitmap in QEMU. */
  name: z.string(),
  /** QEMU's node of the disk. */
  node: z.string(),
  /** The size of that node, if the volume has grown beyond it. */
  bytes: z.int().optional(),
  /**
   * Identifies QEMU's NBD server, through which the view is read. From `nbdServerId`. Absent while the view is not readable.
   */
  server: z.string().optional(),
});
const recordSchema = z.object({
  format: z.literal(1),
  /** The directory of the volume. Absent for the device of a mirror, whose views always have `qemu`. */
  volume: z.string().optional(),
  bytes: z.int(),
  usedBytes: z.int(),
  qemu: qemuSchema.optional(),
  /** Without `qemu`: the volume's fingerprint at the snapshot, from {@link volumeFingerprint}. */
  file: z.string().optional(),
});
type ViewRecord = z.infer<typeof recordSchema>;
type QemuView = z.infer<typeof qemuSchema>;

/** The record in the directory of a snapshot's volume. Undefined when that has no view. */
export function readViewRecord(directory: string): Promise<ViewRecord | undefined> {
  return readJsonFile(join(directory, VIEW_FILE), recordSchema);
}

/**
 * Returns a fingerprint of a volume. It changes with each write to the image, and with each start of the VM, which
 * replaces `stamp.json`.
 */
export async function volumeFingerprint(volume: string): Promise<string> {
  const files = await Promise.all([IMAGE_FILE, STAMP_FILE].map((name) => unlessMissing(stat(join(volume, name)))));
  return files.map((file) => `${file?.ino}/${file?.size}/${file?.ctimeMs}`).join(' ');
}

function guestOf({ vm, pid }: QemuView) {
  return { name: vm, pid };
}

async function isAlive({ pid, process }: QemuView): Promise<boolean> {
  return (await processIdentity(pid)) === process;
}

/** The view of one volume in a snapshot. `ImageView` describes the methods without a comment. */
export class VolumeView implements ImageView {
  readonly #directory: string;
  readonly #record: ViewRecord;
  readonly #volume: PooledImage | undefined;

  private constructor({ directory, driver }: PooledImage, record: ViewRecord) {
    this.#directory = directory;
    this.#record = record;
    this.#volume = record.volume === undefined ? undefined : { directory: record.volume, driver };
  }

  /** The view in the directory of a snapshot's volume. Undefined when that has none. */
  static async in(directory: string, driver: PoolDriver): Promise<VolumeView | undefined> {
    const record = await readViewRecord(directory);
    return record && new VolumeView({ directory, driver }, record);
  }

  /** Records a view. Call this before creating it in QEMU, so that a crash leaves no unrecorded view there. */
  static async record({ directory }: Pick<PooledImage, 'directory'>, record: ViewRecord): Promise<void> {
    await writeFileAtomically(join(directory, VIEW_FILE), `${JSON.stringify(record)}\n`, 0o644);
  }

  get bytes(): number {
    return this.#record.bytes;
  }

  get usedBytes(): number {
    return this.#record.usedBytes;
  }

  /** Whether it may still be readable. This does not wait for QEMU. */
  async isOpen(): Promise<boolean> {
    const { qemu, file, volume } = this.#record;
    if (qemu === undefined) return volume !== undefined && file === (await volumeFingerprint(volume));
    return (await isAlive(qemu)) && qemu.server !== undefined && (await nbdServerId(qemu.pid)) === qemu.server;
  }

  /** Whether it takes space as its guest writes. */
  get grows(): boolean {
    return this.#record.qemu !== undefined;
  }

  async open(): Promise<ImageReader> {
    const { qemu, bytes } = this.#record;
    // A file is found to have changed only once it is open.
    await using opened = new AsyncDisposableStack();
    const viewedBytes = qemu === undefined ? 0 : (qemu.bytes ?? bytes);
    const { view, file } = await this.#whileOpen(async () => {
      const view = qemu && opened.use(await connectToExport(guestOf(qemu), qemu.name));
      if (viewedBytes === bytes) return { view, file: undefined };
      assert(this.#volume !== undefined, 'what QEMU does not show is in a file');
      return { view, file: opened.use(await ImageFile.open(this.#volume, 'r')) };
    });
    const read = async (ranges: readonly ByteRange[], into: Uint8Array): Promise<void> => {
      if (file === undefined || view === undefined) return await (view ?? file)?.read(ranges, into);
      const viewed = intersect(ranges, span(0, viewedBytes));
      await view.read(viewed, into);
      await file.read(without(ranges, viewed), into.subarray(bytesIn(viewed)));
    };
    const readers = opened.move();
    return {
      read: (ranges, into) => readQueue.run(this.#directory, () => this.#whileOpen(() => read(ranges, into))),
      [Symbol.asyncDispose]: () => readers.disposeAsync(),
    };
  }

  async confirm(): Promise<void> {
    // If QEMU fails to save old data during a read, that read still succeeds, and only the next one fails. So read once
    // more.
    await using reader = await this.open();
    await reader.read(CONFIRMED, Buffer.alloc(1));
  }

  async keepOnly(ranges: readonly ByteRange[]): Promise<void> {
    const { qemu, bytes } = this.#record;
    if (qemu === undefined) return;
    await this.#whileOpen(async () => {
      await using client = await connectToExport(guestOf(qemu), qemu.name);
      await client.trim(without(span(0, qemu.bytes ?? bytes), union(CONFIRMED, ranges)));
    });
  }

  data(): Promise<readonly ByteRange[]> {
    const volume = this.#volume;
    return this.#whileOpen(
      async () => (await this.#withLaterWrites(await volume?.driver.data(volume.directory))) ?? span(0, this.bytes),
    );
  }

  /** Gives a clone of the volume, which was made after the view of a running guest began, the data of the view. */
  async undoLaterWrites(clone: ImageFile, signal: AbortSignal): Promise<void> {
    const written = await this.#whileOpen(async () => {
      const ranges = await this.#withLaterWrites([]);
      if (ranges === undefined) throw new Error('somebody has removed its bitmap');
      return ranges;
    });
    await using reader = await this.open();
    const buffer = Buffer.allocUnsafe(READ_BYTES);
    for (const blocks of splitIntoReads(written)) {
      signal.throwIfAborted();
      await reader.read(blocks, buffer);
      const zeros: ByteRange[] = [];
      let at = 0;
      for (const block of blocks) {
        const data = buffer.subarray(at, at + block.length);
        at += block.length;
        if (isZero(data)) zeros.push(block);
        else await clone.write([block], data);
      }
      await clone.zero(zeros, signal);
    }
    await this.confirm();
  }

  /**
   * Keeps the image of its volume, which is about to be removed, by a hard link. If this host later gets a replica of
   * the volume, only the differences have to be sent.
   */
  async keepVolume(): Promise<void> {
    // An image at a site is not n3x's to keep.
    if (this.#volume === undefined || !(await isPooled(this.#volume.directory, false))) return;
    const formerDirectory = join(this.#directory, FORMER_FOLDER);
    await mkdir(formerDirectory, { recursive: true });
    await unlessMissing(link(join(this.#volume.directory, IMAGE_FILE), join(formerDirectory, IMAGE_FILE)), 'EEXIST');
  }

  /**
   * Returns the image that was kept when the volume left this host, or else the volume as it is now. Undefined when
   * both are gone.
   */
  async volume(): Promise<PooledImage | undefined> {
    if (this.#volume === undefined) return undefined;
    for (const directory of [join(this.#directory, FORMER_FOLDER), this.#volume.directory]) {
      if (await exists(join(directory, IMAGE_FILE))) return { directory, driver: this.#volume.driver };
    }
    return undefined;
  }

  /** Ends the view. Its record stays. */
  async end(): Promise<void> {
    const { qemu } = this.#record;
    if (qemu === undefined || !(await isAlive(qemu))) return;
    await withControl(guestOf(qemu), (control) => endViews(control, qemu.name)).catch(async (error: unknown) => {
      if (await isAlive(qemu)) throw error;
    });
  }

  /** Ends the view, and removes its files. */
  async remove(): Promise<void> {
    await this.end();
    await rm(join(this.#directory, FORMER_FOLDER, IMAGE_FILE), { force: true });
    await unlessMissing(rmdir(join(this.#directory, FORMER_FOLDER)), 'ENOTEMPTY');
    await rm(join(this.#directory, VIEW_FILE), { force: true });
  }

  /**
   * Adds the ranges that the guest has written since the view began, so that a list read from the live volume also
   * holds for the view. The guest may have discarded blocks since.
   */
  async #withLaterWrites(ranges: readonly ByteRange[] | undefined): Promise<readonly ByteRange[] | undefined> {
    const { qemu, bytes } = this.#record;
    const laterWrites =
      ranges && (qemu === undefined ? [] : await writtenSince(guestOf(qemu), { ...qemu, bytes: qemu.bytes ?? bytes }));
    return ranges && laterWrites && intersect(span(0, this.bytes), union(ranges, laterWrites));
  }

  /** QEMU keeps exporting a view whose old data it has failed to save, and fails all its reads. */
  async #giveUp(cause: ReadRefused): Promise<DriverFailure> {
    const record = await readViewRecord(this.#directory);
    if (record?.qemu !== undefined) {
      const unreadable = { ...record, qemu: { ...record.qemu, server: undefined } };
      await unlessMissing(VolumeView.record({ directory: this.#directory }, unreadable));
    }
    const message = 'the snapshot has ended, because its pool was full for a moment, or its disk has failed';
    return new DriverFailure('VolumeMissing', message, true, cause);
  }

  /**
   * Runs `work`, and rejects with `VolumeMissing` if the view has ended. QEMU fails the reads of an ended view by
   * itself. A file does not, so it is checked afterwards.
   */
  async #whileOpen<T>(work: () => Promise<T>): Promise<T> {
    const ended = (cause?: unknown) => {
      const message =
        'the snapshot has ended, because its VM has started, stopped, moved or grown, or its pool is full';
      return new DriverFailure('VolumeMissing', message, true, cause);
    };
    const result = await work().catch(async (error: unknown) => {
      if (!(await this.isOpen())) throw ended(error);
      if (error instanceof ReadRefused) throw await this.#giveUp(error);
      throw new DriverFailure('HostError', `the snapshot cannot be read: ${describeError(error)}`, true, error);
    });
    if (this.#record.qemu === undefined && !(await this.isOpen())) throw ended();
    return result;
  }
}
