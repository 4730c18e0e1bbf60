/** Downloads a file, and continues where an earlier attempt has ended (RFC 9110, sections 13.1.5 and 14). */

import { createHash, type Hash } from 'node:crypto';
import type { IncomingHttpHeaders } from 'node:http';
import { sizeText } from '@n3x/core/model/quantity';
import { constants, type FileHandle, open, rm } from '../../../../base/disk.ts';
import { DriverFailure } from '../../../../base/failure.ts';
import { readIfThere } from '../../../../base/files.ts';
import { chunksOf } from './file-bytes.ts';
import { type Answer, bodyOf, downloadFailed, get, type RequestLimits, webUrl, wrongStatus } from './http-get.ts';
import { asFailure, tooLarge } from './refusals.ts';
import { SparseFile } from './sparse-file.ts';
import { fetchSum, type Sum } from './sums.ts';

/** What to download. */
export interface Download extends RequestLimits {
  readonly url: string;
  /**
   * The file, in an existing directory. While it is partial, `<to>.resume` records the server's version of it (ETag or
   * modification time), and how many bytes are synced.
   */
  readonly to: string;
  /** The expected SHA-256, or the URL of a list of checksums that has a line for the file. */
  readonly checksum?: { readonly sha256: string } | { readonly sumsUrl: string } | undefined;
  readonly limitBytes: number;
  /** Is called for every chunk. `bytes` includes earlier attempts, and falls when the download must begin again. */
  readonly onProgress: (bytes: number, total?: number) => void;
}

/** A whole file on the disk. */
export interface Downloaded {
  /** In hexadecimal. */
  readonly sha256: string;
  readonly bytes: number;
}

/**
 * Makes one attempt. Rejects with a `DriverFailure`. A retriable failure keeps the partial file for the next call,
 * unless the disk is full. Any other failure leaves no file.
 */
export async function download(job: Download): Promise<Downloaded> {
  try {
    const url = webUrl(job.url);
    const sum = await expectedSum(job, url);
    const file = await open(job.to, constants.O_RDWR | constants.O_CREAT, 0o600);
    const done = await new Transfer(job, url, file, sum).run().finally(() => file.close());
    await rm(resumeFilePath(job), { force: true });
    return done;
  } catch (error) {
    const failure = asFailure(error, job.signal);
    if (failure.retriable && failure.reason !== 'DiskFull') throw failure;
    for (const path of [job.to, resumeFilePath(job)]) await rm(path, { force: true });
    throw failure;
  }
}

function resumeFilePath({ to }: Download): string {
  return `${to}.resume`;
}

async function expectedSum(job: Download, url: URL): Promise<Sum | undefined> {
  if (job.checksum === undefined) return undefined;
  if ('sha256' in job.checksum) return { algorithm: 'sha256', hex: job.checksum.sha256.toLowerCase() };
  return await fetchSum(webUrl(job.checksum.sumsUrl), url, job);
}

/** Returns the validator that identifies this version of a file: a strong ETag, or otherwise its modification time. */
function versionOf({ etag, 'last-modified': modified }: IncomingHttpHeaders): string | undefined {
  return etag === undefined || etag.startsWith('W/') ? modified : etag;
}

/** Length and checksums of the bytes so far. */
class Tally {
  bytes = 0;
  readonly #sha256 = createHash('sha256');
  readonly #sha512: Hash | undefined;

  constructor(sum: Sum | undefined) {
    this.#sha512 = sum?.algorithm === 'sha512' ? createHash('sha512') : undefined;
  }

  add(chunk: Buffer): void {
    this.bytes += chunk.length;
    this.#sha256.update(chunk);
    this.#sha512?.update(chunk);
  }

  get sha256(): string {
    return this.#sha256.copy().digest('hex');
  }

  /** The checksum by the algorithm of the expected one: SHA-512 or SHA-256. */
  get hex(): string {
    return this.#sha512?.copy().digest('hex') ?? this.sha256;
  }
}

/** One attempt to complete the file: it resumes if it can, and otherwise downloads everything. */
class Transfer {
  readonly #job: Download;
  readonly #url: URL;
  readonly #file: FileHandle;
  readonly #expectedSum: Sum | undefined;
  /** A hash of the URL, which identifies it in the `.resume` file. */
  readonly #urlHash: string;
  #tally: Tally;

  constructor(job: Download, url: URL, file: FileHandle, sum: Sum | undefined) {
    this.#job = job;
    this.#url = url;
    this.#file = file;
    this.#expectedSum = sum;
    this.#urlHash = createHash('sha256').update(url.href).digest('hex');
    this.#tally = new Tally(sum);
  }

