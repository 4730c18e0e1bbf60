/**
 * Checks the result of a mirror job of QEMU before its target replaces the guest's disk. A bitmap beside the job has the
 * blocks that the guest has written since the job began. Each must be equal on both sides, unless the guest writes it
 * again during the check. The guest keeps running.
 */
import { constants } from 'node:fs';
import { type FileHandle, open } from '../../../base/disk.ts';
import { DriverFailure } from '../../../base/failure.ts';
import { hasCode } from '../../../base/files.ts';
import { pause } from '../../../base/waiting.ts';
import { recordWrites, supportsViews, writtenSince } from '../../guests/disk-bitmaps.ts';
import type { MirrorJob } from '../../guests/disk-mirrors.ts';
import { withControl } from '../../guests/guest-pause.ts';
import type { RunningGuest } from '../../guests/running-guests.ts';
import type { ByteRange } from '../pools/pool-driver.ts';
import type { ImageReader } from '../pools/snapshot-images.ts';
import { pageAlignedBuffer } from './image-file.ts';
import { READ_BYTES } from './range-frames.ts';
import { splitIntoReads } from './range-plan.ts';
import { bytesIn, union, without } from './ranges.ts';

/** The unit of direct reads, and the smallest one of a bitmap. */
const PAGE_BYTES = 4_096;
/** A block may differ because the job has yet to copy it. It counts as lost once none has arrived for this many ms. */
const PATIENCE_MS = 20_000;
/** Time in ms between two comparisons of the blocks that differ: initial and maximum. */
const AGAIN_MS = { first: 50, longest: 2_000 };
/** Time in ms between two calls of `watch`. */
const WATCH_MS = 1_000;

/** A job that has caught up, and the two sides that it must have made equal. */
export interface JobCheck {
  readonly guest: Pick<RunningGuest, 'name' | 'pid'>;
  readonly job: Pick<MirrorJob, 'id' | 'node' | 'bytes'>;
  /** Name of the volume, for messages. */
  readonly volume: string;
  /** The path of the guest's image. */
  readonly source: string;
  readonly copy: Pick<ImageReader, 'read'>;
  readonly signal: AbortSignal;
  /** Called now and then. Rejects if the job has failed. */
  watch(): Promise<unknown>;
}

/**
 * Reads an image that QEMU writes. It bypasses the page cache, which would keep the old data of a read that overlaps a
 * direct write.
 */
export class UncachedImage implements ImageReader {
  readonly #file: FileHandle;
  readonly #pages = pageAlignedBuffer(READ_BYTES, 0);

  private constructor(file: FileHandle) {
    this.#file = file;
  }

  static async open(path: string): Promise<UncachedImage> {
    const file = await open(path, constants.O_RDONLY | constants.O_DIRECT).catch((error: unknown) => {
      // QEMU cannot write directly to such a file system either.
      if (hasCode(error, 'EINVAL')) return open(path, 'r');
      throw error;
    });
    return new UncachedImage(file);
  }

  /** The ranges must begin at pages, and have at most `READ_BYTES` together. */
  async read(ranges: readonly ByteRange[], bytes: Uint8Array): Promise<void> {
    let at = 0;
    for (const { offset, length } of union(ranges, [])) {
      const { bytesRead } = await this.#file.read(this.#pages, 0, Math.ceil(length / PAGE_BYTES) * PAGE_BYTES, offset);
      if (bytesRead < length) throw new Error('the image ends early');
      at += this.#pages.copy(bytes, at, 0, length);
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#file.close();
  }
}

/** Returns the pages among the ranges that differ. */
async function differences(check: JobCheck, source: ImageReader, ranges: readonly ByteRange[]): Promise<ByteRange[]> {
  const own = Buffer.allocUnsafe(READ_BYTES);
  const other = Buffer.allocUnsafe(READ_BYTES);
  const found: ByteRange[] = [];
  let watchedMs = Number.NEGATIVE_INFINITY;
  for (const blocks of splitIntoReads(ranges)) {
    check.signal.throwIfAborted();
    if (performance.now() - watchedMs > WATCH_MS) {
      await check.watch();
      watchedMs = performance.now();
    }
    await Promise.all([source.read(blocks, own), check.copy.read(blocks, other.subarray(0, bytesIn(blocks)))]);
    const differing: ByteRange[] = [];
    let at = 0;
    for (const block of blocks) {
      for (let done = 0; done < block.length; done += PAGE_BYTES) {
        const length = Math.min(PAGE_BYTES, block.length - done);
        if (own.compare(other, at, at + length, at, at + length) !== 0)
          differing.push({ offset: block.offset + done, length });
        at += length;
      }
    }
    found.push(...union(differing, []));
  }
  return found;
}

/**
 * Resolves if the copy has every write that the guest made before the call, or the guest has overwritten it since.
 * An older QEMU with an I/O thread cannot show its bitmaps, and is not checked. `removeMirrors` removes the bitmaps.
 */
export async function checkJob(check: JobCheck, patienceMs = PATIENCE_MS): Promise<void> {
  const { guest, job, signal } = check;
  if (!(await withControl(guest, supportsViews))) return;
  const later = { name: `${job.id}-later`, node: job.node, bytes: job.bytes };
  const marked = async (bitmap: string): Promise<readonly ByteRange[]> => {
    const ranges = await writtenSince(guest, { ...later, name: bitmap });
    if (ranges === undefined) throw new Error(`somebody has removed the bitmap ${bitmap}`);
    return ranges;
  };
  await withControl(guest, (control) => recordWrites(control, [later]));
  await using source = await UncachedImage.open(check.source);
  let unproven = await marked(job.id);
  let progressMs = performance.now();
  for (let ms = AGAIN_MS.first; ; ms = Math.min(2 * ms, AGAIN_MS.longest)) {
    const differing = await differences(check, source, unproven);
    const left = differing.length === 0 ? [] : without(differing, await marked(later.name));
    if (left.length === 0) return;
    if (bytesIn(left) < bytesIn(unproven)) progressMs = performance.now();
    else if (performance.now() - progressMs > patienceMs) {
      const message = `QEMU's copy of the volume ${check.volume} lacks ${Math.ceil(bytesIn(left) / 1_024)} KiB that the guest has written, so the guest stays on its disk: try again, or stop it first`;
      throw new DriverFailure('CopyBroken', message, false);
    }
    unproven = left;
    await pause(ms, signal);
  }
}
