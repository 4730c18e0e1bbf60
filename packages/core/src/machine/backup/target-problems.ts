/**
 * Records the problems that jobs find in a backup target: unreadable data and failed prunes. A problem stays on the
 * target until a later job shows that it is over.
 */
import type { BackupJob } from '../../model/backup/backup-job.ts';
import type { BackupTarget } from '../../model/backup/backup-target.ts';
import type { Transaction } from '../state/transaction.ts';
import type { BackupCommand } from './commands.ts';

type End = Pick<BackupCommand<'backupEnd'>, 'ok' | 'message' | 'isUnreadable'>;
type Unreadable = BackupTarget['unreadable'];

/**
 * Returns the target's `unreadable` record after a job. Only a successful check clears it. A new backup or a deletion
 * does not, because later backups share the data of a damaged backup.
 */
function unreadableAfter(
  before: Unreadable,
  { type, backup }: BackupJob,
  end: End,
  isCheckingPrune: boolean,
): Unreadable {
  if (!['verify', 'restore', 'test'].includes(type) && !isCheckingPrune) return before;
  const concernsOneBackup = backup !== undefined && (before === undefined || before.backup === backup);
  if (end.isUnreadable) return { message: end.message, ...(concernsOneBackup ? { backup } : {}) };
  // A check of the whole target clears any damage. A check of one backup clears only damage that concerned just that
  // backup.
  return end.ok && type === 'verify' && (concernsOneBackup || backup === undefined) ? undefined : before;
}

/** Updates the problems of a job's target from the outcome that the host reports. */
export function noteTargetProblems(tx: Transaction, job: BackupJob, end: End): void {
  const found = tx.state.table('backuptarget').get(job.target);
  if (found === undefined) return;
  const { unreadable: wasUnreadable, pruneFailure: hadFailed, ...target } = found;
  // The prune of a second target begins with a check.
  const isChecked = job.type === 'prune';
  const unreadable = unreadableAfter(wasUnreadable, job, end, isChecked);
  // Unreadable data that the prune's check has found does not also count as a failed prune.
  const failure = end.ok || (isChecked && end.isUnreadable) ? undefined : end.message;
  const pruneFailure = job.type === 'prune' ? failure : hadFailed;
  if (unreadable === wasUnreadable && pruneFailure === hadFailed) return;
  tx.put({ ...target, ...(unreadable && { unreadable }), ...(pruneFailure === undefined ? {} : { pruneFailure }) });
}