  async run(): Promise<Downloaded> {
    if (!(await this.#resume())) {
      const answer = await get(this.#url, {}, this.#job);
      await this.#downloadFromStart(answer).finally(() => answer.response.destroy());
    }
    await this.#file.sync();
    return { sha256: this.#tally.sha256, bytes: this.#tally.bytes };
  }

  /** Completes a partial file. Returns false if the download must start again from the beginning. */
  async #resume(): Promise<boolean> {
    // The `.resume` file is one line: the URL's hash, the synced bytes and the version. It is ignored if it is for
    // another URL, or has no version.
    const resumeLine = /^(\w+) (\d+) ([ -~]+)\n$/.exec((await readIfThere(resumeFilePath(this.#job))) ?? '');
    const [, , syncedBytes = Number.POSITIVE_INFINITY, version] = resumeLine?.[1] === this.#urlHash ? resumeLine : [];
    // After a power cut, a file can be longer than the data that has reached the disk.
    const size = Math.min((await this.#file.stat()).size, Number(syncedBytes));
    // Without a version or a checksum, nothing would show if the two parts belong to different files.
    if (version === undefined && this.#expectedSum === undefined) return false;
    if (size === 0 || size > this.#job.limitBytes) return false;
    await this.#file.truncate(size);
    for await (const chunk of chunksOf(this.#file, { offset: 0, length: size }, this.#job.signal))
      this.#tally.add(chunk);
    if (this.#tally.hex === this.#expectedSum?.hex) return true;

    const condition = version === undefined ? {} : { 'if-range': version };
    const answer = await get(this.#url, { range: `bytes=${size}-`, ...condition }, this.#job);
    try {
      const { statusCode, headers } = answer.response;
      // 416 means that the range is beyond the file's end. Only 206 brings a range, so any other answer is treated as
      // one for the whole file.
      if (statusCode === 416) return false;
      if (statusCode !== 206) return await this.#downloadFromStart(answer).then(() => true);
      const [, rangeStart, total] = /^bytes (\d+)-\d+\/(\d+)$/.exec(headers['content-range'] ?? '') ?? [];
      // Some servers ignore If-Range.
      const isOtherVersion = version !== undefined && (versionOf(headers) ?? version) !== version;
      if (isOtherVersion || Number(rangeStart) !== size) return false;
      await this.#append(answer, version, Number(total));
      return this.#expectedSum === undefined || this.#tally.hex === this.#expectedSum.hex;
    } finally {
      answer.response.destroy();
    }
  }

  /** Writes an answer to the file from its beginning, and verifies the checksum. */
  async #downloadFromStart(answer: Answer): Promise<void> {
    const { statusCode, headers } = answer.response;
    if (statusCode !== 200) throw wrongStatus(answer, 'the image');
    this.#tally = new Tally(this.#expectedSum);
    // A crash must not leave the old `.resume` file with the new bytes.
    await this.#writeResumeFile(0, undefined);
    await this.#file.truncate(0);
    const length = headers['content-length'];
    await this.#append(answer, versionOf(headers), length === undefined ? undefined : Number(length));

    const sum = this.#expectedSum;
    if (sum === undefined || this.#tally.hex === sum.hex) return;
    await this.#file.truncate(0);
    // The checksum is wrong. If the list of checksums has changed meanwhile, another attempt may succeed.
    if ((await expectedSum(this.#job, this.#url))?.hex !== sum.hex) {
      throw downloadFailed(`${this.#url.host} has replaced the image during its download: try again`, true);
    }
    const text = headers['content-type']?.startsWith('text/html')
      ? `${answer.server} sent a web page, and its checksum is not the image's: use the URL of the file itself`
      : `the download has the ${sum.algorithm} ${this.#tally.hex}, not ${sum.hex}: check the URL and the checksum`;
    throw new DriverFailure('ChecksumMismatch', text, false);
  }

  async #writeResumeFile(bytes: number, version: string | undefined): Promise<void> {
    await using resumeFile = await open(resumeFilePath(this.#job), 'w', 0o600);
    await resumeFile.writeFile(`${this.#urlHash} ${bytes} ${version ?? ''}\n`);
    await resumeFile.datasync();
  }

  /** Appends the body of an answer to the file, and updates the `.resume` file after each sync. */
  async #append(answer: Answer, version: string | undefined, total: number | undefined): Promise<void> {
    const { limitBytes, onProgress } = this.#job;
    const tally = this.#tally;
    if (total !== undefined && total > limitBytes) throw tooLarge(limitBytes, total);
    onProgress(tally.bytes, total);
    const sparse = new SparseFile(this.#file, {
      start: tally.bytes,
      onDurable: (bytes) => this.#writeResumeFile(bytes, version),
    });
    try {
      for await (const chunk of bodyOf(answer, this.#job)) {
        if (tally.bytes + chunk.length > limitBytes) throw tooLarge(limitBytes);
        await sparse.append(chunk);
        tally.add(chunk);
        onProgress(tally.bytes, total);
      }
    } finally {
      await sparse.sync();
    }
    if (total === undefined || tally.bytes === total) return;
    throw downloadFailed(`${answer.server} sent ${sizeText(tally.bytes)} of ${sizeText(total)}: try again`, true);
  }
}
