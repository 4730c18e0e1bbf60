/**
 * Lets the check of a whole target resume after a failure. Such a check reads the repository in parts, called slices.
 * After a failure, the target remembers how many were done.
 */
import type { BackupJob } from '../../model/backup/backup-job.ts';
import type { Transaction } from '../state/transaction.ts';

/** Maximum age in ms of remembered slices. Older slices are read again. */
const SLICES_VALID_MS = 7 * 86_400_000;

function checksWholeTarget({ type, backup }: BackupJob): boolean {
  return type === 'verify' && backup === undefined;
}

/** Removes the progress of an unfinished check from a target, and returns it. */
export function forgetSlices(tx: Transaction, name: string | undefined) {
  const found = tx.state.table('backuptarget').get(name);
  if (found?.checked === undefined) return undefined;
  const { checked, ...target } = found;
  tx.put(target);
  return checked;
}

/** Returns a starting job. A new check of a whole target takes over the progress of a recent, unfinished check. */
export function resumeSlices(tx: Transaction, job: BackupJob): BackupJob {
  const checked = checksWholeTarget(job) && job.slices === undefined ? forgetSlices(tx, job.target) : undefined;
  if (checked === undefined || Math.abs(tx.atMs - checked.atMs) > SLICES_VALID_MS) return job;
  return { ...job, slices: { done: checked.done, total: checked.total } };
}

/**
 * Saves the progress of a failed or cancelled check on its target. The age of the slices counts from the creation of
 * the job.
 */
export function saveSlices(tx: Transaction, job: BackupJob): void {
  const target = tx.state.table('backuptarget').get(job.target);
  if (target !== undefined && checksWholeTarget(job) && job.slices !== undefined)
    tx.put({ ...target, checked: { ...job.slices, atMs: job.createdAtMs } });
}
