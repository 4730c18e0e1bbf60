/**
 * Stores the archives of a host. An archive is the usage history of the host, a VM or a pool: one file each, with the
 * latest minutes in memory. Disk operations run one at a time and have time limits, so a hanging disk blocks only one
 * thread.
 */
import { join } from 'node:path';
import { describeError, N3xError } from '@n3x/core/base/errors';
import { ARCHIVE_BYTES, Archive, PAGE_BYTES, type Steps } from '@n3x/core/history/archive';
import { MINUTE_MS, type Step, startOf, type Values, withSample } from '@n3x/core/history/steps';
import type { JournalPort } from '@n3x/core/ports/journal';
import { syncDirectory } from '../../base/atomic-file.ts';
import { constants, type FileHandle, mkdir, open, unlink } from '../../base/disk.ts';
import { namesIn, unlessMissing } from '../../base/files.ts';
import { Slots } from '../../base/slots.ts';
import { withDeadline } from '../../base/waiting.ts';

/** Time limit in ms for a read. It leaves a margin within the time that a requesting host waits. */
const READ_TIMEOUT_MS = 2_500;
/** Time limit in ms for other work on one file. */
const WORK_TIMEOUT_MS = 20_000;

/** The file name of the host's own archive. */
export const HOST_FILE = 'host';
/** The file name of a pool's archive. */
export const poolFile = (name: string): string => `pool-${name}`;
/** The file name of a VM's archive. The uid survives a rename, and a new VM with the same name gets a different uid. */
export const vmFile = (uid: string): string => `vm-${encodeURIComponent(uid)}`;

/** An archive, and why parts of it are or will be missing. Each problem is worded to follow the host's name. */
export interface Reading {
  readonly archive: Archive;
  readonly problems: readonly string[];
}

/** Reads a file into `bytes`. If the file is short, the rest is zeroed and reads as a gap in the history. */
async function load(file: FileHandle | undefined, bytes: Uint8Array): Promise<Archive> {
  const read = await file?.read(bytes, 0, ARCHIVE_BYTES, 0);
  return new Archive(bytes.fill(0, read?.bytesRead ?? 0));
}

/** The archives in one directory. */
export class HistoryFiles {
  readonly #directory: string;
  readonly #journal: Pick<JournalPort, 'log'>;
  readonly #disk = new Slots(1);
  /** The buffered minutes of each archive. A step holds the samples of one minute. */
  readonly #unsaved = new Map<string, readonly Step[]>();
  /** A buffer that all writes reuse, so that a save creates no garbage. Only one write runs at a time. */
  #scratch: Uint8Array | undefined;
  #failure: string | undefined;

  constructor(directory: string, journal: Pick<JournalPort, 'log'>) {
    this.#directory = directory;
    this.#journal = journal;
  }

  /** Adds a sample, in memory. */
  record(name: string, wallMs: number, values: Values): void {
    this.#unsaved.set(name, withSample(this.#unsaved.get(name) ?? [], wallMs, values));
  }

  /** The names of all archives. Rejects if the disk fails. */
  async names(): Promise<string[]> {
    return [...new Set([...(await this.#onDisk(() => namesIn(this.#directory))), ...this.#unsaved.keys()])];
  }

  /** An archive with its latest minutes. Rejects if the disk fails. */
  async whole(name: string, limitMs = WORK_TIMEOUT_MS): Promise<Archive> {
    return await this.#onDisk(async () => {
      await using file = await unlessMissing(open(join(this.#directory, name), 'r'));
      return this.#withUnsaved(name, await load(file, new Uint8Array(ARCHIVE_BYTES)));
    }, limitMs);
  }

  /** Reads an archive. If the disk fails, it returns only the unsaved minutes, with the problem. Never rejects. */
  async read(name: string): Promise<Reading> {
    const problems = this.#failure === undefined ? [] : [`cannot save its history: ${this.#failure}`];
    try {
      return { archive: await this.whole(name, READ_TIMEOUT_MS), problems };
    } catch (error) {
      const archive = this.#withUnsaved(name, new Archive());
      return { archive, problems: [`cannot read its history: ${describeError(error)}`] };
    }
  }

  /** Writes the buffered samples to their files, without a sync. After a failed write, they stay buffered. Never rejects. */
  async save(): Promise<void> {
    let failure: string | undefined;
    for (const name of [...this.#unsaved.keys()]) {
      try {
        await this.#onDisk(() => this.#saveOne(name));
      } catch (error) {
        failure ??= describeError(error);
        if (error instanceof N3xError && error.code === 'N3X_TIMEOUT') break;
      }
    }
    if (failure !== undefined && this.#failure === undefined)
      this.#journal.log('warn', 'history.notSaved', { directory: this.#directory, message: failure });
    this.#failure = failure;
  }

  /** Merges the archive of another host into a file, durably. Rejects if the disk fails. */
  async merge(name: string, other: Archive): Promise<void> {
    await this.#onDisk(async () => {
      await this.#write(name, other.steps(), true);
      await syncDirectory(this.#directory);
    });
  }

  /** Deletes an archive. Rejects if the disk fails. */
  async remove(name: string): Promise<void> {
    this.#unsaved.delete(name);
    await this.#onDisk(() => unlessMissing(unlink(join(this.#directory, name))));
  }

  #withUnsaved(name: string, archive: Archive): Archive {
    archive.add({ minutes: this.#unsaved.get(name) ?? [] }, Date.now());
    return archive;
  }

  async #saveOne(name: string): Promise<void> {
    const minutes = this.#unsaved.get(name);
    if (minutes === undefined) return;
    const currentMinuteMs = startOf(Date.now(), MINUTE_MS);
    await this.#write(name, { minutes }, false);
    // Keep the current minute buffered, because it will get more samples. If it were saved in two parts, the file would
    // keep only the part with more samples.
    const rest = (this.#unsaved.get(name) ?? []).filter(
      (step) => step.atMs === currentMinuteMs || !minutes.includes(step),
    );
    if (rest.length === 0) this.#unsaved.delete(name);
    else this.#unsaved.set(name, rest);
  }

  async #write(name: string, steps: Steps, isDurable: boolean): Promise<void> {
    await mkdir(this.#directory, { recursive: true, mode: 0o700 });
    await using file = await open(join(this.#directory, name), constants.O_RDWR | constants.O_CREAT, 0o600);
    this.#scratch ??= new Uint8Array(ARCHIVE_BYTES);
    const archive = await load(file, this.#scratch);
    archive.add(steps, Date.now());
    for (const offset of archive.changedPages) {
      const { bytesWritten } = await file.write(archive.bytes, offset, PAGE_BYTES, offset);
      if (bytesWritten < PAGE_BYTES) throw new Error('the disk is full');
    }
    if (isDurable) await file.datasync();
  }

  /**
   * Queues a disk operation, with a time limit. One that has not begun by then is dropped, so nothing piles up behind a
   * call that hangs.
   */
  async #onDisk<T>(work: () => Promise<T>, limitMs = WORK_TIMEOUT_MS): Promise<T> {
    const timeout = new AbortController();
    try {
      return await withDeadline(this.#disk.run(work, timeout.signal), limitMs, 'the disk', () => undefined);
    } catch (error) {
      timeout.abort();
      throw error;
    }
  }
}
