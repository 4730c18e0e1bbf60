/** Reads and writes the image of a copy. It may be a file or a block device. */

import { constants } from 'node:fs';
import { type FileHandle, open } from '../../../base/disk.ts';
import { exec, toolEnvironment } from '../../../base/exec.ts';
import { hasCode } from '../../../base/files.ts';
import { Slots } from '../../../base/slots.ts';
import type { ByteRange } from '../pools/pool-driver.ts';
import type { ImageReader, PooledImage } from '../pools/snapshot-images.ts';
import { cutAtMultiples, union } from './ranges.ts';
import { isZero, ZEROS_BYTES_MAX } from './zeros.ts';

type PoolSlots = Readonly<Record<'transfers' | 'syncs', Slots>>;

/**
 * Limits all copies in a pool to three concurrent file system calls. That leaves one of the disk's four slots
 * (base/disk.ts) for checking whether the pool still answers.
 */
const POOL_SLOTS = new WeakMap<PooledImage['driver'], PoolSlots>();
/** Smallest range that is worth starting a program to free it. */
const HOLE_MIN_BYTES = 1_048_576;
const HOLE_TIMEOUT_MS = 600_000;
const DROP_TIMEOUT_MS = 60_000;
/** Direct writes need memory, offsets and lengths that are multiples of this (open(2), O_DIRECT). */
const PAGE_BYTES = 4_096;
/** Smallest write that bypasses the page cache. For smaller ones, waiting for the disk takes too long. */
const DIRECT_MIN_BYTES = 256 * 1_024;

/**
 * Allocates a buffer whose byte `at` is page-aligned, so that the data from there on can be written with direct I/O.
 * Small buffers are not aligned.
 */
export function pageAlignedBuffer(length: number, at: number): Buffer {
  if (length < DIRECT_MIN_BYTES) return Buffer.allocUnsafe(length);
  // V8 takes whole pages from the kernel for a buffer that can be resized.
  const pages = new ArrayBuffer(PAGE_BYTES + length, { maxByteLength: PAGE_BYTES + length });
  return Buffer.from(pages, PAGE_BYTES - at, length);
}

/**
 * Empties the page cache of a block device. If an earlier read has overlapped with a direct write of the guest, the cache
 * may still have the old data.
 */
export async function dropCached(path: string): Promise<void> {
  const argv = ['dd', `if=${path}`, 'iflag=nocache', 'count=0', 'status=none'] as const;
  const { code, stderr } = await exec(argv, { env: toolEnvironment(), timeoutMs: DROP_TIMEOUT_MS });
  if (code !== 0) throw new Error(`its host cannot empty the page cache of ${path}: ${stderr.trim()}`);
}

/** An open image. */
export class ImageFile implements ImageReader {
  readonly #path: string;
  readonly #file: FileHandle;
  /** The same image without the page cache. That saves a copy, and leaves the cache to the guests. */
  readonly #direct: FileHandle | undefined;
  readonly #slots: PoolSlots;
  /** These three flags become false once their way has failed, so that it is not tried again. */
  #writesDirectly = true;
  #makesHoles = true;
  #discards = true;

  private constructor(path: string, file: FileHandle, direct: FileHandle | undefined, slots: PoolSlots) {
    this.#slots = slots;
    this.#direct = direct;
    this.#path = path;
    this.#file = file;
  }

  /** Opens an image for reading (`r`), or also for writing (`r+`). */
  static open(image: PooledImage, flags: 'r'): Promise<ImageReader>;
  static open(image: PooledImage, flags: 'r+'): Promise<ImageFile>;
  static async open({ driver, directory, view }: PooledImage, flags: 'r' | 'r+'): Promise<ImageReader> {
    // A view is the picture of a running guest's disk at one moment. It has no file in the pool.
    if (view !== undefined && flags === 'r') return await view.open();
    const path = await driver.open(directory);
    const file = await open(path, flags);
    // Some file systems refuse O_DIRECT.
    const direct =
      flags === 'r+' ? await open(path, constants.O_WRONLY | constants.O_DIRECT).catch(() => undefined) : undefined;
    const slots = POOL_SLOTS.get(driver) ?? { transfers: new Slots(2), syncs: new Slots(1) };
    POOL_SLOTS.set(driver, slots);
    return new ImageFile(path, file, direct, slots);
  }

