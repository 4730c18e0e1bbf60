/** Reads the backups of merged clusters as this cluster's own. Their tags keep the id and the log indexes of their time. */
import type { Listing, StoredBackup } from '../../model/backup/stored-backup.ts';
import type { Cluster } from '../../model/cluster/cluster.ts';
import { DEFAULT_PROJECT, projectOf } from '../../model/vm/vm-name.ts';

/** The `scheduleIndex` of a backup whose schedule has not come along. No schedule has it, so none deletes the backup. */
const NO_SCHEDULE = 0;

function asOwn({ id, merges = [] }: Cluster, backup: StoredBackup): StoredBackup {
  const { clusterId, order = 0, vm, schedule, scheduleIndex } = backup;
  const merge = merges.findLast(({ clusters }) => clusters.some((one) => one.id === clusterId));
  const known = merge?.clusters.find((one) => one.id === clusterId);
  // What the merged cluster knew nothing of, or had from a deleted project, stays foreign: only admins see it, and no
  // prune deletes it.
  if (merge === undefined || known === undefined || order > known.lastIndex) return backup;
  const project = merge.projects.find(({ name }) => name === projectOf(vm));
  if (projectOf(vm) !== DEFAULT_PROJECT && (project === undefined || order <= project.from)) return backup;
  const lastIndex = Math.max(...merge.clusters.map((one) => one.lastIndex));
  const successor = merge.schedules.find(({ name, from }) => name === schedule && from === scheduleIndex);
  return {
    ...backup,
    clusterId: id,
    // A fraction keeps their order, between the merge and the entry before it.
    order: merge.index - 1 + (order + 1) / (lastIndex + 2),
    scheduleIndex: successor?.to ?? NO_SCHEDULE,
    merge: { index: merge.index, isAging: successor?.aging !== undefined && order >= successor.aging },
  };
}

/** A listing in which the backups of VMs from merged clusters have this cluster's id and log indexes. */
export function withMergedBackups(cluster: Cluster | undefined, listing: Listing): Listing {
  if (cluster?.merges === undefined) return listing;
  return { ...listing, stored: listing.stored.map((backup) => asOwn(cluster, backup)) };
}
