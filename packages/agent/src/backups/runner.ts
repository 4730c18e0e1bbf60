/**
 * Does the backup jobs that the log gives to this host, and asks for the jobs that schedules want. It looks at the state
 * again and again, and `apply` checks each of its proposals. So a restart or an old state does no harm.
 */

import { randomUUID } from 'node:crypto';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { assert } from '@n3x/core/base/assert';
import { describeError, N3xError } from '@n3x/core/base/errors';
import type { BackupCommand } from '@n3x/core/machine/backup/commands';
import { abandonedJobs, dataHostId, isDue, isNewlyOverdue, needlessSnapshots } from '@n3x/core/machine/backup/due';
import { activeJobs, mayStart } from '@n3x/core/machine/backup/queue';
import { vmsOfProject } from '@n3x/core/machine/state/project-use';
import { clip } from '@n3x/core/machine/state/transaction';
import { type BackupJob, isActive } from '@n3x/core/model/backup-job';
import { projectOf } from '@n3x/core/model/vm-name';
import { errorCode } from '../base/files.ts';
import type { SecretsHost } from '../secrets/secrets-host.ts';
import { Clients } from './clients.ts';
import type { Done, Work } from './job.ts';
import { runDelete, runImport, runPrune, runRestore, runTest, runVerify } from './read-jobs.ts';
import { Restic } from './restic.ts';
import { runBackup, runExport } from './save-jobs.ts';
import { slotsAround } from './slots.ts';

/** In ms: the time between two looks, between two reports of progress, and between two looks for overdue backups. */
const [LOOK_MS, PROGRESS_MS, OVERDUE_MS] = [1_000, 5_000, 60_000];
/** Time limit in ms of one proposal. */
const COMMAND_MS = 10_000;
/** An export or import fails when its client moves no data for this many ms. */
const STALL_MS = 60 * 60_000;
/** Most exports and imports of one host at a time. */
const FILES_MAX = 4;

const RUN: Readonly<Record<BackupJob['type'], (work: Work) => Promise<Done>>> = {
  ...{ backup: runBackup, export: runExport, restore: runRestore, import: runImport },
  ...{ test: runTest, verify: runVerify, delete: runDelete, prune: runPrune },
};

/** What the runner needs of its host. */
export interface RunnerHost extends Pick<SecretsHost, 'hostId' | 'shell' | 'journal'>, Pick<Work, 'store' | 'images'> {
  readonly name: string;
  readonly dataDir: string;
}

/** A job that this process works on. */
interface Running {
  readonly job: BackupJob;
  readonly abort: AbortController;
  ended?: Promise<void>;
  bytes: number;
  countedAtMs: number;
  toldAtMs: number;
}

/** The backups of one member. */
export class BackupRunner {
  readonly clients = new Clients();
  readonly #host: RunnerHost;
  readonly #end = new AbortController();
  readonly #running = new Map<string, Running>();
  /** The latest and the next moment of each schedule. A changed schedule is a new object. */
  readonly #slots = new WeakMap<object, ReturnType<typeof slotsAround>>();
  #wake = new AbortController();
  #overdueAtMs = 0;
  #loop: Promise<void> | undefined;

  constructor(host: RunnerHost) {
    this.#host = host;
  }

