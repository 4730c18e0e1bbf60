/**
 * Lets restores overcommit a pool, because a restore must bring data back on a smaller machine too. Volumes whose sizes
 * do not fit into a pool may still go there if their data does. The pool then takes no further volumes.
 */
import type { Host } from '../../model/host/host.ts';
import { poolEngine } from '../../model/mirror/mirror.ts';
import { roughSizeMib } from '../../model/quantity.ts';
import { vmVolumes } from '../../model/vm/vm.ts';
import { poolCapacity } from '../../model/volume/pool.ts';
import { usedMib, type VmVolume } from '../../model/volume/volume.ts';
import type { ClusterState } from '../state/state.ts';
import { isSuperseded } from '../state/unused-data.ts';
import { assignedMib, detachedEmptyMib, freeMib } from './room.ts';

/** A volume that a restore fills. Without `dataMib`, it counts as full. */
export interface RestoredVolume extends Pick<VmVolume, 'pool' | 'sizeMib'> {
  readonly dataMib?: number | undefined;
}

/** MiB of a pool that hold no data, as far as its host has reported. A mirrored pool has none to spare. */
export function unwrittenMib(state: ClusterState, host: Host, pool: string): number {
  const settings = host.settings.pools?.find(({ name }) => name === pool);
  if (settings === undefined || poolEngine(host, pool) !== undefined) return 0;
  let emptyMib = detachedEmptyMib(state, host, pool, (volume) => !isSuperseded(volume));
  for (const name of state.indexes.withVolumes) {
    for (const volume of vmVolumes(state.vm(name) ?? {})) {
      if (volume.created && volume.place?.hostId === host.id && volume.pool === pool)
        emptyMib += volume.sizeMib - usedMib(volume);
    }
  }
  const realMib = (poolCapacity(host, pool) ?? 0) / Math.max(1, settings.overcommit ?? 1);
  return Math.max(0, Math.floor(realMib - assignedMib(state.indexes, host, pool) + emptyMib));
}

/** MiB of data in these volumes. */
export function dataMibOf(volumes: readonly RestoredVolume[]): number {
  return volumes.reduce((sum, { sizeMib, dataMib = sizeMib }) => sum + Math.min(sizeMib, Math.max(1, dataMib)), 0);
}

/** Whether the data of those volumes that go into a pool is known, and fits there. */
export function dataFits(state: ClusterState, host: Host, pool: string, volumes: readonly RestoredVolume[]): boolean {
  const inPool = volumes.filter((volume) => volume.pool === pool);
  return inPool.some(({ dataMib }) => dataMib !== undefined) && dataMibOf(inPool) <= unwrittenMib(state, host, pool);
}

/** The volumes with the data that a restore expects for each. */
export function withData(volumes: readonly RestoredVolume[], dataMib: readonly number[] = []): RestoredVolume[] {
  return volumes.map(({ pool, sizeMib }, position) => ({ pool, sizeMib, dataMib: dataMib[position] }));
}

/** A note for each pool that these further volumes overcommit. */
export function overcommitNotes(state: ClusterState, host: Host, volumes: readonly RestoredVolume[]): string[] {
  return [...Map.groupBy(volumes, ({ pool }) => pool)].flatMap(([pool, inPool]) => {
    const overMib = inPool.reduce((sum, { sizeMib }) => sum + sizeMib, 0) - (freeMib(state, host, pool) ?? Infinity);
    if (overMib <= 0 || !dataFits(state, host, pool, inPool)) return [];
    return `the data fits into the pool ${pool} of ${host.name}, but the volumes there are then ${roughSizeMib(overMib)} larger than the pool: it takes no new volumes, and guests can fill it. n3x warns before that`;
  });
}
