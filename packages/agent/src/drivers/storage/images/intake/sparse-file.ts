/** Writes a download, an upload or an unpacked file from front to back, with little memory. Zeros become holes. */
import type { FileHandle } from '../../../../base/disk.ts';
import { countTransferred } from '../../copy/chunk-memory.ts';
import { cutAtMultiples, endOf, span, union } from '../../copy/ranges.ts';
import { isZero } from '../../copy/zeros.ts';

/** The smallest hole. Each hole splits an extent, and a clone takes time for each extent. */
export const HOLE_BYTES = 64 * 1024;
const BUFFER_BYTES = 2 ** 20;
/** Bytes written between two syncs, so that other syncs on the disk stay short. Raft's log may be there too. */
const SYNC_BYTES = 64 * 2 ** 20;

export interface SparseOptions {
  /** The size that the file has already. Default: 0. */
  readonly start?: number;
  /** Is called before each write of data, with its size. It rejects to forbid the write. */
  readonly admit?: (bytes: number) => Promise<void>;
  /** Called when the file is durable up to `bytes`. */
  readonly onDurable?: (bytes: number) => Promise<void>;
}

/** Appends to an open file. Calls must not overlap. After a failure, every write fails. */
export class SparseFile {
  readonly #file: FileHandle;
  readonly #options: SparseOptions;
  readonly #buffer = Buffer.allocUnsafe(BUFFER_BYTES);
  /** Where the buffer belongs in the file. */
  #offset: number;
  #bufferedBytes = 0;
  #unsyncedBytes = 0;
  /**
   * Chains all writes, so that a failure also fails the later ones. The kernel reports a lost write only once, so a
   * later sync would prove nothing.
   */
  #lastWrite = Promise.resolve();

  constructor(file: FileHandle, options: SparseOptions = {}) {
    this.#file = file;
    this.#options = options;
    this.#offset = options.start ?? 0;
  }

  /** The size with all that was appended. */
  get bytes(): number {
    return this.#offset + this.#bufferedBytes;
  }

  async append(chunk: Buffer): Promise<void> {
    for (let at = 0; at < chunk.length;) {
      const copied = chunk.copy(this.#buffer, this.#bufferedBytes, at);
      at += copied;
      this.#bufferedBytes += copied;
      if (this.#bufferedBytes === BUFFER_BYTES) await this.#flush(SYNC_BYTES);
    }
    countTransferred(chunk.length);
  }

  /** Writes the rest, and makes the file durable. */
  sync(): Promise<void> {
    return this.#flush(0);
  }

  #flush(syncBytes: number): Promise<void> {
    this.#lastWrite = this.#lastWrite.then(() => this.#write(syncBytes));
    return this.#lastWrite;
  }

  /** Writes the buffer's blocks that are not all zeros. Then syncs, if at least `syncBytes` bytes are unsynced. */
  async #write(syncBytes: number): Promise<void> {
    const bufferRange = (from: number, to: number) => this.#buffer.subarray(from - this.#offset, to - this.#offset);
    const blocks = [...cutAtMultiples(span(this.#offset, this.bytes), HOLE_BYTES)];
    const data = blocks.filter((block) => !isZero(bufferRange(block.offset, endOf(block))));
    // The union merges adjacent blocks into one write.
    for (const run of union(data, [])) {
      await this.#options.admit?.(run.length);
      for (let at = run.offset, end = endOf(run); at < end;) {
        at += (await this.#file.write(bufferRange(at, end), 0, end - at, at)).bytesWritten;
      }
      this.#unsyncedBytes += run.length;
    }
    this.#offset = this.bytes;
    this.#bufferedBytes = 0;
    if (this.#unsyncedBytes < syncBytes) return;
    this.#unsyncedBytes = 0;
    // This extends the file if it ends in a hole.
    await this.#file.truncate(this.bytes);
    await this.#file.datasync();
    await this.#options.onDurable?.(this.bytes);
  }
}
