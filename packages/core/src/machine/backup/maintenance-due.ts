/**
 * Decides when the maintenance tasks of a backup schedule (its `followUps`) are due: copies to a second target, checks
 * of a target, and test boots. The leader checks this before it proposes a command, and `apply` checks it again. A time
 * in the future counts as long ago, so a wrong clock causes an extra job but never prevents one.
 */
import { type BackoffLimits, backoffDelay } from '../../base/backoff.ts';
import type { Attempts, MaintenanceTask } from '../../model/backup/backup-maintenance.ts';
import type { BackupSchedule } from '../../model/backup/backup-schedule.ts';
import { type Vm, vmVolumes } from '../../model/vm/vm.ts';
import { projectOf } from '../../model/vm/vm-name.ts';
import { vmsOfProject } from '../state/project-use.ts';
import type { ClusterState } from '../state/state.ts';
import { dataHostId, isUnderTest, latest, selects } from './due.ts';
import { activeJobs } from './queue.ts';
import { goodIn, scheduleProgressOf } from './record.ts';

const HOUR_MS = 3_600_000;
const COPY_RETRIES: BackoffLimits = [HOUR_MS / 4, 4 * HOUR_MS];
/**
 * The first back-off in ms after a failed check or test. It is long because they read much data, and it grows up to the
 * task's interval.
 */
const CHECK_RETRY_MS = 6 * HOUR_MS;
/** A copy waits at most this many ms for the other backups of its schedule. */
const GATHER_MS = HOUR_MS;

/** The time between two maintenance tasks in ms. A copy has none. */
export function intervalMs({ settings }: BackupSchedule, type: MaintenanceTask['type']): number {
  const days = { copy: 0, verify: settings.verifyDays, test: settings.testDays }[type];
  return (days ?? 0) * 24 * HOUR_MS;
}

/**
 * Whether a schedule still has backups to copy to `target`, and no partly successful copy has shown that the target
 * works.
 */
export function hasPendingCopies({ followUps = [] }: BackupSchedule, target: string): boolean {
  return followUps.some((one) => one.target === target && one.behindIndex !== undefined && !one.isPartial);
}

/** Whether the back-off after the last failure is over. True if nothing has failed. */
function hasWaited({ failed }: Attempts, limits: BackoffLimits, nowMs: number): boolean {
  if (failed === undefined || failed.count === 0) return true;
  return nowMs - latest(nowMs, [failed.atMs]) >= backoffDelay(failed.count, limits);
}

function isCheckDue(attempts: Attempts, everyMs: number, nowMs: number): boolean {
  if (attempts.failed !== undefined) return hasWaited(attempts, [CHECK_RETRY_MS, everyMs], nowMs);
  return nowMs - latest(nowMs, [attempts.passedAtMs ?? 0]) >= everyMs;
}

function isCopyDue(state: ClusterState, { name }: BackupSchedule, copy: MaintenanceTask, nowMs: number): boolean {
  // `behindIndex` is set while the second target may lack a backup.
  if (copy.behindIndex === undefined || !hasWaited(copy, COPY_RETRIES, nowMs)) return false;
  const waitsForBackups = nowMs - latest(nowMs, [copy.sinceMs]) < GATHER_MS;
  const jobs = activeJobs(state).filter(({ schedule }) => schedule === name);
  return !jobs.some(({ type }) => type === 'copy' || (waitsForBackups && type === 'backup'));
}

function isVerifyDue(state: ClusterState, schedule: BackupSchedule, verify: MaintenanceTask, nowMs: number): boolean {
  if (hasPendingCopies(schedule, verify.target)) return false;
  if (!isCheckDue(verify, intervalMs(schedule, 'verify'), nowMs)) return false;
  // A check of an empty target would pass, and leave the first backups unread for a whole interval. `agingIndex` is set
  // once the schedule has made a backup.
  const hasBackup = (vm: Vm) => goodIn(vm, schedule.settings.target) !== undefined;
  if (schedule.agingIndex === undefined && ![...state.vms()].some(hasBackup)) return false;
  return !activeJobs(state).some(
    ({ type, target }) => ['verify', 'restore'].includes(type) && target === verify.target,
  );
}

/** The copy or the check of a target that a schedule needs next. */
export function dueMaintenance(
  state: ClusterState,
  schedule: BackupSchedule,
  nowMs: number,
): MaintenanceTask | undefined {
  return schedule.followUps?.find((one) =>
    one.type === 'copy'
      ? isCopyDue(state, schedule, one, nowMs)
      : one.type === 'verify' && isVerifyDue(state, schedule, one, nowMs),
  );
}

/** The VMs whose backups a schedule tests, including those that have no backup yet. */
export function testedVms(state: ClusterState, schedule: BackupSchedule): Vm[] {
  if (schedule.settings.testDays === undefined) return [];
  const vms = [...vmsOfProject(state, projectOf(schedule.name))];
  return vms.filter((vm) => vmVolumes(vm).length > 0 && selects(state, schedule, vm) && !isUnderTest(state, vm));
}

/**
 * Returns the VM whose last good backup a schedule tests next. A VM whose spec has changed waits for its next backup. A
 * test boots the spec in the backup, and must not boot a spec that the cluster has since replaced.
 */
export function dueTest(state: ClusterState, schedule: BackupSchedule, nowMs: number): Vm | undefined {
  const { name, settings } = schedule;
  const due = testedVms(state, schedule).find((vm) => {
    if (goodIn(vm, settings.target)?.generation !== vm.generation) return false;
    // After the loss of a host, real restores need the free capacity.
    if (state.host(dataHostId(vm))?.reachable !== true) return false;
    return isCheckDue(scheduleProgressOf(vm, name).test ?? {}, intervalMs(schedule, 'test'), nowMs);
  });
  if (due === undefined) return undefined;
  return activeJobs(state).some(({ type, target }) => type === 'test' && target === settings.target) ? undefined : due;
}

/** Whether a schedule copies to this target. */
export function getsCopies(state: ClusterState, target: string): boolean {
  return [...state.table('backupschedule').all()].some(({ settings }) => settings.copyTo === target);
}

/** Whether a schedule copies to this target, and no schedule backs up to it directly. */
export function getsOnlyCopies(state: ClusterState, target: string): boolean {
  const schedules = [...state.table('backupschedule').all()];
  return getsCopies(state, target) && schedules.every(({ settings }) => settings.target !== target);
}

/** Whether the prune of a target must wait for the next copy, which reuses the data that a failed copy has left. */
export function awaitsCopy(state: ClusterState, target: string): boolean {
  const schedules = [...state.table('backupschedule').all()];
  return getsOnlyCopies(state, target) && schedules.some((schedule) => hasPendingCopies(schedule, target));
}
