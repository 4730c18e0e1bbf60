/**
 * Gives a backup job that has lost its snapshot a new one, on the host that now has the VM's data. Data that the job
 * has already uploaded is reused.
 */
import { isActive } from '../../model/backup/backup-job.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, unchanged, type Verdict } from '../verdict.ts';
import type { BackupCommand } from './commands.ts';
import { dueRenewal } from './lost-snapshot.ts';
import { dropSnapshots, giveUp } from './progress.ts';
import { pause, retriesOf } from './retries.ts';
import { capture } from './save.ts';

/**
 * A job fails if its new snapshot is refused and it has then failed this many times in a row. A pool may need a moment
 * after a boot.
 */
const REFUSALS_MAX = 5;

/** Applies `backupRenew`. If no new snapshot can be taken, the job pauses, and finally fails. */
export function applyBackupRenew(tx: Transaction, command: BackupCommand<'backupRenew'>): Verdict {
  const job = tx.state.table('backup').get(command.job);
  const vm = job !== undefined && isActive(job) ? dueRenewal(tx.state, job, tx.atMs) : undefined;
  if (job === undefined || vm === undefined) return unchanged();
  const retries = retriesOf(job);
  const { quiesce } = tx.state.table('snapshot').get(job.snapshot) ?? {};
  const captured = capture(tx, vm, job, quiesce);
  if ('ok' in captured) {
    const message = `its snapshot is gone, and a new one cannot be taken: ${captured.ok ? '' : captured.error.message}`;
    if (retries.failures + 1 < REFUSALS_MAX) pause(tx, job, message);
    else giveUp(tx, job, message);
    return done();
  }
  const { paused: _paused, progress: _progress, snapshot: _snapshot, ...rest } = job;
  const { host, ...fresh } = captured;
  tx.put({
    ...rest,
    ...fresh,
    hostId: host.id,
    host: host.name,
    state: 'waiting',
    retries: { ...retries, failures: 0, restarts: 0, percent: 0, snapshots: retries.snapshots + 1 },
  });
  const message = `job ${job.name} has lost its snapshot, and continues with a new one on ${host.name}`;
  tx.event({ kind: 'vm', name: vm.name }, 'BackupJobRenewed', message);
  dropSnapshots(tx);
  return done();
}
