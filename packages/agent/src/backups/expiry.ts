/** Decides which snapshots of a repository a prune deletes. */
import { activeJobs } from '@n3x/core/machine/backup/queue';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { BackupSchedule } from '@n3x/core/model/backup-schedule';
import type { Cluster } from '@n3x/core/model/cluster';
import { retained } from '@n3x/core/model/retention';
import { isOfLivingProject, isOwn, type Stored } from './catalog.ts';

/** The ids of the backups that stay whatever their age: the last good ones, and any backup that a job waits to read. */
export function inUse(state: ClusterState): Set<string> {
  const good = [...state.vms()].flatMap(({ backups }) => backups?.good.map(({ id }) => id) ?? []);
  return new Set([...good, ...activeJobs(state).flatMap(({ backup }) => backup ?? [])]);
}

/**
 * The leftover steps of this cluster, and the backups that its schedules no longer keep. Each VM counts separately, so
 * a new VM never pushes out the backups of a deleted one with the same name. `stored` has the newest first. `good` has
 * the ids from {@link inUse}.
 */
export function expired(
  stored: readonly Stored[],
  state: ClusterState,
  cluster: Cluster,
  schedules: readonly BackupSchedule[],
  good: ReadonlySet<string>,
): Stored[] {
  const own = stored.filter((one) => isOwn(cluster, one));
  const old = own.filter(({ isWhole }) => !isWhole);
  const whole = own.filter((one) => one.isWhole && isOfLivingProject(state, one));
  for (const { name, settings } of schedules) {
    const made = whole.filter((one) => one.schedule === name && one.target === settings.target);
    for (const ofVm of Map.groupBy(made, ({ vmUid }) => vmUid).values()) {
      const kept = retained(settings.keep, ofVm);
      old.push(...ofVm.filter((one) => !kept.has(one) && !good.has(one.id)));
    }
  }
  return old;
}
