/** The log of a VM's last build, limited in size, and the previous one. */
import type { WriteStream } from 'node:fs';
import { finished } from 'node:stream/promises';
import { constants, lstat } from '../base/disk.ts';
import { unlessMissing } from '../base/files.ts';
import { discard, isPlanted, openRegular, putInPlace, trustedEntry } from '../base/guarded-files.ts';

/** Name of the log in the VM's state directory. */
export const BUILD_LOG = 'build.log';
/** Bytes of a build's log that are kept. */
export const BUILD_LOG_LIMIT = 4 * 1_048_576;

/** A log being written. */
export class BuildLog {
  readonly #stream: WriteStream;
  readonly #limit: number;
  #bytes = 0;
  #isTruncated = false;
  #error: Error | undefined;

  private constructor(stream: WriteStream, limit: number) {
    this.#stream = stream;
    this.#limit = limit;
    // Report a full disk once, at the end.
    stream.on('error', (error) => {
      this.#error = error;
    });
  }

  /** Begins a new log. The existing one becomes `<path>.1`. */
  static async begin(path: string, limit = BUILD_LOG_LIMIT): Promise<BuildLog> {
    await BuildLog.rotate(path);
    return await BuildLog.append(path, limit);
  }

  /** Makes the existing log `<path>.1`. */
  static async rotate(path: string): Promise<void> {
    if ((await trustedEntry(path))?.isFile()) await unlessMissing(putInPlace(path, `${path}.1`));
    else await discard(path);
  }

  /** Continues a log, for a build with several steps. */
  static async append(path: string, limit = BUILD_LOG_LIMIT): Promise<BuildLog> {
    const found = await unlessMissing(lstat(path));
    // Do not append to anything but a plain file of n3xd's own. The VMs' user may have put a link or another file here.
    if (found !== undefined && (!found.isFile() || found.nlink > 1 || (await isPlanted(path, found))))
      await discard(path);
    const { file, stats } = await openRegular(path, constants.O_WRONLY | constants.O_APPEND | constants.O_CREAT);
    const log = new BuildLog(file.createWriteStream(), limit);
    log.#bytes = stats.size;
    log.#isTruncated = log.#bytes > limit;
    return log;
  }

  /** Appends to the log. Text beyond the limit is dropped, and the log says so. */
  write(chunk: Uint8Array | string): void {
    const bytes = typeof chunk === 'string' ? Buffer.from(chunk) : chunk;
    if (this.#isTruncated || this.#error !== undefined) return;
    if (this.#bytes + bytes.length > this.#limit) {
      this.#isTruncated = true;
      this.#stream.write(bytes.subarray(0, this.#limit - this.#bytes));
      this.#stream.write(`\nn3x: the log exceeds ${this.#limit} bytes; the rest is dropped\n`);
      return;
    }
    this.#bytes += bytes.length;
    this.#stream.write(bytes);
  }

  /** Flushes the log. Rejects with the error of the file system, if there was one. */
  async end(): Promise<void> {
    this.#stream.end();
    if (this.#error !== undefined) throw this.#error;
    await finished(this.#stream);
  }
}
