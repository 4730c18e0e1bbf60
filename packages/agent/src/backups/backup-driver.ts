/**
 * The backups port: runs restic, and reads and writes the files of exports. The host's loop decides which
 * action to run, and when. It identifies each action by a token.
 */

import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { describeError, N3xError } from '@n3x/core/base/errors';
import { type Cursor, isActive } from '@n3x/core/model/backup/backup-job';
import type { BackupTarget, StateResult } from '@n3x/core/model/backup/backup-target';
import type { ObjectChange } from '@n3x/core/model/object';
import type { Secret } from '@n3x/core/model/secret/secret';
import type { BackupAction, BackupOutcome, BackupPort, BackupResult } from '@n3x/core/ports/backups';
import type { DriverInput } from '@n3x/core/ports/driver-input';
import type { ImageAction } from '@n3x/core/ports/images';
import type { JournalPort } from '@n3x/core/ports/journal';
import { Clients } from '../base/clients.ts';
import { readdir, rm } from '../base/disk.ts';
import { errorCode, isMissing } from '../base/files.ts';
import type { ImageSink } from '../drivers/storage/images/image-store.ts';
import { listFor } from './catalog.ts';
import { saveState } from './cluster-state.ts';
import { copy } from './copy.ts';
import { KeyFiles } from './keys/key-files.ts';
import { receiveFile, restore, verify } from './read.ts';
import { checkRepository, forget, isAppendOnly } from './repository.ts';
import { Restic, ResticError } from './restic.ts';
import { cacheOf, type ResticHost, resticDirectory, resticHost } from './restic-host.ts';
import { save, sendFile } from './save.ts';
import { readTemplate, saveTemplates } from './templates.ts';
import { MEMORY_DIRECTORY } from './tree-stage.ts';
import type { Work } from './work.ts';

/** Minimum time in ms between two reports of an action's progress. */
const PROGRESS_INTERVAL_MS = 1_000;
/** Name prefix of the temporary cache of `restic check`, which is left behind when restic is killed. */
const CHECK_CACHE = 'restic-check-cache-';

/** What the driver needs of its host. */
export interface BackupDriverOptions extends Pick<Work, 'store' | 'images' | 'templates' | 'mirrors'> {
  readonly name: string;
  readonly dataDir: string;
  /** The directory of the socket. */
  readonly runDir: string;
  /** Returns the value of a secret. */
  openSecret(secret: Secret): Promise<Buffer>;
  /** The cluster that this host belongs to, and its id there. */
  readonly membership: { readonly clusterId: string; readonly hostId: number };
  readonly journal: JournalPort;
  /** Called when an action has created volumes. */
  onVolumesFilled(): void;
  /** Called when a job may have failed and left half-filled volumes. */
  onAbandoned(): void;
  /** Returns the host's loop, which exists once the driver starts. */
  loop(): ReturnType<Work['loop']> & {
    handle(input: DriverInput): void;
    subscribe(listener: { changed(changes: readonly ObjectChange[]): void; reset(): void }): () => void;
  };
}

async function runAction(work: Work, action: BackupAction): Promise<BackupResult> {
  if (action.type === 'save') return await save(work, action);
  if (action.type === 'copy') return await copy(work, action);
  if (action.type === 'verify') return await verify(work, action);
  if (action.type === 'saveState') {
    const state = await saveState(work, action.target, await work.stage(action.target.name));
    return { state, ...(await saveTemplates(work, action.target, action.templates)) };
  }
  if (action.type === 'list') {
    if (action.checks) await checkRepository(work.restic(action.target), false);
    return { listing: await listFor(work.loop().state, work.restic(action.target)) };
  }
  // `mayStay` allows an append-only server to keep the snapshots. The result then says that nothing was deleted.
  if (action.type === 'forget' && action.mayStay && (await isAppendOnly(work.restic(action.target))))
    return { isAppendOnly: true };
  if (action.type === 'forget') await forget(work.restic(action.target), action.ids);
  else if (action.type === 'restore') await restore(work, action);
  else if (action.type === 'export') await sendFile(work, action);
  else await receiveFile(work, action);
  return {};
}

/**
 * Whether a failure lasts until a user fixes its cause. A missing key file or repository does not count, because it may
 * come back after a boot.
 */
