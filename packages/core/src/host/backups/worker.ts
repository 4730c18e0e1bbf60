/** The worker for the backup jobs that the log gives to a host. A restart of n3xd begins a new attempt of each. */

import { exchangeOf } from '../../machine/backup/in-place.ts';
import { activeJobs } from '../../machine/backup/queue.ts';
import { same } from '../../machine/state/difference.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import { clip } from '../../machine/state/transaction.ts';
import { failureProblem } from '../../machine/volume/room.ts';
import type { BackupJob } from '../../model/backup/backup-job.ts';
import type { BackupSchedule } from '../../model/backup/backup-schedule.ts';
import { slotsAround } from '../../model/backup/backup-slots.ts';
import type { BackupAction, BackupResult } from '../../ports/backups.ts';
import type { DriverInput } from '../../ports/driver-input.ts';
import { MirrorWorker } from '../mirrors/worker.ts';
import { type FindWorker, type Schedule, type WholeTurn, Worker, type WorkerHost } from '../worker.ts';
import { chooseJobs } from './choose.ts';
import { Pace, shareOfJob } from './pace.ts';
import { createdVm, type End, failed, nextStep, type Step, type Wait } from './steps.ts';

/** Time in ms between two reports of progress. */
const PROGRESS_MS = 5_000;
/** The wait of an export or import while its client transfers no data. */
const STALLED: Wait = { type: 'wait', what: 'no data has moved', limitMs: 60 * 60_000 };
/** The wait for the action of a cancelled job, which may hang on a disk. */
const BLOCKED: Wait = { type: 'wait', what: 'the previous job with this target has not stopped', limitMs: 10 * 60_000 };

/**
 * The wait while a job's pool has failed. It is short, because a call into that pool may never return, and jobs of
 * other pools need the target.
 */
const IN_FAILED_POOL: Wait = { type: 'wait', what: 'its pool has failed, and was not back', limitMs: 60_000 };

/** An attempt of a job that this n3xd process has asked to start. */
interface JobAttempt {
  /** The job's `starts` at the time of the request. The attempt has begun once the log shows a higher number. */
  readonly startsBefore: number;
  readonly askedAtMs: number;
  readonly results: BackupResult[];
  /** Its latest action. */
  last?: BackupAction;
  /** The driver's token of that action, while it is in progress. */
  token: number | undefined;
  bytes: number;
  readonly pace: Pace;
  reportedAtMs: number;
  /** Whether the VM of a restore test has been started. */
  hasBooted: boolean;
  /** The current wait, and when it began. */
  waits: { readonly what: string; readonly sinceMs: number } | undefined;
  /** The job's result. It never changes once it is set. */
  end: End | undefined;
}

function isBegun(job: BackupJob, task: JobAttempt | undefined): task is JobAttempt {
  return task !== undefined && job.starts > task.startsBefore;
}

type Pooled = { readonly pool: string };

/** The volumes that an action reads or writes. */
function volumesOf(action: BackupAction | undefined): readonly Pooled[] {
  if (action?.type === 'save') return action.snapshot?.parts ?? [];
  return action?.type === 'restore' ? action.volumes : [];
}

