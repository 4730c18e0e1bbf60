/** Records the results of a backup schedule's maintenance tasks (copies, checks and tests) in its `followUps`. */

import type { BackupJob } from '../../model/backup/backup-job.ts';
import type { Attempts, MaintenanceTask } from '../../model/backup/backup-maintenance.ts';
import { type BackupSchedule, targetsOf } from '../../model/backup/backup-schedule.ts';
import type { Vm } from '../../model/vm/vm.ts';
import type { ClusterState } from '../state/state.ts';
import { clip, type Transaction } from '../state/transaction.ts';
import type { BackupCommand } from './commands.ts';
import { selects } from './due.ts';
import { goodIn, putScheduled, scheduleProgressOf } from './record.ts';

type Result = Pick<BackupCommand<'backupEnd'>, 'ok' | 'message' | 'tookMs' | 'state'>;

/** Stores a schedule with a record for each maintenance task that its settings ask for. */
export function putSchedule(tx: Transaction, { followUps: known = [], ...schedule }: BackupSchedule): BackupSchedule {
  const { target, copyTo, verifyDays, testDays } = schedule.settings;
  const sinceMs = tx.atMs;
  const wantedTasks: MaintenanceTask[] = [];
  if (copyTo !== undefined) wantedTasks.push({ type: 'copy', target: copyTo, sinceMs, behindIndex: tx.index });
  if (verifyDays !== undefined)
    for (const one of targetsOf(schedule.settings)) wantedTasks.push({ type: 'verify', target: one, sinceMs });
  if (testDays !== undefined) wantedTasks.push({ type: 'test', target, sinceMs });
  const followUps = wantedTasks.map(
    (one) => known.find((old) => old.type === one.type && old.target === one.target) ?? one,
  );
  return tx.put({ ...schedule, ...(followUps.length > 0 && { followUps }) });
}

/**
 * Marks a copy task as behind, because there is a new backup to copy. If the last failure was before the scheduled time
 * `slotMs`, its back-off ends.
 */
function markBehind(tx: Transaction, copy: MaintenanceTask, slotMs: number): MaintenanceTask {
  const { failed, behindIndex, sinceMs } = copy;
  return {
    ...copy,
    behindIndex: tx.index,
    sinceMs: behindIndex === undefined ? tx.atMs : sinceMs,
    ...(failed !== undefined && failed.atMs < slotMs && { failed: { ...failed, count: 0 } }),
  };
}

/** Records that a schedule has made a good backup for the scheduled time `slotMs`. */
export function noteScheduledBackup(tx: Transaction, schedule: BackupSchedule, job: BackupJob, slotMs: number): void {
  // `agingIndex` is the index of the schedule's first good backup job. A deleted VM without a backup since then keeps
  // all its backups.
  const agingIndex = Math.min(job.index, schedule.agingIndex ?? job.index);
  if (agingIndex === schedule.agingIndex && schedule.settings.copyTo === undefined) return;
  const followUps = schedule.followUps?.map((one) => (one.type === 'copy' ? markBehind(tx, one, slotMs) : one));
  tx.put({ ...schedule, agingIndex, ...(followUps && { followUps }) });
}

/** Returns the record of attempts after one more attempt, which ended at `atMs`. */
function withAttempt({ passedAtMs, failed }: Attempts, atMs: number, { ok, message }: Result): Attempts {
  if (ok) return { passedAtMs: atMs };
  const count = (failed?.count ?? 0) + 1;
  return { ...(passedAtMs !== undefined && { passedAtMs }), failed: { atMs, count, message: clip(message, 512) } };
}

/** Records a test of a VM that has ended at `atMs`. */
export function noteTest(tx: Transaction, vm: Vm, schedule: string, atMs: number, result: Result): void {
  const scheduled = scheduleProgressOf(vm, schedule);
  putScheduled(tx, vm, { ...scheduled, test: withAttempt(scheduled.test ?? {}, atMs, result) });
}

/**
 * Returns a task's record after its job has ended. A copy stays behind if the job failed, or if a backup was made after
 * the job was created.
 */
function afterJob(before: MaintenanceTask, job: BackupJob, atMs: number, result: Result): MaintenanceTask {
  const { type, target, sinceMs, behindIndex } = before;
  const next = { type, target, sinceMs, ...withAttempt(before, atMs, result) };
  if (behindIndex === undefined || (result.ok && behindIndex < job.index)) return next;
  if (result.ok) return { ...next, behindIndex, sinceMs: job.createdAtMs };
  // A copy job stores the cluster's state last. If it got that far, only some backups failed to copy.
  return { ...next, behindIndex, ...(result.state && { isPartial: true }) };
}

/**
 * Whether a job counts as a run of this schedule's task. Schedules share the checks of a target. A user's check or test
 * counts if it did the same work, and passed.
 */
function countsForSchedule(
  state: ClusterState,
  job: BackupJob,
  { ok }: Result,
  schedule: BackupSchedule,
  vm: Vm | undefined,
): boolean {
  if (job.schedule === schedule.name || (job.type === 'verify' && job.schedule !== undefined)) return true;
  if (!ok || job.type === 'copy') return false;
  if (job.type === 'verify') return job.backup === undefined;
  return vm !== undefined && selects(state, schedule, vm) && goodIn(vm, job.target)?.id === job.backup;
}

/** Records the end of a job in each schedule for which it counts. */
export function noteMaintenance(tx: Transaction, job: BackupJob, result: Result): void {
  // Derive the end time from the leader's clock, which dated the job and decides when the next is due. With a time from
  // another clock, the next job might always be due.
  const atMs = result.tookMs === undefined ? tx.atMs : job.createdAtMs + result.tookMs;
  for (const schedule of [...tx.state.table('backupschedule').all()]) {
    const { followUps = [] } = schedule;
    const task = followUps.find(({ type, target }) => type === job.type && target === job.target);
    const vm = tx.state.vm(job.vm);
    if (task === undefined || !countsForSchedule(tx.state, job, result, schedule, vm)) continue;
    if (task.type !== 'test')
      tx.put({
        ...schedule,
        followUps: followUps.map((one) => (one === task ? afterJob(one, job, atMs, result) : one)),
      });
    // A test is recorded on its VM. A VM without a record of backups may be a new one with the same name, and is
    // skipped.
    else if (vm?.backups !== undefined) noteTest(tx, vm, schedule.name, atMs, result);
  }
}