function isPermanent(error: unknown): boolean {
  if (!(error instanceof ResticError))
    return error instanceof N3xError && ['N3X_CORRUPT', 'N3X_INVALID'].includes(error.code);
  return ['key', 'full', 'hostFull', 'damaged'].includes(error.problem);
}

/**
 * Turns an action's error into its outcome. `isPassing` marks a failure that may be transient, so that another attempt
 * is worthwhile.
 */
function failedOutcome(error: unknown, host: string): BackupOutcome {
  const code = errorCode(error) ?? '';
  if (code === 'ENOSPC' || code === 'EDQUOT')
    return { ok: false, isPoolFull: true, message: `a pool of host ${host} is full: free some space, and try again` };
  if (/^ERR_STREAM_(?:PREMATURE_CLOSE|DESTROYED|UNABLE_TO_PIPE)$/.test(code))
    return { ok: false, message: 'the client has disconnected' };
  const text = error instanceof Error ? error.message : describeError(error);
  return {
    ok: false,
    message: text.replace(/\s*\n\s*/g, '; '),
    ...(code === 'N3X_CORRUPT' && { isUnreadable: true }),
    ...(error instanceof ResticError && error.problem === 'full' && { isTargetFull: true }),
    ...(!isPermanent(error) && { isPassing: true }),
  };
}

