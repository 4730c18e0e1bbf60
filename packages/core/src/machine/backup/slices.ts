/** The check of a whole target goes in slices. After a failure, the target remembers them for the next check. */
import type { BackupJob } from '../../model/backup/backup-job.ts';
import type { Transaction } from '../state/transaction.ts';

/** Slices that were read more ms ago than this are read again. */
const COUNTS_MS = 7 * 86_400_000;

function readsAll({ type, backup }: BackupJob): boolean {
  return type === 'verify' && backup === undefined;
}

/** Ends what a target remembers of a check. Returns that. */
export function forgetSlices(tx: Transaction, name: string | undefined) {
  const found = tx.state.table('backuptarget').get(name);
  if (found?.checked === undefined) return undefined;
  const { checked, ...target } = found;
  tx.put(target);
  return checked;
}

/** A job that starts. A new check takes over the slices of an unfinished one. */
export function takeSlices(tx: Transaction, job: BackupJob): BackupJob {
  const checked = readsAll(job) && job.slices === undefined ? forgetSlices(tx, job.target) : undefined;
  if (checked === undefined || Math.abs(tx.atMs - checked.atMs) > COUNTS_MS) return job;
  return { ...job, slices: { done: checked.done, total: checked.total } };
}

/** A job has failed, or was cancelled. The age of its slices counts from its request. */
export function leaveSlices(tx: Transaction, job: BackupJob): void {
  const target = tx.state.table('backuptarget').get(job.target);
  if (target !== undefined && readsAll(job) && job.slices !== undefined)
    tx.put({ ...target, checked: { ...job.slices, atMs: job.createdAtMs } });
}
