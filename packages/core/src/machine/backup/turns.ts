/**
 * Decides which backup jobs may run at the same time, and which job a blocked job waits for. A check reads a repository
 * in parts, called "slices", and other jobs may run between two of them.
 */
import type { BackupJob } from '../../model/backup/backup-job.ts';
import { type Vm, vmVolumes } from '../../model/vm/vm.ts';
import { isExcludedFromBackups } from '../../model/volume/protection.ts';
import type { ClusterState } from '../state/state.ts';
import { goodIn } from './record.ts';

/**
 * Maximum number of backups that a host runs at once for one target. The last slot is never given to a large backup.
 */
export const BACKUPS_MAX = 3;
/** Maximum number of restores that a host runs. */
export const RESTORES_MAX = 4;
/** A backup that must store more bytes than this is large. */
const LARGE_BYTES = 4 * 1024 ** 3;

/** The job types for which restic locks the repository exclusively. */
const EXCLUSIVE: ReadonlySet<BackupJob['type']> = new Set(['verify', 'delete', 'prune']);

/** Whether a job only reads one backup, which needs no lock. The check of a backup does that after its first slice. */
export function isReader({ type, backup, slices }: BackupJob): boolean {
  return type === 'restore' || type === 'test' || (type === 'verify' && backup !== undefined && slices !== undefined);
}

/** Whether a job removes files that a reader may be about to read. */
export function removesData({ type }: BackupJob): boolean {
  return type === 'prune' || type === 'delete';
}

/** Whether a job is the check of a whole target between two of its slices. */
export function isBetweenSlices(job: BackupJob): boolean {
  return job.state === 'waiting' && job.slices !== undefined && !isReader(job);
}

/** Whether a backup of this VM must store much data, because it is the first in its target or a full one. */
export function isLarge(vm: Vm | undefined, { target, full }: Pick<BackupJob, 'target' | 'full'>): boolean {
  if (vm === undefined || (goodIn(vm, target) !== undefined && full !== true)) return false;
  return (
    vmVolumes(vm)
      .filter((one) => !isExcludedFromBackups(one))
      .reduce((sum, one) => sum + (one.usedBytes ?? one.sizeMib * 1_048_576), 0) > LARGE_BYTES
  );
}

function locksSourceOf(job: BackupJob, copy: BackupJob): boolean {
  return EXCLUSIVE.has(job.type) && job.target === copy.source;
}

/** Whether two jobs cannot run together, because one locks a repository that the other uses. */
function locksOut(job: BackupJob, other: BackupJob): boolean {
  if (locksSourceOf(job, other) || locksSourceOf(other, job)) return true;
  return other.target === job.target && (EXCLUSIVE.has(job.type) || EXCLUSIVE.has(other.type));
}

/** Whether a job that needs a lock lets `other` go first, although restic would let it run. */
function yieldsTo(state: ClusterState, job: BackupJob, other: BackupJob, active: readonly BackupJob[]): boolean {
  const usesTarget = [other.target, other.source].includes(job.target) && state.host(other.hostId)?.reachable === true;
  if (isBetweenSlices(job)) {
    if (!usesTarget || isBetweenSlices(other)) return false;
    // A check between two slices yields to a restore, and to a job that can begin now. It does not yield to a blocked
    // job, because a copy may wait for days in its other target.
    return isReader(other) ? other.type === 'restore' : jobInTheWay(state, other, active) === undefined;
  }
  if (!removesData(job) || other.target !== job.target) return false;
  // A prune or deletion yields to a running reader. A deletion also yields to a waiting reader of the same backup.
  if (isReader(other)) return other.state === 'running' || (job.type === 'delete' && other.backup === job.backup);
  // An ordinary prune yields to an interrupted backup. It would delete what that backup has uploaded since its last
  // step (a partial restic snapshot), because nothing refers to that data yet.
  return job.type === 'prune' && job.full !== true && usesTarget && other.type === 'backup' && other.starts > 0;
}

/** If running jobs fill all the host's slots for this type of job, returns the oldest of them. */
function takesPlace(state: ClusterState, job: BackupJob, others: readonly BackupJob[]): BackupJob | undefined {
  const competingJobs = others.filter(
    (one) =>
      one.state === 'running' &&
      one.hostId === job.hostId &&
      one.type === job.type &&
      (job.type === 'restore' || one.target === job.target),
  );
  const backups = BACKUPS_MAX - Number(job.type === 'backup' && isLarge(state.vm(job.vm), job));
  const slots = job.type === 'restore' ? RESTORES_MAX : job.type === 'backup' ? backups : 1;
  return competingJobs.length >= slots ? competingJobs[0] : undefined;
}

/**
 * Returns the job that `job` must wait for, or undefined if it may begin. `active` is sorted oldest first. A restore
 * waits only for other restores on its host. It may begin during a prune, and is retried if the prune removes a file
 * that it needs.
 */
export function jobInTheWay(state: ClusterState, job: BackupJob, active: readonly BackupJob[]): BackupJob | undefined {
  if (job.target === undefined) return undefined;
  const others = active.filter(({ name, target }) => name !== job.name && target !== undefined);
  if (job.state === 'running') return undefined;
  if (job.type === 'restore') return takesPlace(state, job, others);
  const running = others.filter((other) => other.state === 'running');
  // A reader waits only for a running prune or deletion. Any other job waits for a conflicting lock, or yields.
  const holder = isReader(job)
    ? running.find((other) => removesData(other) && other.target === job.target)
    : (running.find((other) => !isReader(other) && locksOut(job, other)) ??
      others.find((other) => yieldsTo(state, job, other, active)));
  return holder ?? takesPlace(state, job, others);
}
