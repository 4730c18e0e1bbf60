/** Runs restic on one repository. It uses only what restic 0.14 and all later versions have. */
import { type BackoffLimits, backoffDelay } from '@n3x/core/base/backoff';
import { describeError, N3xError } from '@n3x/core/base/errors';
import { parseJson } from '@n3x/core/base/json';
import type { RunResult } from '../base/exec.ts';
import { pause } from '../base/waiting.ts';
import { copyAccess } from './copy-access.ts';
import { accessTo } from './credentials.ts';
import { holderText, type Lock, lockSchema } from './locks.ts';
import { filesOf } from './repository-files.ts';
import type { RepositoryFiles } from './repository-reach.ts';
import { hasProblem, ResticError, type Target } from './restic-error.ts';
import { limitText, type ResticHost } from './restic-host.ts';
import { type ResticRun, runRestic } from './restic-process.ts';
import { withStandIns } from './stand-ins.ts';

export { ResticError };

/** The times between two tries to get a lock. */
const LOCK_PAUSES: BackoffLimits = [1_000, 30_000];
/**
 * A disk with fewer free bytes counts as full. restic writes up to five packs of 16 MiB at a time, and removes those
 * that do not fit.
 */
const FULL_BYTES = 96 * 1_048_576;

interface Run extends ResticRun {
  /** The repository that a copy reads. */
  readonly from?: Restic;
}

/** One repository, for the time of one request or job. Methods reject with `N3xError`, or with the signal's reason. */
export class Restic {
  readonly target: Target;
  readonly host: ResticHost;
  readonly #signal: AbortSignal;

  constructor(target: Target, host: ResticHost, signal: AbortSignal) {
    this.target = target;
    this.host = host;
    this.#signal = signal;
  }

  get isAborted(): boolean {
    return this.#signal.aborted;
  }