  /** Reads the ranges into `bytes`, back to back. Rejects when the image ends before them. */
  read(ranges: readonly ByteRange[], bytes: Uint8Array): Promise<void> {
    return this.#transferAll(ranges, async (at, length, offset) => {
      const { bytesRead } = await this.#file.read(bytes, at, length, offset);
      if (bytesRead === 0) throw new Error(`${this.#path}: the image ends early`);
      return bytesRead;
    });
  }

  /** Writes consecutive parts of `bytes` into the ranges. */
  write(ranges: readonly ByteRange[], bytes: Uint8Array): Promise<void> {
    return this.#transferAll(ranges, async (at, length, offset) => {
      const isPageAligned = [bytes.byteOffset + at, length, offset].every((number) => number % PAGE_BYTES === 0);
      if (this.#direct !== undefined && this.#writesDirectly && isPageAligned && length >= DIRECT_MIN_BYTES) {
        try {
          return (await this.#direct.write(bytes, at, length, offset)).bytesWritten;
        } catch (error) {
          if (!hasCode(error, 'EINVAL')) throw error;
          this.#writesDirectly = false;
        }
      }
      return (await this.#file.write(bytes, at, length, offset)).bytesWritten;
    });
  }

  /** Makes ranges read as zeros. Large ranges become holes, if the pool has holes. */
  async zero(ranges: readonly ByteRange[], signal?: AbortSignal): Promise<void> {
    let buffer: Buffer | undefined;
    for (const range of union(ranges, [])) {
      if (range.length >= HOLE_MIN_BYTES) {
        if (await this.#punch(range)) continue;
        await this.#discard(range);
      }
      buffer ??= pageAlignedBuffer(ZEROS_BYTES_MAX, 0);
      for (const piece of cutAtMultiples([range], ZEROS_BYTES_MAX)) {
        signal?.throwIfAborted();
        const bytes = buffer.subarray(0, piece.length);
        await this.read([piece], bytes);
        // Writing zeros over zeros would allocate space in a thin pool.
        if (!isZero(bytes)) await this.write([piece], bytes.fill(0));
      }
    }
  }

  /** Makes everything durable that was written before the call. */
  sync(): Promise<void> {
    return this.#slots.syncs.run(() => this.#file.sync());
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([this.#file.close(), this.#direct?.close()]);
  }

  /**
   * Punches a hole with fallocate(1), because Node has no call for it. Returns whether that worked. Unlike a discarded
   * range, a hole always reads as zeros.
   */
  async #punch({ offset, length }: ByteRange): Promise<boolean> {
    if (!this.#makesHoles) return false;
    const argv = ['fallocate', '--punch-hole', `--offset=${offset}`, `--length=${length}`, this.#path] as const;
    this.#makesHoles = (await exec(argv, { env: toolEnvironment(), timeoutMs: HOLE_TIMEOUT_MS })).code === 0;
    return this.#makesHoles;
  }

  /**
   * Discards a range of a block device. Thin volumes and ZFS volumes cannot punch holes. A discard frees their whole
   * blocks, but does not guarantee zeros.
   */
  async #discard({ offset, length }: ByteRange): Promise<void> {
    if (!this.#discards) return;
    const argv = ['blkdiscard', '--force', `--offset=${offset}`, `--length=${length}`, this.#path] as const;
    this.#discards =
      (await this.#file.stat()).isBlockDevice() &&
      (await exec(argv, { env: toolEnvironment(), timeoutMs: HOLE_TIMEOUT_MS })).code === 0;
  }

  /**
   * Calls `transfer` until all bytes of the ranges are done. It gets a position in the buffer, a length, and an offset
   * in the image, and returns the number of bytes that it has moved.
   */
  #transferAll(
    ranges: readonly ByteRange[],
    transfer: (at: number, length: number, offset: number) => Promise<number>,
  ): Promise<void> {
    return this.#slots.transfers.run(async () => {
      let at = 0;
      for (const { offset, length } of union(ranges, [])) {
        for (let done = 0; done < length;) done += await transfer(at + done, length - done, offset + done);
        at += length;
      }
    });
  }
}
