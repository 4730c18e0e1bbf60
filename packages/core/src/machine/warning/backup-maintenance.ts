/** Whether the copies, checks and tests of a schedule are as asked. Lists and warnings take their answer from here. */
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

/** Its message does not change with the time. */
interface Problem {
  readonly code: WarningCode;
  readonly message: string;
}

type Judged = Omit<Standing, 'problem'> & { readonly problem: Problem | undefined };
/** Whether a maintenance task is overdue, if it was last in order at one of these times. */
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

function ofTests(state: ClusterState, schedule: BackupSchedule, isLate: IsLate): Omit<Judged, 'type' | 'target'> {
  const tests = testedVms(state, schedule).map((vm) => ({ vm, ...scheduledOf(vm, schedule.name).test }));
  const passedAtMs = (tests.length > 0 && Math.min(...tests.map((one) => one.passedAtMs ?? 0))) || null;
  // A VM without a backup has the warnings of backups.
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

/** The maintenance tasks of a schedule at the wall-clock time `wallMs`. */
export function standingOf(state: ClusterState, schedule: BackupSchedule, wallMs: number): Judged[] {
  return (schedule.followUps ?? []).map((one) => {
    const { type, target, sinceMs, passedAtMs = null } = one;
    const limitMs = intervalMs(schedule, type) + OVERDUE_HOURS * 3_600_000;
    const isLate: IsLate = (...times) => wallMs - latest(wallMs, [sinceMs, ...times]) > limitMs;
    if (type === 'test') return { type, target, ...ofTests(state, schedule, isLate) };
    return { type, target, passedAtMs, problem: (type === 'copy' ? copyProblem : verifyProblem)(one, isLate) };
  });
}

/** At most one problem of each type. A target that is damaged, or that takes no copies, has its warning already. */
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
