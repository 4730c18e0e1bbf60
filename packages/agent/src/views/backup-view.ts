/** Schedules and jobs of backups in the form for clients. */

import type { JobView, ScheduleView, TargetView } from '@n3x/core/api/vm-backup-routes';
import { selects } from '@n3x/core/machine/backup/due';
import { secretsOfTarget } from '@n3x/core/machine/backup/keys';
import { activeJobs } from '@n3x/core/machine/backup/queue';
import { jobInTheWay } from '@n3x/core/machine/backup/turns';
import { vmsOfProject } from '@n3x/core/machine/state/project-use';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { taskStatuses } from '@n3x/core/machine/warning/backup-maintenance';
import type { BackupJob } from '@n3x/core/model/backup/backup-job';
import type { BackupSchedule } from '@n3x/core/model/backup/backup-schedule';
import { slotsAround } from '@n3x/core/model/backup/backup-slots';
import type { BackupTarget } from '@n3x/core/model/backup/backup-target';
import { projectOf } from '@n3x/core/model/vm/vm-name';

/** A schedule with its VMs, and its next time after the wall clock `nowMs`. */
export function scheduleView(state: ClusterState, schedule: BackupSchedule, nowMs: number): ScheduleView {
  const vms = [...vmsOfProject(state, projectOf(schedule.name))].filter((vm) => selects(state, schedule, vm));
  // `agingIndex` is internal to retention.
  const { agingIndex: _, ...shown } = schedule;
  return {
    ...shown,
    followUps: taskStatuses(state, schedule, nowMs),
    nextAtMs: slotsAround(schedule.settings, nowMs).nextMs,
    vms: vms.map(({ name }) => name),
  };
}

/**
 * Returns a job without its `saved` description of the VM. A waiting job also shows the job that blocks it, by name
 * only if `mayName` allows that. By default, jobs of the same project are named.
 */
export function jobView(
  state: ClusterState,
  stored: BackupJob,
  mayName = (name: string): boolean => projectOf(name) === projectOf(stored.name),
): JobView {
  const { saved: _, ...fields } = stored;
  const isEarlier = stored.createdAtMs < (state.vm(stored.vm)?.createdAtMs ?? 0) && stored.endedAtMs !== undefined;
  const job: JobView = isEarlier ? { ...fields, ofNamesake: true } : fields;
  const blocker = job.state === 'waiting' ? jobInTheWay(state, stored, activeJobs(state)) : undefined;
  if (blocker === undefined) return job;
  return { ...job, waitsFor: { type: blocker.type, ...(mayName(blocker.name) && { name: blocker.name }) } };
}

/** A target as clients see it. */
export function targetView(state: ClusterState, target: BackupTarget): TargetView {
  const exposedBy = [...new Set(secretsOfTarget(state, target).flatMap((one) => one.exposedBy))];
  return exposedBy.length > 0 && target.keys?.own.length ? { ...target, exposedBy } : target;
}
