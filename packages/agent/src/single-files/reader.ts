/**
 * A reader is one open backup or snapshot. For its disks it starts an appliance, the small VM of libguestfs. It
 * closes when it is idle, when a request makes no progress, or when its disks cannot be read.
 */
import { setMaxListeners } from 'node:events';
import { describeError, N3xError } from '@n3x/core/base/errors';
import { EFI_VOLUME, TPM_VOLUME } from '@n3x/core/model/vm/boot-limits';
import { Slots } from '../base/slots.ts';
import { clientGone } from '../base/waiting.ts';
import { type ApplianceHost, startAppliance } from './appliance.ts';
import type { Disk, SavedDisks } from './disks.ts';
import { findFilesystems } from './filesystems.ts';
import { GuestFiles } from './guest-files.ts';
import { Mounts } from './mounts.ts';
import { SavedFiles } from './saved-files.ts';

/** In ms: how long a reader stays open without a request, and with a request that makes no progress. */
const IDLE_MS = 3 * 60_000;
const STALL_MS = 15 * 60_000;

/** A backup or a snapshot. */
export interface Source {
  /** The same for the same data. */
  readonly key: string;
  /** Its name in messages. */
  readonly what: string;
  /** The disks and folders work until the signal fires. */
  disks(signal: AbortSignal): Promise<SavedDisks>;
}

/**
 * Owns at most one appliance. It boots on the first request for a disk, and keeps booting if that client disconnects, so
 * that a repeated request can use it.
 */
export class Reader {
  /** Resolves once the reader has closed and cleaned up. Rejects if its files cannot be removed. */
  readonly closed: Promise<void>;
  readonly #host: ApplianceHost;
  readonly #source: Source;
  readonly #lifetime = new AbortController();
  readonly #cleanup = new AsyncDisposableStack();
  readonly #queue = new Slots(1);
  #opening: Promise<SavedFiles> | undefined;
  #booting: Promise<GuestFiles> | undefined;
  #timer: NodeJS.Timeout | undefined;
  #requests = 0;

  constructor(host: ApplianceHost, source: Source) {
    this.#host = host;
    this.#source = source;
    // Each disk and each connection listens to the signal, so lift the limit on listeners.
    setMaxListeners(0, this.signal);
    this.closed = new Promise((resolve) => this.signal.addEventListener('abort', resolve)).then(async () => {
      clearTimeout(this.#timer);
      await Promise.allSettled([this.#opening, this.#booting]);
      await this.#cleanup.disposeAsync();
    });
  }

  /** Fires at its end, with an `N3xError`. */
  get signal(): AbortSignal {
    return this.#lifetime.signal;
  }

  get isIdle(): boolean {
    return this.#requests === 0;
  }

  /** Runs `work` after all earlier requests, unless the signal has fired by then. */
  async use<T>(signal: AbortSignal, work: (files: SavedFiles) => Promise<T>): Promise<T> {
    if (this.#requests++ === 0) this.moved();
    try {
      return await this.#queue.run(async () => {
        this.signal.throwIfAborted();
        this.moved();
        this.#opening ??= this.#open().catch((error: unknown) => this.#fail(error));
        const files = await this.#opening;
        signal.throwIfAborted();
        return await work(files);
      }, signal);
    } catch (error) {
      if (signal.aborted) throw clientGone();
      // If the reader has closed, report why, unless the error already is an `N3xError`.
      throw error instanceof N3xError || !this.signal.aborted ? error : this.signal.reason;
    } finally {
      if (--this.#requests === 0) this.moved();
    }
  }

  /** Records progress, which restarts the idle or stall timer. */
  moved(): void {
    clearTimeout(this.#timer);
    if (this.signal.aborted) return;
    const end = () => this.close(`no data was transferred for ${STALL_MS / 60_000} minutes`);
    this.#timer = setTimeout(end, this.isIdle ? IDLE_MS : STALL_MS).unref();
  }

  /** Ends it. Its requests fail with this reason. */
  close(reason: string): void {
    this.#lifetime.abort(
      new N3xError('N3X_DRIVER', `host ${this.#host.name} cannot read ${this.#source.what}: ${reason}`),
    );
  }

  #fail(error: unknown): never {
    if (error instanceof N3xError) this.#lifetime.abort(error);
    else this.close(describeError(error));
    throw this.signal.reason;
  }

  /**
   * Wraps a disk so that reads count as progress, and a failed read closes the reader. The appliance's kernel would
   * otherwise mistake the failure for a damaged file system.
   */
  #watched(disk: Disk): Disk {
    const read: Disk['read'] = (offset, length) => {
      if (!this.isIdle) this.moved();
      return disk.read(offset, length).catch((error: unknown) => this.#fail(error));
    };
    return { ...disk, read };
  }

  async #open(): Promise<SavedFiles> {
    const { what } = this.#source;
    const saved = await this.#source.disks(this.signal);
    const disks = saved.disks
      .filter(({ name }) => name !== EFI_VOLUME.name && name !== TPM_VOLUME.name)
      .map((disk) => this.#watched(disk));
    const excludedNote = saved.excluded?.length
      ? `${what} excludes the volumes ${saved.excluded.join(', ')}`
      : undefined;
    if (disks.length + saved.folders.length === 0)
      throw new N3xError('N3X_REFUSED', `${excludedNote ?? `${what} has no volumes`}, so it has no files`);
    const boot = async (): Promise<GuestFiles> => {
      const fish = await startAppliance(this.#host, disks, this.#lifetime, this.#cleanup);
      return new GuestFiles(fish, new Mounts(fish, await findFilesystems(fish, disks), saved), what, excludedNote);
    };
    return new SavedFiles({ ...saved, disks }, what, () => {
      this.signal.throwIfAborted();
      this.#booting ??= boot().catch((error: unknown) => this.#fail(error));
      return this.#booting;
    });
  }
}