/** The backup driver of one member. */
export class BackupDriver implements BackupPort {
  /** The connections of the clients that send or receive the file of an import or export. */
  readonly clients = new Clients((job) => this.#isActive(job));
  readonly #options: BackupDriverOptions;
  readonly #host: ResticHost;
  readonly #keyFiles: KeyFiles;
  readonly #running = new Map<number, { readonly job: string; abort(): void; readonly ended: Promise<void> }>();
  /** The start-up clean-ups of files that an earlier n3xd left behind, by directory. None of these promises rejects. */
  readonly #sweeps = new Map<string, Promise<void>>();
  /** Undefined unless the driver is running. */
  #unsubscribe: (() => void) | undefined;

  constructor(options: BackupDriverOptions) {
    this.#options = options;
    const { name, membership, runDir, journal, loop, openSecret: open } = options;
    this.#keyFiles = new KeyFiles({ hostId: membership.hostId, runDir, journal, open, state: () => loop().state });
    this.#host = { ...resticHost(name, this.directory, journal), keyFiles: this.#keyFiles };
  }

  /** Call this before the loop starts. */
  start(): void {
    const { loop } = this.#options;
    this.#unsubscribe = loop().subscribe({
      changed: (changes) => this.#sweepJobs(changes.some((change) => this.#isFailedRestore(change))),
      reset: () => this.#sweepJobs(true),
    });
    for (const directory of [this.directory, MEMORY_DIRECTORY]) {
      this.#sweeps.set(directory, this.#removeByPrefix(directory, this.#stagePrefix));
    }
    this.#sweeps.set(cacheOf(this.#host), this.#removeByPrefix(cacheOf(this.#host), CHECK_CACHE));
    void this.#keyFiles.sweep();
  }

  /** Aborts all work. The jobs stay in the log, and the next n3xd continues them. */
  async stop(): Promise<void> {
    this.#unsubscribe?.();
    this.#unsubscribe = undefined;
    const running = [...this.#running.values()];
    for (const one of running) one.abort();
    this.clients.sweep();
    await Promise.all(running.map(({ ended }) => ended));
    await this.#keyFiles.stop();
  }

  perform(token: number, action: BackupAction): void {
    const controller = new AbortController();
    // Abort the signal when an action on a target ends, so that no run of restic outlives it.
    const ended = this.#runAndReport(token, action, controller.signal).finally(
      () => action.target && controller.abort(),
    );
    this.#running.set(token, { job: action.job, abort: () => controller.abort(), ended });
  }

  cancel(token: number): void {
    this.#running.get(token)?.abort();
  }

  /** Whether this process still works on a job. A cancelled one needs a moment to end its programs. */
  isRunning(job: string): boolean {
    return [...this.#running.values()].some((one) => one.job === job);
  }

  /** A repository, as this host reaches it. */
  restic(target: Restic['target'], signal: AbortSignal): Restic {
    return new Restic(target, this.#host, signal);
  }

  /** Stores the cluster's state in a target, outside of any job. Rejects only with the signal's reason. */
  async saveState(target: BackupTarget, signal: AbortSignal): Promise<StateResult> {
    await this.#sweeps.get(this.directory);
    const work = { signal, loop: this.#options.loop, restic: (one: Restic['target']) => this.restic(one, signal) };
    return await saveState(work, target, join(this.directory, `${this.#stagePrefix}${target.name}-${randomUUID()}`));
  }

  /** Writes the backup of a template (an image that was made from a VM) into an image. */
  readTemplate({ target, backup }: Extract<ImageAction, { type: 'restore' }>, sink: ImageSink): Promise<void> {
    return readTemplate(this.restic(target, sink.signal), backup, sink);
  }

  /** The folder for restic's files on this host. */
  get directory(): string {
    return resticDirectory(this.#options.dataDir);
  }

  /**
   * The name prefix of this host's staging folders. It has the cluster's id, because several clusters may share the
   * directory of a pool.
   */
  get #stagePrefix(): string {
    const { clusterId, hostId } = this.#options.membership;
    return `.backup-${clusterId}-${hostId}-`;
  }

  /** Whether the change shows a failed job of this host that was creating or replacing volumes. */
  #isFailedRestore({ object }: ObjectChange): boolean {
    if (object?.kind !== 'backup' || object.hostId !== this.#options.membership.hostId) return false;
    return object.state === 'failed' && (object.creates ?? object.replaces) !== undefined;
  }

  /** Drops the clients of ended jobs. With `mayHaveVolumes`, also tells the host to look for half-filled volumes. */
  #sweepJobs(mayHaveVolumes: boolean): void {
    this.clients.sweep();
    if (mayHaveVolumes) this.#options.onAbandoned();
  }

  #isActive(name: string): boolean {
    const job = this.#options.loop().state.table('backup').get(name);
    return this.#unsubscribe !== undefined && job !== undefined && isActive(job);
  }

  /** Removes the entries of `directory` that begin with `prefix`. Failures are only logged. */
  async #removeByPrefix(directory: string, prefix: string): Promise<void> {
    try {
      const names = (await readdir(directory)).filter((name) => name.startsWith(prefix));
      for (const name of names) await rm(join(directory, name), { recursive: true, force: true });
    } catch (error) {
      if (isMissing(error)) return;
      this.#options.journal.log('warn', 'backup.sweepFailed', { directory, error: describeError(error) });
    }
  }

  /** Runs an action, and reports its progress and outcome to the loop. Never rejects. */
  async #runAndReport(token: number, action: BackupAction, signal: AbortSignal): Promise<void> {
    const { store, images, templates, mirrors, name, loop } = this.#options;
    let bytes = 0;
    let cursor: Cursor | undefined;
    let estimate: { readonly totalBytes?: number; readonly share?: number } = {};
    let reportedAtMs = Number.NEGATIVE_INFINITY;
    const report = (): void => {
      reportedAtMs = performance.now();
      loop().handle({ type: 'backupMoved', token, bytes, ...estimate, ...(cursor && { cursor }) });
    };
    const work: Work = {
      signal,
      store,
      images,
      templates,
      mirrors,
      loop,
      restic: (target) => this.restic(target, signal),
      client: () => this.clients.wait(action.job, signal),
      stage: async (target) => {
        await Promise.all([this.directory, MEMORY_DIRECTORY].map((directory) => this.#sweeps.get(directory)));
        return join(this.directory, `${this.#stagePrefix}${target}-${action.job}`);
      },
      count: (more, upTo) => {
        signal.throwIfAborted();
        bytes += more;
        cursor = upTo && { ...upTo, bytes };
        if (performance.now() - reportedAtMs >= PROGRESS_INTERVAL_MS) report();
      },
      expect: (totalBytes) => {
        estimate = { totalBytes };
        report();
      },
      reportShare: (share) => {
        estimate = { share };
        report();
      },
    };
    await this.#sweeps.get(cacheOf(this.#host));
    const outcome = await runAction(work, action).then(
      (result): BackupOutcome => ({ ...result, ok: true }),
      (error: unknown) => failedOutcome(error, name),
    );
    this.#running.delete(token);
    if (outcome.ok && 'volumes' in action) this.#options.onVolumesFilled();
    loop().handle({ type: 'backupDone', token, bytes, outcome });
  }
}
