/** Backup schedules and jobs in a few words. */
import type { BackupView, JobView, ScheduleView } from '@n3x/core/api/vm-backup-routes';
import type { MaintenanceStatus } from '@n3x/core/model/backup/backup-maintenance';
import { isInFuture } from '@n3x/core/model/volume/copies';
import { formatAge, formatSpan } from './age.ts';
import { formatBytes } from './memory.ts';

const UNITS = [
  ['last', ''],
  ['hours', 'h'],
  ['days', 'd'],
  ['weeks', 'w'],
  ['months', 'm'],
  ['years', 'y'],
] as const;

/** What a schedule keeps, such as `7d,4w`. */
export function keepText(keep: ScheduleView['settings']['keep']): string {
  return UNITS.flatMap(([unit, letter]) => (keep[unit] ? `${keep[unit]}${letter}` : [])).join(',');
}

/**
 * The VM that a job is about. For a test that is the original VM, because the booted copy has a meaningless generated
 * name.
 */
export function jobVm({ type, vm, creates }: JobView): string | undefined {
  return type === 'test' ? vm : (creates?.name ?? vm);
}

/** Says where an active job runs, or what it waits for. */
function activityText({ state, host, waitsFor, paused }: JobView): string {
  if (state !== 'waiting') return `runs on ${host}`;
  if (waitsFor?.name !== undefined) return `waits for job ${waitsFor.name} (${waitsFor.type})`;
  if (waitsFor !== undefined) return `waits for a job of another project (${waitsFor.type})`;
  return paused === undefined ? `waits for its turn on ${host}` : `will try again on ${host}`;
}

/** How far an active job is, such as `runs on n1, 42%, 1.2G so far, about 3m left`. */
export function progressText(job: JobView): string {
  const { bytes, progress, paused } = job;
  const parts = [
    activityText(job),
    progress !== undefined && `${Math.floor(progress.percent)}%`,
    bytes > 0 && `${formatBytes(bytes)} so far`,
    progress?.leftMs !== undefined && `about ${formatSpan(progress.leftMs)} left`,
  ];
  return `${parts.filter(Boolean).join(', ')}${paused === undefined ? '' : `; it was interrupted: ${paused.message}`}`;
}

/** When a maintenance task (copying, verifying or testing backups) last passed, such as `3h ago`. */
export function passedText({ passedAtMs }: MaintenanceStatus, nowMs: number): string {
  if (passedAtMs === null) return 'never';
  return isInFuture(passedAtMs, nowMs) ? 'in the future' : `${formatAge(passedAtMs, nowMs)} ago`;
}

/** What a maintenance task does, and when it has last passed. */
export function maintenanceText({ settings }: ScheduleView, task: MaintenanceStatus, nowMs: number): string {
  const what = {
    copy: `to ${task.target}`,
    verify: `${task.target} every ${settings.verifyDays}d`,
    test: `each VM every ${settings.testDays}d`,
  }[task.type];
  return `${what}, ${task.passedAtMs === null ? 'not passed yet' : `passed ${passedText(task, nowMs)}`}`;
}

/** The cluster of a backup, with the first digits of its id: clusters may have the same name. */
export function clusterText({ cluster, clusterId }: BackupView): string {
  return clusterId === undefined ? cluster : `${cluster} (${clusterId.slice(0, 8)})`;
}
