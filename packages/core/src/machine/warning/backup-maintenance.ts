/**
 * Finds the maintenance tasks of a backup schedule (copies to other targets, checks and restore tests) that have failed
 * or are overdue. Both lists and warnings use these results.
 */
import { firstFew } from '../../base/first-few.ts';
import type { MaintenanceStatus, MaintenanceTask } from '../../model/backup/backup-maintenance.ts';
import type { BackupSchedule } from '../../model/backup/backup-schedule.ts';
import type { WarningCode } from '../../model/warning/warning.ts';
import { latest, OVERDUE_HOURS } from '../backup/due.ts';
import { hasPendingCopies, intervalMs, testedVms } from '../backup/maintenance-due.ts';
import { goodIn, scheduleProgressOf } from '../backup/record.ts';
import type { ClusterState } from '../state/state.ts';

/** Maximum number of VMs that a message names. */
const MAX_NAMED_VMS = 5;
const LATE_TEXT = `more than ${OVERDUE_HOURS} hours late`;
const JOBS_HINT = 'see `n3xctl backup job list`';

/** The code and message of a warning. The message does not change as time passes. */
interface Problem {
  readonly code: WarningCode;
  readonly message: string;
}

/** A maintenance task with its problem, if it has one. */
type TaskStatus = Omit<MaintenanceStatus, 'problem'> & { readonly problem: Problem | undefined };
/** Whether a maintenance task is overdue, measured from the latest of `times` and the task's `sinceMs`. */
type IsLate = (...times: number[]) => boolean;

function copyProblem({ target, failed, behindIndex }: MaintenanceTask, isLate: IsLate): Problem | undefined {
  // `behindIndex` is set while the second target may lack a backup.
  if (behindIndex !== undefined && isLate())
    return {
      code: 'BackupCopyOverdue',
      message: `its copy to ${target} is ${LATE_TEXT}: ${failed?.message ?? JOBS_HINT}`,
    };
  return failed && { code: 'BackupCopyFailed', message: `its copy to ${target} failed: ${failed.message}` };
}

function verifyProblem({ target, failed, passedAtMs = 0 }: MaintenanceTask, isLate: IsLate): Problem | undefined {
  if (failed !== undefined)
    return { code: 'BackupVerifyFailed', message: `its check of ${target} failed: ${failed.message}` };
  if (!isLate(passedAtMs)) return undefined;
  return { code: 'BackupVerifyOverdue', message: `its check of ${target} is ${LATE_TEXT}: ${JOBS_HINT}` };
}

/** Summarises a schedule's restore tests across its VMs: the oldest time of a pass, and any failed or overdue test. */
function testStatus(
  state: ClusterState,
  schedule: BackupSchedule,
  isLate: IsLate,
): Omit<TaskStatus, 'type' | 'target'> {
  const tests = testedVms(state, schedule).map((vm) => ({ vm, ...scheduleProgressOf(vm, schedule.name).test }));
  // Null if no VM is tested, or if one has never passed.
  const passedAtMs = (tests.length > 0 && Math.min(...tests.map((one) => one.passedAtMs ?? 0))) || null;
  // A VM without a backup is skipped here, because the backup warnings cover it.
  const backedUp = tests.filter(({ vm }) => goodIn(vm, schedule.settings.target) !== undefined);
  const [first, ...others] = backedUp.filter(({ failed }) => failed !== undefined);
  if (first !== undefined) {
    const names = others.map(({ vm }) => vm.name);
    const more = names.length === 0 ? '' : `. It also failed for ${firstFew(names, MAX_NAMED_VMS)}`;
    const message = `its test of ${first.vm.name} failed: ${first.failed?.message}${more}`;
    return { passedAtMs, problem: { code: 'BackupTestFailed', message } };
  }
  const late = backedUp.filter((one) => isLate(one.passedAtMs ?? 0, one.vm.createdAtMs)).map(({ vm }) => vm.name);
  const message = `its test of ${firstFew(late, MAX_NAMED_VMS)} is ${LATE_TEXT}: ${JOBS_HINT}`;
  return { passedAtMs, problem: late.length === 0 ? undefined : { code: 'BackupTestOverdue', message } };
}

/** Returns each maintenance task of a schedule with its last pass and its problem, at the wall-clock time `wallMs`. */
export function taskStatuses(state: ClusterState, schedule: BackupSchedule, wallMs: number): TaskStatus[] {
  return (schedule.followUps ?? []).map((one) => {
    const { type, target, sinceMs, passedAtMs = null } = one;
    const limitMs = intervalMs(schedule, type) + OVERDUE_HOURS * 3_600_000;
    const isLate: IsLate = (...times) => wallMs - latest(wallMs, [sinceMs, ...times]) > limitMs;
    if (type === 'test') return { type, target, ...testStatus(state, schedule, isLate) };
    return { type, target, passedAtMs, problem: (type === 'copy' ? copyProblem : verifyProblem)(one, isLate) };
  });
}

/**
 * Returns the first problem of each task type, by type. It leaves out the check of a damaged target, and the other
 * tasks of a target whose copies fail, because those targets already have a warning.
 */
export function maintenanceProblems(
  state: ClusterState,
  schedule: BackupSchedule,
  wallMs: number,
): Map<string, Problem> {
  const problems = new Map<string, Problem>();
  for (const { type, target, problem } of taskStatuses(state, schedule, wallMs)) {
    // The copy task comes first, so its problem is already known here.
    const isCopyFailing = hasPendingCopies(schedule, target) && problems.has('copy');
    const isDamaged = type === 'verify' && state.table('backuptarget').get(target)?.unreadable !== undefined;
    if (problem !== undefined && !isCopyFailing && !isDamaged && !problems.has(type)) problems.set(type, problem);
  }
  return problems;
}