/** Runs one action at a time for each job. */
export class BackupWorker extends Worker<'backups', BackupAction, WholeTurn> {
  readonly #mirrors: MirrorWorker;
  readonly #tasks = new Map<string, JobAttempt>();
  /** The latest and the next due time of each schedule. A changed schedule is a new object, so it is computed again. */
  readonly #dueTimes = new WeakMap<BackupSchedule, ReturnType<typeof slotsAround>>();
  /** While a job runs, any change of the state wakes the worker. Otherwise only a change of the jobs does. */
  protected override readonly schedule: Schedule = {
    needs: 'backups',
    pollTicks: 20,
    restTicks: 1,
    revision: (state) => (this.#tasks.size > 0 ? -state.index : state.table('backup').version),
  };

  constructor(host: WorkerHost<'backups'>, find: FindWorker) {
    super(host);
    this.#mirrors = find(MirrorWorker);
  }

  override handle(input: DriverInput, nowMs: number): void {
    if (input.type !== 'backupMoved' && input.type !== 'backupDone') return;
    const action = input.type === 'backupDone' ? this.ended(input.token) : this.running.get(input.token);
    const task = action && this.#tasks.get(action.job);
    if (action === undefined || task?.token !== input.token) return;
    task.waits = undefined;
    task.bytes = Math.max(task.bytes, input.bytes);
    if (input.type === 'backupMoved') {
      task.pace.cursor = input.cursor ?? task.pace.cursor;
      if (input.totalBytes !== undefined) task.pace.noteBytes(input.bytes, input.totalBytes, nowMs);
      if (input.share !== undefined) task.pace.note(shareOfJob(action, input.share), nowMs);
      return;
    }
    task.token = undefined;
    const slices = input.outcome.ok && action.type === 'verify' && !action.backup ? input.outcome.slices : undefined;
    if (slices !== undefined) task.pace.note(slices.done / slices.total, nowMs);
    if (input.outcome.ok) task.results.push(input.outcome);
    else task.end ??= { ...input.outcome, type: 'end' };
  }

  protected override isSettled(state: ClusterState): boolean {
    return this.#tasks.size + state.table('backup').size + state.table('backupschedule').size === 0;
  }

  protected reconcile(turn: WholeTurn): void {
    const { state, wallMs } = turn;
    const hostId = this.host.id;
    const active = activeJobs(state);
    for (const [name, task] of this.#tasks) {
      const job = active.find((one) => one.name === name);
      if (job?.hostId !== hostId || (isBegun(job, task) && job.state === 'waiting')) this.#forget(name, task);
      else if (isBegun(job, task)) this.#advance(turn, job, task);
    }
    if (state.host(hostId)?.reachable !== true) return;
    const { starts, due } = chooseJobs({
      state,
      hostId,
      wallMs,
      active,
      isBegun: (job) => isBegun(job, this.#tasks.get(job.name)),
      slotMs: (schedule) => this.#lastDueTimeMs(schedule, wallMs),
    });
    for (const job of starts) this.#requestStart(job, turn.nowMs);
    for (const [target, command] of due) this.host.offer(`backupDue/${target}`, command);
  }

  /** Returns the latest time at which a schedule was due. */
  #lastDueTimeMs(schedule: BackupSchedule, wallMs: number): number {
    const known = this.#dueTimes.get(schedule);
    if (known !== undefined && known.lastMs <= wallMs && wallMs < known.nextMs) return known.lastMs;
    const slots = slotsAround(schedule.settings, wallMs);
    this.#dueTimes.set(schedule, slots);
    return slots.lastMs;
  }

  #requestStart({ name, hostId, starts, progress }: BackupJob, nowMs: number): void {
    const idle = { token: undefined, waits: undefined, end: undefined };
    const task = {
      ...idle,
      startsBefore: starts,
      askedAtMs: nowMs,
      results: [],
      bytes: 0,
      pace: new Pace(progress),
      reportedAtMs: nowMs,
      hasBooted: false,
    };
    if (!this.#tasks.has(name)) this.#tasks.set(name, task);
    this.host.offer(`backupStart/${name}`, { type: 'backupStart', hostId, job: name, starts });
  }

  /** Drops an attempt that the log has ended, and cancels its action. */
  #forget(job: string, { token, end }: JobAttempt): void {
    this.#tasks.delete(job);
    if (token !== undefined) this.host.ports.backups?.cancel(token);
    if (end === undefined || end.slices !== undefined) return;
    this.host.ports.journal.log(end.ok ? 'info' : 'warn', 'backup.jobEnded', { job, message: end.message });
  }

