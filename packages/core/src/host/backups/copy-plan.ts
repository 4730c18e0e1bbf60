/**
 * Chooses the restic snapshots (backups and saved cluster states) that a schedule copies from its first target to its
 * second.
 */
import { isOwn, keptBy, madeBy, newestFirst } from '../../machine/backup/stored.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import type { BackupSchedule } from '../../model/backup/backup-schedule.ts';
import { idsOf, type Listing, type SavedState, type StoredBackup } from '../../model/backup/stored-backup.ts';

/** The snapshots that the second target lacks, by their ids in the first target. */
export interface Missing {
  /** What a restore of the cluster needs: the newest backup of each VM, and the newest state. */
  readonly urgent: string[];
  /** The remaining backups. */
  readonly older: string[];
}

/**
 * Returns a key that a backup shares with its copies, which keep its tags and time. A second snapshot from a repeated
 * job has the same key.
 */
function identity({ vmUid, order, atMs }: StoredBackup): string {
  return `${vmUid}/${order}/${atMs}`;
}

function newestState({ cluster }: ClusterState, { states = [] }: Listing): SavedState | undefined {
  return states.filter(({ clusterId }) => clusterId === cluster?.id).sort((a, b) => b.index - a.index)[0];
}

/** Returns the backups in a listing that this schedule of this cluster has made. */
function backupsOfSchedule(state: ClusterState, schedule: BackupSchedule, { stored }: Listing): StoredBackup[] {
  const own = stored.filter((one) => isOwn(state, one));
  return madeBy(schedule, own);
}

/** Returns the snapshots that the second target lacks. A backup that its next prune would delete does not count. */
export function missingCopies(state: ClusterState, schedule: BackupSchedule, first: Listing, second: Listing): Missing {
  // If two snapshots have the same identity, prefer the one that the first target keeps longest. The reversal puts it
  // last, so it wins in the map.
  const originals = newestFirst(state, backupsOfSchedule(state, schedule, first)).reverse();
  // An existing copy replaces its original in the map.
  const all = new Map([...originals, ...backupsOfSchedule(state, schedule, second)].map((one) => [identity(one), one]));
  const kept = keptBy(state, schedule, newestFirst(state, [...all.values()]));
  const missing: Missing = { urgent: [], older: [] };
  const seen = new Set<string>();
  // `kept` is newest first. An entry that is still in the first target has no copy yet.
  for (const { id, vmUid, target } of kept) {
    if (target === schedule.settings.target) missing[seen.has(vmUid) ? 'older' : 'urgent'].push(id);
    seen.add(vmUid);
  }
  const saved = newestState(state, first);
  if (saved !== undefined && saved.index > (newestState(state, second)?.index ?? -1)) missing.urgent.unshift(saved.id);
  return missing;
}

/**
 * The copies that another program has rewritten, while the first target still has their backups. `restic repair snapshots`
 * drops the lost data from a snapshot, and keeps its tags. The result passes every check, but no longer names its original.
 */
export function rewrittenCopies(
  state: ClusterState,
  schedule: BackupSchedule,
  first: Listing,
  second: Listing,
): StoredBackup[] {
  const originals = Map.groupBy(backupsOfSchedule(state, schedule, first), identity);
  return backupsOfSchedule(state, schedule, second).filter((copy) => {
    const ids = originals.get(identity(copy))?.flatMap(idsOf);
    return ids !== undefined && !idsOf(copy).some((id) => ids.includes(id));
  });
}
