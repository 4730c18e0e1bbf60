/** Detects changes of settings that delete nothing now, but lead n3x to delete data later. */

import type { BackupSchedule, ScheduleSettings } from '../../model/backup/backup-schedule.ts';
import { keepsLess } from '../../model/snapshot/retention.ts';
import type { Snapshot } from '../../model/snapshot/snapshot.ts';
import { type Vm, type VmSpec, vmVolumes } from '../../model/vm/vm.ts';
import { projectOf } from '../../model/vm/vm-name.ts';
import { DEFAULT_RETENTION, type Protection } from '../../model/volume/protection.ts';
import { needsNoHostData } from '../../model/volume/vm-data.ts';
import type { VmVolume } from '../../model/volume/volume.ts';
import { hasLabels } from '../backup/due.ts';
import { snapshotsOf } from '../snapshot/find.ts';
import type { ClusterState } from '../state/state.ts';

/** Whether a new spec lets the next move or failover leave data behind that the VM keeps today. */
export function givesUpData(vm: Vm, spec: VmSpec): boolean {
  // Data on shared storage is not given up: the guest finds it on its next host.
  if (needsNoHostData(vm) || !needsNoHostData({ ...vm, spec: { ...spec, sharedStorage: vm.spec.sharedStorage } }))
    return false;
  const volumes = vmVolumes(vm);
  // It matters only if there is data: a created volume, or for a VM without volumes a host that it runs or has run on
  // (`home`).
  return volumes.length > 0 ? volumes.some(({ created }) => created) : vm.assignment !== null || vm.home !== undefined;
}

/** The scheduled snapshots that new settings may delete earlier. A shorter interval pushes them out sooner. */
export function endangeredSnapshots(state: ClusterState, volume: VmVolume, next: Protection = {}): Snapshot[] {
  const { snapshotSeconds: before = Number.POSITIVE_INFINITY, retention = DEFAULT_RETENTION } = volume.protection ?? {};
  // Without a schedule, n3x deletes none of them.
  if (next.snapshotSeconds === undefined) return [];
  if (next.snapshotSeconds >= before && !keepsLess(next.retention ?? DEFAULT_RETENTION, retention)) return [];
  return snapshotsOf(state, volume, 'schedule').filter(({ moment }) => moment !== undefined);
}

/** The settings of a backup schedule that decide how long its backups are kept. An absent setting is unchanged. */
type RetentionChanges = { readonly [K in 'keep' | 'at']?: ScheduleSettings[K] | undefined };

/** Whether a schedule may delete backups earlier with new settings. More times of the day push them out sooner. */
export function keepsFewerBackups(
  { settings }: BackupSchedule,
  { keep = settings.keep, at = settings.at }: RetentionChanges,
): boolean {
  return at.length > settings.at.length || keepsLess(keep, settings.keep);
}

/** The VMs whose backups a schedule may delete earlier with new settings. */
export function endangeredBackups(state: ClusterState, schedule: BackupSchedule, next: RetentionChanges): Vm[] {
  if (!keepsFewerBackups(schedule, next)) return [];
  // A restored VM may have inherited backups from a schedule that its record does not name: earlier builds did not
  // record the schedules of the original, and a restore in place does not either.
  const mayInheritBackups = (vm: Vm): boolean =>
    vm.restoredFrom !== undefined && projectOf(vm.name) === projectOf(schedule.name);
  return [...state.vms()].filter(
    (vm) =>
      vm.backups?.schedules.some((one) => one.schedule === schedule.name) ||
      (mayInheritBackups(vm) && hasLabels(vm, schedule.settings.select)),
  );
}