  /** Takes the job's next step, and proposes its progress or its end to the log. */
  #advance(turn: WholeTurn, job: BackupJob, task: JobAttempt): void {
    const { name, hostId } = job;
    task.end ??= this.#runStep(turn, job, task);
    const { end, bytes } = task;
    const progress = task.pace.at(turn.nowMs);
    if (end === undefined) {
      const isReported = bytes === job.bytes && same(progress ?? job.progress, job.progress);
      if (isReported || turn.nowMs - task.reportedAtMs < PROGRESS_MS) return;
      task.reportedAtMs = turn.nowMs;
      const report = { type: 'backupProgress', hostId, job: name, bytes, ...(progress && { progress }) } as const;
      this.host.offer(`backupProgress/${name}`, report);
      return;
    }
    // A backup that has failed may have written something.
    const mayHaveLeftData = !end.ok && job.type === 'backup' && (bytes > 0 || task.startsBefore > 0);
    this.host.offer(`backupEnd/${name}`, {
      ...end,
      type: 'backupEnd',
      hostId,
      job: name,
      starts: job.starts,
      bytes,
      ...(progress && { progress }),
      tookMs: Math.round(turn.nowMs - task.askedAtMs),
      message: clip(end.message, 512),
      ...(mayHaveLeftData ? { isUntidy: true } : {}),
    });
  }

  /** Takes the next step. Returns the job's end once it is reached. */
  #runStep({ state, nowMs }: WholeTurn, job: BackupJob, task: JobAttempt): End | undefined {
    const step = this.#chooseStep(state, job, task);
    if (step === undefined || step.type === 'end') return step;
    if (step.type !== 'wait') {
      task.last = step;
      task.waits = undefined;
      task.token = this.begin(this.host.ports.backups, step);
      return undefined;
    }
    const { what, limitMs, offer } = step;
    if (offer !== undefined) this.host.offer(`${offer.type}/${job.name}`, offer);
    if (task.waits?.what !== what) task.waits = { what, sinceMs: nowMs };
    const limit = limitMs > 60_000 ? `${limitMs / 60_000} minutes` : 'a minute';
    return nowMs - task.waits.sinceMs < limitMs ? undefined : failed(`${what} within ${limit}`);
  }

  /**
   * Returns the job's next step, or undefined while the driver is working on a target. That needs no time limit here,
   * because the driver ends an action whose target stays silent.
   */
  #chooseStep(state: ClusterState, job: BackupJob, task: JobAttempt): Step | undefined {
    const exchange = job.replaces && exchangeOf(state, job, job.replaces);
    if (typeof exchange === 'string') return failed(exchange);
    const vm = createdVm(state, job);
    const isVmDeleted = job.creates !== undefined && vm === undefined;
    if (task.token !== undefined && !isVmDeleted) {
      if (job.target === undefined) return STALLED;
      if (this.#hasFailedPool(state, volumesOf(task.last))) return IN_FAILED_POOL;
      task.waits = undefined;
      return undefined;
    }
    const snapshot = state.table('snapshot').get(job.snapshot);
    const neededVolumes = snapshot?.parts ?? (exchange ?? vm)?.volumes ?? [];
    const isUnderWay = task.results.length > 0 || snapshot?.failure !== undefined;
    if (job.target !== undefined && !isUnderWay && this.#hasFailedPool(state, neededVolumes)) return IN_FAILED_POOL;
    if (this.#isBlocked(state, job)) return BLOCKED;
    task.hasBooted ||= vm?.power === 'running';
    const { results, bytes, hasBooted } = task;
    const mirrors = this.#mirrors.observed;
    return nextStep({ state, job, results, bytes, hasBooted, mirrors, isRepeated: task.startsBefore > 0 }, task.last);
  }

  /**
   * Whether a cancelled action that is still running blocks this job. A restore waits only for its own earlier attempt.
   */
  #isBlocked(state: ClusterState, { name, type, target }: BackupJob): boolean {
    return [...this.running].some(([token, action]) => {
      if (this.#tasks.get(action.job)?.token === token) return false;
      if (action.job === name) return true;
      const isShared = target !== undefined && action.target?.name === target;
      return isShared && type !== 'restore' && !this.#hasFailedPool(state, volumesOf(action));
    });
  }

  #hasFailedPool(state: ClusterState, volumes: readonly Pooled[]): boolean {
    const host = state.host(this.host.id);
    return host !== undefined && failureProblem(host, volumes) !== undefined;
  }
}
