/** Finds the work that schedules and ended jobs leave. Hosts ask this before they propose, and `apply` asks again. */
import type { BackupJob } from '../../model/backup-job.ts';
import type { BackupSchedule } from '../../model/backup-schedule.ts';
import type { Snapshot } from '../../model/snapshot.ts';
import { mayLoseData, type Vm, vmVolumes } from '../../model/vm.ts';
import { projectOf } from '../../model/vm-name.ts';
import type { ClusterState } from '../state/state.ts';
import { activeJobs } from './queue.ts';
import { backupsOf, scheduledOf } from './record.ts';

/** A scheduled backup is tried this often, with this many ms in between. */
const [TRIES_MAX, RETRY_MS] = [3, 15 * 60_000];
/** Every schedule runs at least daily. Its backup is overdue after this many hours. */
export const OVERDUE_HOURS = 30;
/** Time in ms after which the jobs of an unreachable host fail. */
const ABANDONED_MS = 5 * 60_000;

/** The host that has the data of a VM, or would have it. */
export function dataHostId(vm: Vm): number | undefined {
  return vmVolumes(vm)[0]?.place?.hostId ?? vm.assignment?.hostId;
}

/** Whether the VM keeps data that a backup would not have. */
export function hasForeignData(vm: Vm): boolean {
  return vm.spec.source.kind === 'flake' && !mayLoseData(vm);
}

/** Whether a schedule wants backups of a VM. It takes none of VMs that never had a host, or that are being restored. */
export function selects({ name, settings: { select } }: BackupSchedule, vm: Vm): boolean {
  if (projectOf(name) !== projectOf(vm.name) || vm.deleting || dataHostId(vm) === undefined) return false;
  if (vmVolumes(vm).some(({ created, origin }) => !created || origin !== undefined)) return false;
  const wanted = Object.entries(select);
  if (wanted.length === 0) return vmVolumes(vm).length > 0;
  return wanted.every(([key, value]) => Object.hasOwn(vm.spec.labels, key) && vm.spec.labels[key] === value);
}

/** Whether a VM needs a backup for `slotMs`, the latest time of a schedule. So any number of missed times make one. */
export function isDue(schedule: BackupSchedule, vm: Vm, slotMs: number, nowMs: number): boolean {
  if (slotMs < Math.max(schedule.createdAtMs, vm.createdAtMs) || !selects(schedule, vm)) return false;
  const last = scheduledOf(vm, schedule.name);
  if (slotMs !== last.slotMs) return slotMs > last.slotMs;
  return (last.goodAtMs ?? 0) < last.triedAtMs && last.tries < TRIES_MAX && nowMs - last.triedAtMs >= RETRY_MS;
}

/** The time since which a schedule has made no good backup of a VM, in ms since 1970. */
export function withoutBackupSinceMs(schedule: BackupSchedule, vm: Vm): number {
  return Math.max(scheduledOf(vm, schedule.name).goodAtMs ?? 0, schedule.createdAtMs, vm.createdAtMs);
}

/** Whether a VM's backup is overdue, and no event has said so yet. */
export function isNewlyOverdue(schedule: BackupSchedule, vm: Vm, nowMs: number): boolean {
  if (!selects(schedule, vm)) return false;
  const { overdue } = scheduledOf(vm, schedule.name);
  return overdue !== true && nowMs - withoutBackupSinceMs(schedule, vm) > OVERDUE_HOURS * 3_600_000;
}

/** Jobs whose host has left the cluster, or has long been unreachable. */
export function abandonedJobs(state: ClusterState, nowMs: number): BackupJob[] {
  return activeJobs(state).filter(({ hostId }) => {
    const host = state.host(hostId);
    return host === undefined || (!host.reachable && nowMs - host.reachableSinceMs > ABANDONED_MS);
  });
}

/** Snapshots for backups that no job reads, and that no later backup can start from. */
export function needlessSnapshots(state: ClusterState): Snapshot[] {
  const snapshots = [...state.table('snapshot').all()].filter(({ purpose }) => purpose === 'backup');
  const read = new Set(snapshots.length === 0 ? [] : activeJobs(state).map(({ snapshot }) => snapshot));
  return snapshots.filter(({ id, vm: name, hostId, parts }) => {
    if (read.has(id)) return false;
    const vm = state.vm(name);
    if (vm === undefined || dataHostId(vm) !== hostId || !backupsOf(vm).good.some(({ base }) => base === id))
      return true;
    return !parts.every((part) => vmVolumes(vm).some(({ uid }) => uid === part.uid));
  });
}
