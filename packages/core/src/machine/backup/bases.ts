/**
 * Decides which snapshots backups still need. A backup job reads one snapshot. The snapshot of the last good backup
 * stays as the "base" of the next backup, which then reads only the changes. A base grows as the guest writes, and its
 * loss costs only one full read.
 */
import type { BackupJob } from '../../model/backup/backup-job.ts';
import type { Snapshot } from '../../model/snapshot/snapshot.ts';
import { type Vm, vmVolumes } from '../../model/vm/vm.ts';
import type { ClusterState } from '../state/state.ts';
import { dataHostId, OVERDUE_HOURS, selects } from './due.ts';
import { activeJobs } from './queue.ts';
import { backupsOf } from './record.ts';

/** The ids of the snapshots that active jobs read, or compare with. */
export function snapshotsInUse(state: ClusterState, jobs = activeJobs(state)): Set<string | undefined> {
  const ids = jobs.flatMap(({ snapshot, saved, target }) => {
    // `saved` is the VM as it was at the request. `good` is its last good backup in each target.
    const good = state.vm(saved?.name)?.backups?.good.find((one) => one.target === target);
    return [snapshot, good?.base];
  });
  return new Set(ids);
}

/** The bases of a VM that no job but `ending` uses. */
export function idleBases(state: ClusterState, vm: Vm, ending: BackupJob): Snapshot[] {
  const inUse = snapshotsInUse(
    state,
    activeJobs(state).filter(({ name }) => name !== ending.name),
  );
  return backupsOf(vm).good.flatMap(({ base = '' }) =>
    inUse.has(base) ? [] : (state.table('snapshot').get(base) ?? []),
  );
}

/**
 * Whether another backup to this target is likely to follow: the base is recent, or a schedule selects the VM. A recent
 * base counts because the user's own timer may ask for a backup every day.
 */
function expectsAnotherBackup(state: ClusterState, vm: Vm, target: string, ageMs: number): boolean {
  if (Math.abs(ageMs) <= OVERDUE_HOURS * 3_600_000) return true;
  return [...state.table('backupschedule').all()].some(
    (one) => one.settings.target === target && selects(state, one, vm),
  );
}

/** Snapshots for backups that no job reads, and that no later backup will start from. `nowMs` is a wall clock. */
export function needlessSnapshots(state: ClusterState, nowMs: number): Snapshot[] {
  const snapshots = [...state.table('snapshot').all()].filter(({ purpose }) => purpose === 'backup');
  const inUse = snapshots.length === 0 ? undefined : snapshotsInUse(state);
  return snapshots.filter(({ id, vm: name, hostId, parts, atMs }) => {
    if (inUse?.has(id) === true) return false;
    const vm = state.vm(name);
    const good = vm?.backups?.good.find(({ base }) => base === id);
    if (vm === undefined || good === undefined || dataHostId(vm) !== hostId) return true;
    if (!expectsAnotherBackup(state, vm, good.target, nowMs - atMs)) return true;
    // A base is also useless once the VM no longer has all of the base's volumes (`parts`).
    return !parts.every((part) => vmVolumes(vm).some(({ uid }) => uid === part.uid));
  });
}
