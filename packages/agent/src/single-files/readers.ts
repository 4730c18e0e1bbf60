/**
 * Manages the backups and snapshots that a host has open for restoring single files. It works on request, outside the
 * host's loop.
 */
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Writable } from 'node:stream';
import type { FileList } from '@n3x/core/api/backup-content-routes';
import { describeError, N3xError } from '@n3x/core/base/errors';
import type { JournalPort } from '@n3x/core/ports/journal';
import { readdir, rm } from '../base/disk.ts';
import type { SnapshotImages } from '../drivers/storage/pools/snapshot-images.ts';
import type { ApplianceHost } from './appliance.ts';
import type { GuestPath } from './guest-files.ts';
import { Reader, type Source } from './reader.ts';

const READERS_MAX = 2;

/** What the readers need of their host. */
export interface ReaderOptions extends Omit<ApplianceHost, 'prefix'> {
  readonly dataDir: string;
  readonly images: Pick<SnapshotImages, 'part' | 'partOrView'>;
  readonly journal: Pick<JournalPort, 'log'>;
}

const downloadKey = ({ key }: Source, { filesystem, path }: GuestPath): string =>
  JSON.stringify([key, filesystem, path]);

/** All readers of a host. Methods reject with `N3xError`. */
export class FileReaders {
  readonly images: ReaderOptions['images'];
  readonly #host: ApplianceHost;
  readonly #journal: ReaderOptions['journal'];
  /** In the order of their last use. */
  readonly #readers = new Map<string, Reader>();
  /** Removals that are under way or to come. None of them rejects. */
  readonly #removals = new Set<Promise<void>>();
  /**
   * The last failed download and its error. The response could only be cut off, so the client asks for the error
   * afterwards.
   */
  #failedDownload: { readonly key: string; readonly error: unknown } | undefined;
  #isStopped = false;

  constructor({ name, dataDir, images, journal, hasKvm }: ReaderOptions) {
    const dataDirHash = createHash('sha256').update(dataDir).digest('hex').slice(0, 8);
    this.#host = { name, hasKvm, prefix: join(tmpdir(), `n3x-files-${dataDirHash}-`) };
    this.images = images;
    this.#journal = journal;
  }

  /** Removes what a killed n3xd has left. Call it before the first request. */
  start(): void {
    this.#track(this.#removeLeftovers());
  }

  /** Ends all readers. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    for (const reader of this.#readers.values()) reader.close('its n3xd is stopping');
    await Promise.all(this.#removals);
  }

  /**
   * Describes the file or directory at a path. With `why`, it rejects instead with the error that cut off the last
   * download of that path.
   */
  async list(
    source: Source,
    query: GuestPath & { readonly offset: number; readonly limit: number; readonly why?: string | undefined },
    signal: AbortSignal,
  ): Promise<FileList> {
    if (query.why !== undefined) {
      if (this.#failedDownload?.key === downloadKey(source, query)) throw this.#failedDownload.error;
      throw new N3xError('N3X_UNREACHABLE', 'the connection broke during the download: try again');
    }
    return await this.#readerOf(source).use(signal, (files) => files.list(query, query.offset, query.limit, signal));
  }

  /** Writes a file, or a directory as a tar archive. `output` stays open, and the signal must fire when it closes. */
  async send(source: Source, place: GuestPath, output: Writable, signal: AbortSignal): Promise<void> {
    const reader = this.#readerOf(source);
    const anyAbort = AbortSignal.any([signal, reader.signal]);
    try {
      await reader.use(signal, async (files) => {
        for await (const chunk of files.read(place, signal)) {
          reader.moved();
          if (!output.write(chunk)) await once(output, 'drain', { signal: anyAbort });
        }
      });
    } catch (error) {
      this.#failedDownload = signal.aborted ? undefined : { key: downloadKey(source, place), error };
      if (!signal.aborted) this.#journal.log('warn', 'backup.downloadFailed', { error: describeError(error) });
      throw error;
    }
  }

  #readerOf(source: Source): Reader {
    const reader = this.#readers.get(source.key) ?? this.#newReader(source);
    this.#readers.delete(source.key);
    this.#readers.set(source.key, reader);
    return reader;
  }

  #newReader(source: Source): Reader {
    const { name } = this.#host;
    if (this.#isStopped) throw new N3xError('N3X_OVERLOADED', `the n3xd of host ${name} is stopping: try again`);
    if (this.#readers.size >= READERS_MAX) {
      const idle = [...this.#readers.values()].find(({ isIdle }) => isIdle);
      if (idle === undefined)
        throw new N3xError(
          'N3X_OVERLOADED',
          `host ${name} is already reading ${READERS_MAX} other backups or snapshots: try again`,
        );
      idle.close('it was closed to make room for another reader');
    }
    const reader = new Reader(this.#host, source);
    reader.signal.addEventListener('abort', () => this.#readers.delete(source.key));
    this.#track(reader.closed);
    return reader;
  }

  async #removeLeftovers(): Promise<void> {
    const paths = (await readdir(tmpdir())).map((name) => join(tmpdir(), name));
    for (const path of paths) if (path.startsWith(this.#host.prefix)) await rm(path, { recursive: true, force: true });
  }

  #track(work: Promise<void>): void {
    const removal = work
      .catch((error: unknown) => this.#journal.log('warn', 'backup.sweepFailed', { error: describeError(error) }))
      .finally(() => this.#removals.delete(removal));
    this.#removals.add(removal);
  }
}
