/**
 * Finds the maintenance tasks of a backup schedule (copies to other targets, checks and restore tests) that have failed
 * or are overdue. Both lists and warnings use these results.
 */
import { firstFew } from '../../base/first-few.ts';
import type { MaintenanceTask, Standing } from '../../model/backup/backup-maintenance.ts';
import type { BackupSchedule } from '../../model/backup/backup-schedule.ts';
import type { WarningCode } from '../../model/warning/warning.ts';
import { latest, OVERDUE_HOURS } from '../backup/due.ts';
import { intervalMs, isFilling, testedVms } from '../backup/maintenance-due.ts';
import { goodIn, scheduledOf } from '../backup/record.ts';
import type { ClusterState } from '../state/state.ts';

/** Maximum number of VMs that a message names. */
const VMS_NAMED = 5;
const LATE = `more than ${OVERDUE_HOURS} hours late`;
const JOBS = 'see `n3xctl backup job list`';

/** The code and message of a warning. The message does not change as time passes. */
interface Problem {
  readonly code: WarningCode;
  readonly message: string;
}

/** A maintenance task with its problem, if it has one. */
type TaskStatus = Omit<Standing, 'problem'> & { readonly problem: Problem | undefined };
/** Whether a maintenance task is overdue, measured from the latest of `times` and the task's `sinceMs`. */
type IsLate = (...times: number[]) => boolean;

function copyProblem({ target, failed, behindIndex }: MaintenanceTask, isLate: IsLate): Problem | undefined {
  if (behindIndex !== undefined && isLate())
    return { code: 'BackupCopyOverdue', message: `its copy to ${target} is ${LATE}: ${failed?.message ?? JOBS}` };
  return failed && { code: 'BackupCopyFailed', message: `its copy to ${target} failed: ${failed.message}` };
}

function verifyProblem({ target, failed, passedAtMs = 0 }: MaintenanceTask, isLate: IsLate): Problem | undefined {
  if (failed !== undefined)
    return { code: 'BackupVerifyFailed', message: `its check of ${target} failed: ${failed.message}` };
  if (!isLate(passedAtMs)) return undefined;
  return { code: 'BackupVerifyOverdue', message: `its check of ${target} is ${LATE}: ${JOBS}` };
}

/** Summarises a schedule's restore tests across its VMs: the oldest time of a pass, and any failed or overdue test. */
function testStatus(
  state: ClusterState,
  schedule: BackupSchedule,
  isLate: IsLate,
): Omit<TaskStatus, 'type' | 'target'> {
  const tests = testedVms(state, schedule).map((vm) => ({ vm, ...scheduledOf(vm, schedule.name).test }));
  const passedAtMs = (tests.length > 0 && Math.min(...tests.map((one) => one.passedAtMs ?? 0))) || null;
  // A VM without a backup is skipped here, because the backup warnings cover it.
  const saved = tests.filter(({ vm }) => goodIn(vm, schedule.settings.target) !== undefined);
  const [first, ...others] = saved.filter(({ failed }) => failed !== undefined);
  if (first !== undefined) {
    const names = others.map(({ vm }) => vm.name);
    const more = names.length === 0 ? '' : `. It also failed for ${firstFew(names, VMS_NAMED)}`;
    const message = `its test of ${first.vm.name} failed: ${first.failed?.message}${more}`;
    return { passedAtMs, problem: { code: 'BackupTestFailed', message } };
  }
  const late = saved.filter((one) => isLate(one.passedAtMs ?? 0, one.vm.createdAtMs)).map(({ vm }) => vm.name);
  const message = `its test of ${firstFew(late, VMS_NAMED)} is ${LATE}: ${JOBS}`;
  return { passedAtMs, problem: late.length === 0 ? undefined : { code: 'BackupTestOverdue', message } };
}

/** Returns each maintenance task of a schedule with its last pass and its problem, at the wall-clock time `wallMs`. */
export function standingOf(state: ClusterState, schedule: BackupSchedule, wallMs: number): TaskStatus[] {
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
  for (const { type, target, problem } of standingOf(state, schedule, wallMs)) {
    const isAway = isFilling(schedule, target) && problems.has('copy');
    const isDamaged = type === 'verify' && state.table('backuptarget').get(target)?.unreadable !== undefined;
    if (problem !== undefined && !isAway && !isDamaged && !problems.has(type)) problems.set(type, problem);
  }
  return problems;
}