  /** Starts to look for work. */
  start(): void {
    const unsubscribe = this.#host.shell.subscribe({
      changed: (changes) => {
        if (changes.some(({ kind }) => kind === 'backup')) this.#wake.abort();
      },
      reset: () => undefined,
    });
    this.#loop = this.#lookOften().finally(unsubscribe);
  }

  /** Ends all work. The jobs stay in the log, and the next n3xd begins them again. */
  async stop(): Promise<void> {
    this.#end.abort();
    this.#wake.abort();
    await this.#loop;
    const running = [...this.#running.values()];
    for (const { abort } of running) abort.abort();
    await Promise.all(running.map(({ ended }) => ended));
    this.clients.keepOnly(() => false);
  }

  /** Whether this process still works on a job. A cancelled one needs a moment to end its programs. */
  isRunning(job: string): boolean {
    return this.#running.has(job);
  }

  /** A repository, as this host reaches it. */
  restic(target: Restic['target'], signal: AbortSignal): Restic {
    const { name, dataDir } = this.#host;
    return new Restic(target, { name, cacheDirectory: join(dataDir, 'backups', 'cache') }, signal);
  }

  /** Several clusters may share the directory of a pool. */
  #stage(pool: string | undefined): string {
    const { store, dataDir, shell, hostId } = this.#host;
    if (pool === undefined) return join(dataDir, 'backups', 'stage');
    return join(store.pool(pool), `.backup-${shell.state.cluster?.id}-${hostId}`);
  }

  async #lookOften(): Promise<void> {
    const { shell, store, journal } = this.#host;
    let isClean = false;
    while (!this.#end.signal.aborted) {
      this.#wake = new AbortController();
      try {
        if (!isClean && shell.state.cluster !== undefined) {
          isClean = true;
          for (const { name } of store.pools) await rm(this.#stage(name), { recursive: true, force: true });
        }
        await this.#look();
      } catch (error) {
        // Another host may have been faster, or the quorum is lost. The next look decides again.
        journal.log(error instanceof N3xError ? 'debug' : 'warn', 'backup.lookFailed', {
          message: describeError(error),
        });
      }
      await sleep(LOOK_MS, undefined, { signal: this.#wake.signal }).catch(() => undefined);
    }
  }

  async #propose(command: BackupCommand): Promise<void> {
    const options = { requestId: `backup.${randomUUID()}`, timeoutMs: COMMAND_MS, signal: this.#end.signal };
    await this.#host.shell.command(command, options);
  }

  #active(name: string): BackupJob | undefined {
    const job = this.#host.shell.state.table('backup').get(name);
    return job !== undefined && isActive(job) ? job : undefined;
  }

  async #look(): Promise<void> {
    const { shell, hostId } = this.#host;
    this.clients.keepOnly((job) => this.#active(job) !== undefined);
    for (const [name, { abort }] of this.#running) if (this.#active(name) === undefined) abort.abort();
    if (shell.state.table('backup').size + shell.state.table('backupschedule').size === 0) return;
    if (shell.status.leaderId === 0 || shell.state.host(hostId)?.reachable !== true) return;
    await this.#startJobs();
    for (const running of this.#running.values()) await this.#watch(running);
    if (shell.status.leaderId === hostId) await this.#lead();
  }

  /** Users' jobs come first, then schedules, and the retention last. */
  async #startJobs(): Promise<void> {
    const { shell, hostId } = this.#host;
    const active = activeJobs(shell.state);
    const own = active.filter((job) => job.hostId === hostId && !this.#running.has(job.name));
    const files = [...this.#running.values()].filter(({ job }) => job.target === undefined).length;
    const isBusy = this.#running.size > files;
    for (const job of own.filter(({ target }) => target === undefined).slice(0, FILES_MAX - files))
      await this.#begin(job);
    if (isBusy) return;
    const queued = own.filter(({ target }) => target !== undefined);
    const next = queued.find((job) => (job.type !== 'prune' || job.state === 'running') && mayStart(job, active));
    if (next !== undefined) return await this.#begin(next);
    const due = queued.some(({ type }) => type === 'backup') ? undefined : this.#due();
    if (due !== undefined) return await this.#propose(due);
    const prune = queued.find((job) => mayStart(job, active));
    if (prune !== undefined) await this.#begin(prune);
  }

  #due(): BackupCommand | undefined {
    const { shell, hostId } = this.#host;
    const nowMs = Date.now();
    for (const schedule of shell.state.table('backupschedule').all()) {
      const known = this.#slots.get(schedule);
      const slots =
        known && known.lastMs <= nowMs && nowMs < known.nextMs ? known : slotsAround(schedule.settings, nowMs);
      this.#slots.set(schedule, slots);
      const waiting = [...shell.state.waiting].flatMap((name) => shell.state.vm(name) ?? []);
      for (const vm of [...shell.state.vmsOnHost(hostId), ...waiting]) {
        if (dataHostId(vm) !== hostId || !isDue(schedule, vm, slots.lastMs, nowMs)) continue;
        return { type: 'backupDue', hostId, name: vm.name, schedule: schedule.name, slotMs: slots.lastMs };
      }
    }
    return undefined;
  }

  async #watch(running: Running): Promise<void> {
    const { job, bytes, abort, countedAtMs, toldAtMs } = running;
    const nowMs = performance.now();
    if (job.target === undefined && nowMs - countedAtMs > STALL_MS) {
      abort.abort(new N3xError('N3X_TIMEOUT', 'no data has moved for an hour'));
    }
    if (nowMs - toldAtMs < PROGRESS_MS || (this.#active(job.name)?.bytes ?? bytes) === bytes) return;
    running.toldAtMs = nowMs;
    await this.#propose({ type: 'backupProgress', hostId: job.hostId, job: job.name, bytes });
  }

  async #lead(): Promise<void> {
    const { state } = this.#host.shell;
    const nowMs = Date.now();
    if (abandonedJobs(state, nowMs).length + needlessSnapshots(state).length > 0)
      await this.#propose({ type: 'backupSweep' });
    if (performance.now() < this.#overdueAtMs) return;
    this.#overdueAtMs = performance.now() + OVERDUE_MS;
    for (const schedule of [...state.table('backupschedule').all()]) {
      const late = [...vmsOfProject(state, projectOf(schedule.name))].filter((vm) =>
        isNewlyOverdue(schedule, vm, nowMs),
      );
      for (const { name } of late) await this.#propose({ type: 'backupOverdue', name, schedule: schedule.name });
    }
  }

  async #begin({ name, hostId }: BackupJob): Promise<void> {
    await this.#propose({ type: 'backupStart', hostId, job: name });
    const job = this.#active(name);
    if (job?.state !== 'running' || this.#end.signal.aborted) return;
    const nowMs = performance.now();
    const running: Running = { job, abort: new AbortController(), bytes: 0, countedAtMs: nowMs, toldAtMs: nowMs };
    this.#running.set(name, running);
    running.ended = this.#finish(running).finally(() => {
      this.#running.delete(name);
      this.#wake.abort();
    });
  }

  /** Does the work, and reports its result until the log has it. Never rejects. */
  async #finish(running: Running): Promise<void> {
    const { job, abort } = running;
    let outcome: Done & { readonly ok: boolean };
    try {
      outcome = { ...(await RUN[job.type](this.#work(running))), ok: true };
    } catch (error) {
      outcome = { ok: false, message: failureText(abort.signal.aborted ? abort.signal.reason : error, job.host) };
    }
    const message = clip(outcome.message, 512);
    const end = {
      ...outcome,
      type: 'backupEnd',
      hostId: job.hostId,
      job: job.name,
      bytes: running.bytes,
      message,
    } as const;
    while (!this.#end.signal.aborted && this.#active(job.name) !== undefined) {
      await this.#propose(end).catch(() => sleep(LOOK_MS));
    }
    if (this.#end.signal.aborted) return;
    this.#host.journal.log(outcome.ok ? 'info' : 'warn', 'backup.jobEnded', { job: job.name, type: job.type, message });
  }

  #work(running: Running): Work {
    const { shell, store, images } = this.#host;
    const { job, abort } = running;
    const { signal } = abort;
    const { cluster } = shell.state;
    assert(cluster !== undefined, 'a state with jobs has a cluster');
    return {
      ...{ job, cluster, signal, store, images },
      state: () => shell.state,
      stage: (pool) => this.#stage(pool),
      restic: () => {
        const target = shell.state.table('backuptarget').get(job.target ?? '');
        if (target === undefined) throw new N3xError('N3X_CONFLICT', `backup target ${job.target} was removed`);
        return this.restic(target, signal);
      },
      client: async () => {
        if (job.starts > 1) throw new N3xError('N3X_CONFLICT', `n3xd on ${job.host} was restarted: try again`);
        return await this.clients.wait(job.name, signal);
      },
      count: (bytes) => {
        signal.throwIfAborted();
        running.bytes += bytes;
        running.countedAtMs = performance.now();
      },
      boot: () => this.#propose({ type: 'backupBoot', hostId: job.hostId, job: job.name }),
    };
  }
}

function failureText(error: unknown, host: string): string {
  const code = errorCode(error) ?? '';
  if (code === 'ENOSPC' || code === 'EDQUOT') return `a pool of host ${host} is full: make room, and try again`;
  if (/^ERR_STREAM_(?:PREMATURE_CLOSE|DESTROYED|UNABLE_TO_PIPE)$/.test(code)) return 'the client has disconnected';
  return (error instanceof Error ? error.message : describeError(error)).replace(/\s*\n\s*/g, '; ');
}
