/**
 * Decides which scheduled backups are due or overdue, and which jobs of lost hosts must end. Hosts check this before
 * they propose a command, and `apply` checks it again.
 */

import type { BackupJob } from '../../model/backup/backup-job.ts';
import type { BackupSchedule } from '../../model/backup/backup-schedule.ts';
import { isPaused } from '../../model/cluster/cluster.ts';
import { type Vm, vmVolumes } from '../../model/vm/vm.ts';
import { projectOf } from '../../model/vm/vm-name.ts';
import { ownPlaces } from '../../model/volume/data-place-text.ts';
import { isHostBound } from '../../model/volume/vm-data.ts';
import { isBusy } from '../activity/busy.ts';
import { inForce } from '../in-force.ts';
import type { ClusterState } from '../state/state.ts';
import { activeJobs } from './queue.ts';
import { scheduleProgressOf } from './record.ts';

/** Maximum number of attempts at a scheduled backup, and the time between them in ms. */
const TRIES_MAX = 3;
const RETRY_MS = 15 * 60_000;
/** Every schedule runs at least daily. Its backup is overdue after this many hours. */
export const OVERDUE_HOURS = 30;
/** Time in ms after which the jobs of an unreachable host fail, or pause ({@link waitsForHost}). */
export const ABANDONED_MS = 5 * 60_000;
/**
 * Time in ms after which a backup or restore that has begun fails if its host is unreachable. It outlasts the reboot of
 * a slow machine.
 */
export const GONE_MS = 60 * 60_000;
/**
 * A stored time that is more than this many ms in the future comes from a clock that has jumped. It counts as unknown.
 */
const AHEAD_MS = 3_600_000;

/** The host that has the data of a VM, or would have it. */
export function dataHostId(vm: Vm): number | undefined {
  return vmVolumes(vm)[0]?.place?.hostId ?? vm.assignment?.hostId;
}

/** Whether a VM from a flake has data on its host but no volumes, so that a backup would contain none of that data. */
export function hasOnlyUnsavedData(vm: Vm): boolean {
  return vm.spec.source.kind === 'flake' && vmVolumes(vm).length === 0 && isHostBound(vm);
}

/**
 * Whether a schedule wants backups of a VM. It takes none of VMs that never had a host, or that are being restored (a
 * volume still has an `origin`). Without labels to select by, it takes every VM of its project that has volumes,
 * or data of its own that becomes volumes.
 */
export function selects(state: ClusterState, { name, settings: { select } }: BackupSchedule, vm: Vm): boolean {
  if (projectOf(name) !== projectOf(vm.name) || vm.deleting || dataHostId(vm) === undefined) return false;
  if (vmVolumes(vm).some(({ created, origin }) => !created || origin !== undefined)) return false;
  if (Object.keys(select).length > 0) return hasLabels(vm, select);
  return vmVolumes(vm).length > 0 || (inForce(state, 9) && ownPlaces(vm).length > 0);
}

/** Whether a VM has all these labels. */
export function hasLabels({ spec: { labels } }: Pick<Vm, 'spec'>, select: Readonly<Record<string, string>>): boolean {
  return Object.entries(select).every(([key, value]) => Object.hasOwn(labels, key) && labels[key] === value);
}

/**
 * Returns the latest of `times`, ignoring those more than {@link AHEAD_MS} in the future. Returns 0 if none is left.
 */
export function latest(nowMs: number, times: readonly number[]): number {
  return Math.max(0, ...times.filter((atMs) => atMs <= nowMs + AHEAD_MS));
}

/**
 * Whether a VM exists only to test a backup. A backup of such a VM would be kept for ever, as the last backup of a
 * deleted VM.
 */
export function isUnderTest(state: ClusterState, { uid, restoredFrom }: Vm): boolean {
  return restoredFrom !== undefined && activeJobs(state).some((job) => job.type === 'test' && job.creates?.uid === uid);
}

/**
 * Whether an active job is saving the VM to `target`. A backup that takes longer than a day has not failed, so the next
 * backup waits for it.
 */
function isBeingSaved(state: ClusterState, { uid }: Vm, target: string): boolean {
  return activeJobs(state).some((job) => job.saved?.uid === uid && job.target === target);
}

/**
 * Whether a VM needs a backup for `slotMs`, the most recent scheduled time. Only that time counts, so any number of
 * missed times cause one backup.
 */
export function isDue(state: ClusterState, schedule: BackupSchedule, vm: Vm, slotMs: number, nowMs: number): boolean {
  if (isPaused(state.cluster)) return false;
  if (slotMs < latest(nowMs, [schedule.createdAtMs, vm.createdAtMs]) || !selects(state, schedule, vm)) return false;
  if (isUnderTest(state, vm)) return false;
  const last = scheduleProgressOf(vm, schedule.name);
  const isIdle = (): boolean => !isBusy(state, vm, 'dueBackup') && !isBeingSaved(state, vm, schedule.settings.target);
  // A later scheduled time needs a new backup. The same time needs one only as the retry of a failed attempt.
  if (slotMs !== last.slotMs) return slotMs > latest(nowMs, [last.slotMs]) && isIdle();
  const hasFailed = (last.goodAtMs ?? 0) < last.triedAtMs;
  return hasFailed && last.tries < TRIES_MAX && nowMs - latest(nowMs, [last.triedAtMs]) >= RETRY_MS && isIdle();
}

/**
 * The time since which a schedule has made no good backup of a VM, in ms since 1970. Times in the future do not count.
 */
export function withoutBackupSinceMs(schedule: BackupSchedule, vm: Vm, nowMs: number): number {
  return latest(nowMs, [scheduleProgressOf(vm, schedule.name).goodAtMs ?? 0, schedule.createdAtMs, vm.createdAtMs]);
}

/** Whether a VM's backup is overdue, and no event has said so yet. */
export function isNewlyOverdue(state: ClusterState, schedule: BackupSchedule, vm: Vm, nowMs: number): boolean {
  if (!selects(state, schedule, vm) || scheduleProgressOf(vm, schedule.name).overdue === true) return false;
  return nowMs - withoutBackupSinceMs(schedule, vm, nowMs) > OVERDUE_HOURS * 3_600_000;
}

/**
 * The ids of the hosts that the leader has not heard from for {@link ABANDONED_MS} (`lost`), and for {@link GONE_MS}
 * (`gone`).
 */
export interface SilentHosts {
  readonly lost?: readonly number[] | undefined;
  readonly gone?: readonly number[] | undefined;
}

/**
 * Whether a job pauses instead of failing when its host is lost. A restore that has stopped its VM does not pause,
 * because the VM must run again.
 */
export function waitsForHost(state: ClusterState, job: BackupJob, { gone = [] }: SilentHosts): boolean {
  if (state.host(job.hostId) === undefined || gone.includes(job.hostId)) return false;
  return (job.type === 'backup' || job.type === 'restore') && job.starts > 0 && job.replaces?.hasStopped !== true;
}

/** Jobs that must end or pause, because their host has left the cluster or has long been unreachable. */
export function abandonedJobs(state: ClusterState, silent: SilentHosts): BackupJob[] {
  return activeJobs(state).filter((job) => {
    const host = state.host(job.hostId);
    if (host === undefined || host.reachable) return host === undefined;
    // A job that already waits for its lost host needs no further change.
    return silent.lost?.includes(host.id) === true && (job.state === 'running' || !waitsForHost(state, job, silent));
  });
}