  /** Returns a handle to the same repository, whose runs are also aborted by `signal`. */
  until(signal: AbortSignal): Restic {
    return new Restic(this.target, this.host, AbortSignal.any([this.#signal, signal]));
  }

  /** Returns a handle with the same signal, which opens a repository with other settings or values. */
  on(target: Target): Restic {
    return new Restic(target, this.host, this.#signal);
  }

  /**
   * Runs a command and returns its output. If the repository is locked, it removes dead locks (those that their process
   * has left behind), and waits a limited time for all others.
   */
  async run(args: readonly string[], run: Run = {}): Promise<RunResult> {
    const { lockWaitMs } = this.host.limits;
    const dueMs = performance.now() + lockWaitMs;
    const removed = new Set<string>();
    for (let tries = 1; ; tries++) {
      try {
        return await this.#runOnce(args, run);
      } catch (error) {
        if (!hasProblem(error, 'locked') || args.includes('--no-lock')) throw error;
      }
      const removedBefore = removed.size;
      const holder = await this.#clearLocks(removed);
      const sourceHolder = run.from && (await run.from.#clearLocks(removed));
      if (removed.size > removedBefore) continue;
      const leftMs = dueMs - performance.now();
      if (leftMs <= 0) {
        // Name the source of a copy in the error only if it alone has a known holder.
        const locked = holder === undefined && sourceHolder !== undefined ? (run.from ?? this) : this;
        const said = `${holder ?? sourceHolder ?? holderText([])}, still after ${limitText(lockWaitMs)}`;
        throw locked.#error({ problem: 'locked', said });
      }
      await pause(Math.min(leftMs, backoffDelay(tries, LOCK_PAUSES)), this.#signal);
    }
  }

  /** Makes sure that the repository exists, and that the key opens it. */
  async open(): Promise<void> {
    await this.run(['cat', 'config', '--no-lock'], { isImpatient: true });
  }

  /** Creates the repository unless it exists. Returns whether it is new. */
  async openOrCreate(): Promise<boolean> {
    try {
      await this.open();
      return false;
    } catch (error) {
      if (!hasProblem(error, 'missing')) throw error;
    }
    await this.run(['init', '--no-lock'], { isImpatient: true });
    return true;
  }

  /** The text of one file of a backup. */
  async file(id: string, name: string): Promise<string> {
    return (await this.run(['dump', '--no-lock', id, `/${name}`], { isImpatient: true })).stdout;
  }

  /** The sorted ids of all files of one type, also of those that cannot be read. */
  async list(type: 'locks' | 'snapshots' | 'index' | 'packs'): Promise<string[]> {
    const { stdout } = await this.run(['list', type, '--no-lock', '--no-cache'], { isImpatient: true });
    return (stdout.match(/^[0-9a-f]{64}$/gm) ?? []).toSorted();
  }

  /** The files of the repository, for the few things that restic has no command for. */
  async files(): Promise<RepositoryFiles> {
    const { usable: target } = await this.#resolve();
    const access = await accessTo(target.settings, this.host.name);
    return filesOf({ target, host: this.host, access, signal: this.#signal });
  }

  /** Returns the target as messages name it, and as this host opens it: with a file for each part. */
  async #resolve(): Promise<{ named: Target; usable: Target }> {
    const { directory, keyFiles } = this.host;
    const current = keyFiles?.current(this.target) ?? this.target;
    // Stand-ins are key and credential files from `cluster restore`, which this host uses in place of the target's own.
    const named = await withStandIns(directory, current);
    return { named, usable: (await keyFiles?.withFiles(named, this.#signal)) ?? named };
  }

  /** Runs optional work on the repository's files. A failure is logged as `event`, and gives undefined. */
  async unlessFailed<T>(event: string, work: (files: RepositoryFiles) => Promise<T>): Promise<T | undefined> {
    try {
      return await work(await this.files());
    } catch (error) {
      this.#signal.throwIfAborted();
      this.host.journal.log('warn', event, { target: this.target.name, error: describeError(error) });
      return undefined;
    }
  }

  /**
   * Removes the dead locks that are not in `removed` yet, and adds them to it. Returns a description of who holds the
   * repository, if known.
   */
  async #clearLocks(removed: Set<string>): Promise<string | undefined> {
    const { dead, others } = await this.host.locks.inspect({
      repository: this.target.settings.repository,
      ids: () => this.list('locks'),
      read: (id) => this.#readLock(id),
    });
    for (const id of dead.filter((one) => !removed.has(one))) {
      await this.#removeLock(id);
      removed.add(id);
    }
    return others.length > 0 ? holderText(others) : dead[0] && `the stale file locks/${dead[0]}`;
  }

  async #readLock(id: string): Promise<Lock | undefined> {
    try {
      const { stdout } = await this.#runOnce(['cat', 'lock', id, '--no-lock'], { isImpatient: true });
      return lockSchema.safeParse(parseJson(stdout)).data;
    } catch (error) {
      if (error instanceof ResticError) return undefined;
      throw error;
    }
  }

  async #removeLock(id: string): Promise<void> {
    try {
      await (await this.files()).remove([`locks/${id}`]);
    } catch (error) {
      if (!hasProblem(error, 'other') || !(error instanceof ResticError)) throw error;
      const said = `its stale lock cannot be removed (${error.said}): delete the file locks/${id} in its repository`;
      throw this.#error({ problem: 'other', said, lacksLock: true });
    }
    this.host.journal.log('info', 'backup.lockRemoved', { target: this.target.name, lock: id });
  }

  async #runOnce(args: readonly string[], { from, ...run }: Run): Promise<RunResult> {
    const { host } = this;
    const { named: target, usable } = await this.#resolve();
    const access = await (from
      ? copyAccess((await from.#resolve()).usable.settings, usable.settings, host)
      : accessTo(usable.settings, host.name));
    this.#signal.throwIfAborted();
    const repositories = [this, from].flatMap((one) => one?.target.settings.repository ?? []);
    const isFull = (signal: AbortSignal): Promise<boolean> => new Restic(this.target, host, signal).#isFull();
    const launch = { ...run, host, repositories, access, args, signal: this.#signal, isFull };
    const { result, failure } = await runRestic(launch);
    this.#signal.throwIfAborted();
    if (failure === undefined) return result;
    if (result.spawnError !== undefined || result.code === 127)
      throw new N3xError('N3X_DRIVER', `host ${host.name} lacks restic or setpriv: install restic and util-linux`);
    // The message of ssh was lost. Run sftp, which hits the same failure and rejects with its cause.
    if (failure.lacksCause) await (await this.files()).disk?.bytesOf('config');
    const isTargetFull = failure.mayBeFull && (await this.#isFull());
    throw new ResticError(target, host.name, isTargetFull ? { ...failure, problem: 'full' } : failure);
  }

  async #isFull(): Promise<boolean> {
    const free = await this.unlessFailed('backup.roomUnknown', async ({ disk }) => disk?.freeBytes());
    return free !== undefined && free < FULL_BYTES;
  }

  #error(facts: ConstructorParameters<typeof ResticError>[2]): ResticError {
    return new ResticError(this.target, this.host.name, facts);
  }
}
