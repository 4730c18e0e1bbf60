/**
 * Checks that a long backup job resumes where it was interrupted, and does not delay other jobs. A *step* is a partial
 * backup, from which a later attempt continues.
 */
import { RENEWALS_MAX } from '@n3x/core/machine/backup/lost-snapshot';
import { activeJobs } from '@n3x/core/machine/backup/queue';
import { jobInTheWay } from '@n3x/core/machine/backup/turns';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { BackupJob } from '@n3x/core/model/backup/backup-job';
import type { BackupOutcome } from '@n3x/core/ports/backups';
import { Violation } from '../world/observer.ts';
import type { RepositoryBackup } from '../world/repository.ts';
import { rule } from '../world/rule.ts';

export const BACKUP_RESUMES = rule('L3 backup-resumes', {
  summary: 'a backup, restore or check goes on after a passing failure, and keeps what it has done',
  promise: 'A job outlasts a passing failure and the loss of its snapshot. No prune deletes the steps that it needs.',
  broken: 'Work was thrown away. Look at the last attempt of that job, and at the prunes of its target.',
  shows: ['clients', 'applies'],
});

export const RESTORE_FIRST = rule('L3 restore-first', {
  summary: 'a restore waits for no other kind of job, and one backup holds up no other',
  broken: 'A job waits needlessly. Look at the jobs that run on its host and its target.',
  shows: ['clients', 'applies'],
});

/** n3x keeps steps for a week. The checker demands fewer days, because the hosts' clocks differ by some hours. */
const NIGHTS_KEPT = 5;

type Counts = Record<'jobsResumed' | 'snapshotsRenewed' | 'slicesRead' | 'stepsKept' | 'restoresBesideOthers', number>;

/** Watches jobs and their steps. */
export class LongBackupChecker {
  readonly #counts: Counts;
  /** The steps that no prune may delete, with the number of nights since each was stored. */
  readonly #protectedSteps = new Map<RepositoryBackup, number>();
  /** By job, how its last action has ended. */
  readonly #outcomes = new Map<string, BackupOutcome>();
  /**
   * The targets that have been full since their last prune. A job may report that at any time, so their steps are not
   * protected.
   */
  readonly #fullTargets = new Set<string>();
  #areClocksWrong = false;

  constructor(counts: Counts) {
    this.#counts = counts;
  }

  /**
   * A job has stored a step or a whole backup. Either replaces the earlier steps of its VM. `isOnTime` means that the
   * log still has the job running, on the same snapshot.
   */
  stored(backup: RepositoryBackup, isOnTime: boolean): void {
    this.#unprotectSteps(({ vmUid, target }) => vmUid === backup.vmUid && target === backup.target);
    if (isOnTime && !backup.isWhole && !this.#areClocksWrong && !this.#fullTargets.has(backup.target))
      this.#protectedSteps.set(backup, 0);
  }

  #markFull(target: string): void {
    this.#fullTargets.add(target);
    this.#unprotectSteps((step) => step.target === target);
  }

