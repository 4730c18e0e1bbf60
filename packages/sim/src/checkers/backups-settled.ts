/**
 * Checks that backups settle once faults stop: each schedule works again or reports that it cannot, and no job leaves
 * anything behind. Each `why…` function describes what is still outstanding, or returns undefined.
 */
import { selects } from '@n3x/core/machine/backup/due';
import { jobInTheWay } from '@n3x/core/machine/backup/turns';
import { snapshotProblem } from '@n3x/core/machine/snapshot/request';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { warningsOf } from '@n3x/core/machine/warning/warnings';
import { isActive } from '@n3x/core/model/backup/backup-job';
import type { Attempts, MaintenanceTask } from '@n3x/core/model/backup/backup-maintenance';
import type { BackupSchedule } from '@n3x/core/model/backup/backup-schedule';
import type { Repository, RepositoryBackup } from '../world/repository.ts';

/** What these rules look at. */
export interface BackupContext {
  readonly state: ClusterState;
  /** The true wall time. */
  readonly wallMs: number;
  repository(name: string): Repository;
  /** Whether a backup was requested after the faults had stopped. */
  isFresh(backup: RepositoryBackup): boolean;
}

/** Reports a job that is still active. Jobs on a target that never answers cannot end, so they are ignored. */
export function whyJobsNotDone({ state, repository }: BackupContext): string | undefined {
  const jobs = [...state.table('backup').all()].filter(isActive);
  const job = jobs.find(
    ({ target, source }) => ![target, source].some((one) => one && repository(one).condition === 'silent'),
  );
  const blockingJob = job && jobInTheWay(state, job, jobs);
  const cause = blockingJob && `, behind job ${blockingJob.name} (${blockingJob.type}, ${blockingJob.state})`;
  return job && `job ${job.name} (${job.type}) is still ${job.state}${cause ?? ''}`;
}

/**
 * Reports a VM whose schedule has not backed it up since the faults. If a backup is impossible, the VM must be marked
 * as overdue instead.
 */
export function whySchedulesNotDone({ state, repository, isFresh }: BackupContext): string | undefined {
  for (const schedule of state.table('backupschedule').all()) {
    const { name, snapshots, condition } = repository(schedule.settings.target);
    for (const vm of [...state.vms()].filter((one) => selects(state, schedule, one))) {
      const backup = snapshots.get(vm.backups?.good.find(({ target }) => target === name)?.id ?? '');
      if (backup !== undefined && isFresh(backup)) continue;
      if (condition !== 'silent' && snapshotProblem(state, { vm, purpose: 'backup' }) === undefined)
        return `schedule ${schedule.name} has made no backup of VM ${vm.name} since the faults`;
      if (vm.backups?.schedules.some((one) => one.schedule === schedule.name && one.overdue) !== true)
        return `schedule ${schedule.name} cannot back up VM ${vm.name}, and it is not reported as overdue`;
    }
  }
  return undefined;
}

/**
 * Whether a maintenance task has caught up. A recent test counts even if it failed, for example for lack of capacity. A
 * VM whose spec has changed since its last backup needs no test.
 */
function isUpToDate({ state, wallMs }: BackupContext, schedule: BackupSchedule, task: MaintenanceTask): boolean {
  const { verifyDays = 0, testDays = 0 } = schedule.settings;
  const isRecent = (days: number, atMs = 0): boolean => Math.abs(wallMs - atMs) <= days * 86_400_000;
  if (task.type === 'copy') return task.behindIndex === undefined;
  if (task.type === 'verify') return isRecent(verifyDays, task.passedAtMs);
  return [...state.vms()].every((vm) => {
    const test: Attempts = vm.backups?.schedules.find((one) => one.schedule === schedule.name)?.test ?? {};
    const hasBackupOfSpec = vm.backups?.good.some(
      (one) => one.target === task.target && one.generation === vm.generation,
    );
    return (
      !hasBackupOfSpec || !selects(state, schedule, vm) || isRecent(testDays, test.failed?.atMs ?? test.passedAtMs)
    );
  });
}

/**
 * Reports a copy, verification or test that has not caught up. If a target never answers, the schedule must have a
 * warning instead.
 */
export function whyMaintenanceNotDone(context: BackupContext): string | undefined {
  const { state, repository, wallMs } = context;
  for (const schedule of state.table('backupschedule').all()) {
    const { name, settings, followUps = [] } = schedule;
    for (const { type, target } of followUps.filter((one) => !isUpToDate(context, schedule, one))) {
      if ([target, settings.target].every((one) => repository(one).condition !== 'silent'))
        return `schedule ${name} is behind with its ${type} in ${target}`;
      if (!warningsOf(state, wallMs).some((one) => one.name === name))
        return `schedule ${name} cannot do its ${type} in ${target}, and has no warning`;
    }
  }
  return undefined;
}

/** Reports a snapshot or a test VM that has outlived its job. */
export function whyLeftOver({ state }: BackupContext): string | undefined {
  const jobs = [...state.table('backup').all()];
  // The base of a good backup is a snapshot that must stay, because the next backup reads only the changes since then.
  const bases = [...state.vms()].flatMap(({ backups }) => backups?.good.map(({ base }) => base) ?? []);
  const needed = new Set([...bases, ...jobs.filter(isActive).map(({ snapshot }) => snapshot)]);
  const snapshot = [...state.table('snapshot').all()].find(
    ({ id, purpose }) => purpose === 'backup' && !needed.has(id),
  );
  if (snapshot !== undefined) return `snapshot ${snapshot.id} has outlived its backup`;
  const test = jobs.find(({ type, creates }) => type === 'test' && state.vm(creates?.name)?.uid === creates?.uid);
  return test && `VM ${test.creates?.name} has outlived its test`;
}
