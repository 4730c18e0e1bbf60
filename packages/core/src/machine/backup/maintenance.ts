/** Creates the jobs for the maintenance tasks of backup schedules. Each command is ignored unless its task is due. */
import { ERROR_CODES } from '../../base/errors.ts';
import type { Entry } from '../kind.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, unchanged, type Verdict } from '../verdict.ts';
import type { BackupCommand } from './commands.ts';
import { dueMaintenance, dueTest } from './maintenance-due.ts';
import { noteTest } from './maintenance-record.ts';
import { addJob } from './queue.ts';
import { applyBackupRestore } from './read.ts';
import { goodIn } from './record.ts';

/** Applies `backupFollowUp`: creates the copy or the check that a schedule needs next. */
export function applyMaintenance(tx: Transaction, command: BackupCommand<'backupFollowUp'>): Verdict {
  const schedule = tx.state.table('backupschedule').get(command.schedule);
  const due = schedule && dueMaintenance(tx.state, schedule, tx.atMs);
  const host = tx.state.host(command.on);
  if (schedule === undefined || due === undefined || host === undefined) return unchanged();
  const source = due.type === 'copy' && { source: schedule.settings.target };
  return done({
    job: addJob(tx, host, { type: due.type, target: due.target, schedule: schedule.name, ...source }).name,
  });
}

/** Applies `backupTestDue`: restores a backup as a temporary VM. A refusal counts as a failed test. */
export function applyTestDue(tx: Transaction, command: BackupCommand<'backupTestDue'>, entry: Entry): Verdict {
  const { of, plan } = command;
  const schedule = tx.state.table('backupschedule').get(command.schedule);
  const vm = schedule && dueTest(tx.state, schedule, tx.atMs);
  if (vm?.name !== of.vm || goodIn(vm, of.target)?.id !== of.backup) return unchanged();
  const verdict =
    typeof plan === 'string'
      ? no(ERROR_CODES.refused, plan)
      : applyBackupRestore(tx, { ...plan, of, after: 'test', schedule: command.schedule }, entry);
  if (verdict.ok) return verdict;
  const message = `its boot was not checked: ${verdict.error.message}`;
  noteTest(tx, vm, command.schedule, tx.atMs, { ok: false, message });
  tx.event({ kind: 'vm', name: vm.name }, 'BackupTestFailed', message, 'error');
  return done();
}