  /** All wall clocks have moved on by a day. */
  dayPassed(): void {
    for (const [step, nights] of this.#protectedSteps) this.#protectedSteps.set(step, nights + 1);
    this.#unprotectSteps((step) => (this.#protectedSteps.get(step) ?? 0) > NIGHTS_KEPT);
  }

  /** Some wall clocks have jumped by years, or all are right again. */
  clocksJumped(areWrong: boolean): void {
    this.#areClocksWrong = areWrong;
    this.#protectedSteps.clear();
  }

  #unprotectSteps(matches: (step: RepositoryBackup) => boolean): void {
    for (const step of this.#protectedSteps.keys()) if (matches(step)) this.#protectedSteps.delete(step);
  }

  /** A prune has deleted a step. */
  forgotten(state: ClusterState, job: string, step: RepositoryBackup): void {
    const vmExists = [...state.vms()].some(({ uid }) => uid === step.vmUid);
    if (this.#protectedSteps.delete(step) && vmExists)
      throw new Violation(BACKUP_RESUMES, `job ${job} deletes the newest step of ${step.vm}, from job ${step.job}`);
  }

  /** An action of a job has ended. */
  answered(job: string, target: string, outcome: BackupOutcome): void {
    this.#outcomes.set(job, outcome);
    if (!outcome.ok && outcome.isTargetFull) this.#markFull(target);
  }

  /** Checks an entry that has changed a job. */
  changed(state: ClusterState, before: BackupJob | undefined, job: BackupJob): void {
    if (before === undefined) return;
    const active = activeJobs(state);
    if (job.type === 'prune' && job.state === 'done') this.#fullTargets.delete(job.target ?? '');
    this.#count(before, job, active);
    if (job.state === 'failed') this.#checkFailed(before, job);
    if (before.state === 'waiting' && job.state === 'running') checkSnapshot(state, job);
    // A verification reads its target in slices, and must never lose that progress.
    if ((job.slices?.done ?? 0) < (before.slices?.done ?? 0))
      throw new Violation(BACKUP_RESUMES, `job ${job.name} has forgotten slices that it has read`);
    for (const waiting of active.filter((one) => one.state === 'waiting')) checkTurn(state, waiting, active);
  }

  #count(before: BackupJob, job: BackupJob, active: readonly BackupJob[]): void {
    const counts = this.#counts;
    if (job.state === 'done' && (job.retries?.bytes ?? 0) > 0) counts.jobsResumed += 1;
    if (job.snapshot !== before.snapshot) counts.snapshotsRenewed += 1;
    if (job.slices?.done !== before.slices?.done) counts.slicesRead += 1;
    if (job.type === 'prune' && job.state === 'done')
      counts.stepsKept += [...this.#protectedSteps.keys()].filter(({ target }) => target === job.target).length;
    const runsBesideOthers = active.some(
      (one) => one.state === 'running' && one.target === job.target && one.type !== 'restore',
    );
    if (job.type === 'restore' && job.starts > before.starts && runsBesideOthers) counts.restoresBesideOthers += 1;
  }

  /** Checks that a job does not give up at its first attempt after a failure that may be transient (`isPassing`). */
  #checkFailed({ starts }: BackupJob, { name, type, target, message }: BackupJob): void {
    const last = this.#outcomes.get(name);
    if (type === 'copy' || type === 'prune' || type === 'delete' || target === undefined) return;
    if (last?.ok === false && last.isPassing && last.message === message && starts === 1)
      throw new Violation(BACKUP_RESUMES, `job ${name} has given up at its first failure: ${message}`);
  }
}

/** Checks that a backup does not start on a lost snapshot that could be renewed. Such an attempt can only fail. */
function checkSnapshot(state: ClusterState, { name, type, saved, snapshot: id = '', retries }: BackupJob): void {
  const vm = state.vm(saved?.name);
  if (type !== 'backup' || vm?.uid !== saved?.uid || vm?.deleting !== false) return;
  const { holders = [] } = state.table('snapshot').get(id) ?? {};
  if (holders.some(({ missing }) => missing) && (retries?.snapshots ?? 0) < RENEWALS_MAX)
    throw new Violation(BACKUP_RESUMES, `job ${name} begins with the lost snapshot ${id}, but VM ${vm.name} is there`);
}

/** Checks that a waiting restore or backup does not wait needlessly for another job. */
function checkTurn(state: ClusterState, job: BackupJob, active: readonly BackupJob[]): void {
  const other = jobInTheWay(state, job, active);
  if (other === undefined) return;
  const competingJobs = active.filter(
    (one) => one.state === 'running' && one.hostId === job.hostId && one.type === job.type,
  );
  // A restore may wait only for another restore. A backup must not wait for the only other backup that runs on its
  // host.
  const isNeedless =
    job.type === 'restore' ? other.type !== 'restore' : job.type === other.type && competingJobs.length === 1;
  if (isNeedless && (job.type === 'restore' || job.type === 'backup'))
    throw new Violation(RESTORE_FIRST, `job ${job.name} (${job.type}) waits for job ${other.name} (${other.type})`);
}
