/** L1 for backups. Once faults stop, schedules work again or say that they do not, and no job leaves anything behind. */
import { selects } from '@n3x/core/machine/backup/due';
import { snapshotProblem } from '@n3x/core/machine/snapshot/request';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { isActive } from '@n3x/core/model/backup-job';
import type { Kept, Repository } from '../world/repository.ts';

/** What these rules look at. */
export interface BackupScene {
  readonly state: ClusterState;
  repository(name: string): Repository;
  /** Whether a backup was requested after the faults had stopped. */
  isFresh(backup: Kept): boolean;
}

/** A job that should end. Those of a target that stays silent cannot. */
export function whyJobsNotDone({ state, repository }: BackupScene): string | undefined {
  const jobs = [...state.table('backup').all()].filter(isActive);
  const job = jobs.find(({ target }) => target === undefined || repository(target).condition !== 'silent');
  return job && `job ${job.name} (${job.type}) is still ${job.state}`;
}

/** A VM without a fresh backup by its schedule. If it cannot have one, the log must say so. */
export function whySchedulesNotDone({ state, repository, isFresh }: BackupScene): string | undefined {
  for (const schedule of state.table('backupschedule').all()) {
    const { name, snapshots, condition } = repository(schedule.settings.target);
    for (const vm of [...state.vms()].filter((one) => selects(schedule, one))) {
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

/** A snapshot or a VM that has outlived its job. */
export function whyLeftOver({ state }: BackupScene): string | undefined {
  const jobs = [...state.table('backup').all()];
  const bases = [...state.vms()].flatMap(({ backups }) => backups?.good.map(({ base }) => base) ?? []);
  const needed = new Set([...bases, ...jobs.filter(isActive).map(({ snapshot }) => snapshot)]);
  const snapshot = [...state.table('snapshot').all()].find(
    ({ id, purpose }) => purpose === 'backup' && !needed.has(id),
  );
  if (snapshot !== undefined) return `snapshot ${snapshot.id} has outlived its backup`;
  const test = jobs.find(({ type, creates }) => type === 'test' && state.vm(creates?.name ?? '')?.uid === creates?.uid);
  return test && `VM ${test.creates?.name} has outlived its test`;
}
