/**
 * Computes the free space in the pools of a host: whether more volumes fit, and how much space snapshots must leave for
 * the volumes.
 */

import type { Host } from '../../model/host/host.ts';
import { formatSizeMib } from '../../model/quantity.ts';
import { vmVolumes } from '../../model/vm/vm.ts';
import {
  copiesSnapshots,
  isPoolVolatile,
  poolCapacity,
  poolFailure,
  poolNames,
  VOLATILE_TEXT,
} from '../../model/volume/pool.ts';
import { lineOf, type StoredVolume, usedMib, type VmVolume } from '../../model/volume/volume.ts';
import type { Loads } from '../state/occupancy.ts';
import type { ClusterState } from '../state/state.ts';
import { unusedText } from './unused-text.ts';

const MIB = 1_048_576;

/** The space that a volume, or its growth, needs in a pool. */
interface SpaceRequest {
  readonly pool: string;
  readonly sizeMib: number;
}

/**
 * MiB of a pool that are assigned: to volumes, replicas, images, and snapshots that are full copies. `loads` has the
 * totals of what is placed on each host.
 */
export function assignedMib(loads: Loads, host: Host, pool: string): number {
  const copies = copiesSnapshots(host, pool) ? loads.snapshots.keptMib(host.id, pool) : 0;
  return loads.stored(host.id, pool) + loads.of(host.id).disk(pool) + copies + loads.images.mib(host.id, pool);
}

/** MiB of the full copies that the snapshots of a volume would become if it moved to a host. */
export function snapshotCopiesMib(loads: Loads, host: Host, volume: Pick<VmVolume, 'uid' | 'line' | 'pool'>): number {
  return copiesSnapshots(host, volume.pool) ? loads.snapshots.mibToCopy(lineOf(volume), host.id) : 0;
}

/** MiB of a pool that are not assigned; undefined when the host has no such pool. */
export function freeMib({ indexes }: ClusterState, host: Host, pool: string): number | undefined {
  const capacity = poolCapacity(host, pool);
  return capacity === undefined ? undefined : capacity - assignedMib(indexes, host, pool);
}

/**
 * Returns the MiB of empty space in those detached volumes of a pool that `counts` selects. No guest can fill that
 * space.
 */
export function detachedEmptyMib(
  state: ClusterState,
  host: Host,
  pool: string,
  counts: (volume: StoredVolume) => boolean = () => true,
): number {
  let mib = 0;
  for (const volume of state.table('volume').all()) {
    const isHere = volume.created && volume.place?.hostId === host.id && volume.pool === pool;
    if (isHere && counts(volume)) mib += volume.sizeMib - usedMib(volume);
  }
  return mib;
}

/** The failure of a pool that these volumes need, as text to follow the host's name; undefined when all work. */
export function failureProblem(host: Host, volumes: readonly Pick<SpaceRequest, 'pool'>[]): string | undefined {
  for (const { pool } of volumes) {
    const failure = poolFailure(host, pool);
    if (failure !== undefined) return `cannot use its pool ${pool}: ${failure.message}`;
  }
  return undefined;
}

/** Why a host must not get these volumes, as text to follow its name; undefined unless one of their pools is volatile. */
export function volatileProblem(host: Host, volumes: readonly Pick<SpaceRequest, 'pool'>[]): string | undefined {
  const volume = volumes.find(({ pool }) => isPoolVolatile(host, pool));
  return volume && `cannot use its pool ${volume.pool}: ${VOLATILE_TEXT}`;
}

/**
 * Like {@link roomProblem}, but it ignores failed pools. `spareMib` returns assigned space in a pool that may count as
 * free.
 */
export function spaceShortage(
  state: ClusterState,
  host: Host,
  volumes: readonly SpaceRequest[],
  spareMib: (pool: string) => number = () => 0,
): string | undefined {
  for (const { pool } of volumes) {
    const unassigned = freeMib(state, host, pool);
    if (unassigned === undefined) return `has no pool ${pool}, only ${poolNames(host).join(', ')}`;
    const free = unassigned + spareMib(pool);
    const needed = volumes.reduce((sum, one) => sum + (one.pool === pool ? one.sizeMib : 0), 0);
    if (needed <= free) continue;
    const capacity = formatSizeMib(poolCapacity(host, pool) ?? 0);
    const unused = unusedText(state.indexes.unused.in(host.id, pool));
    return `has ${formatSizeMib(Math.max(0, free))} free of ${capacity} in its pool ${pool}${unused}, and ${formatSizeMib(needed)} are needed`;
  }
  return undefined;
}

/** Why a host has no space for these volumes, as text to follow its name; undefined when it has. */
export function roomProblem(state: ClusterState, host: Host, volumes: readonly SpaceRequest[]): string | undefined {
  return failureProblem(host, volumes) ?? spaceShortage(state, host, volumes);
}

/** Returns advice on how to get more space in a pool of a host. */
export function moreRoomText({ name }: Host): string {
  return `move or delete other volumes of ${name}, or enlarge the pool or raise its \`overcommit\`, and restart n3xd there`;
}

/**
 * MiB that the guests of a host may still write to a pool, including guests on their way there. In an overcommitted
 * pool, each volume counts only with its proportional part of the real size. `isFilled` selects volumes to leave out,
 * because they get their data from the snapshot that the caller is checking.
 */
export function promisedMib(
  state: ClusterState,
  host: Host,
  pool: string,
  isFilled: (volume: VmVolume | StoredVolume) => boolean,
): number {
  const detached = [...state.table('volume').all()].filter(
    ({ place, moving, deleting, replaced }) =>
      (place?.hostId === host.id || moving?.targetId === host.id) && deleting !== true && replaced === undefined,
  );
  const ofVms = [...state.vmsOnHost(host.id), ...state.vmsMovingTo(host.id)].flatMap(vmVolumes);
  let totalMib = 0;
  let writtenMib = 0;
  for (const volume of [...ofVms, ...detached]) {
    if (volume.poolMove?.pool === pool) totalMib += volume.sizeMib;
    // Skips mirrors, because the driver reserves their space, or Ceph holds them.
    if (volume.pool !== pool || volume.mirror !== undefined || isFilled(volume)) continue;
    totalMib += volume.sizeMib;
    if (volume.place?.hostId === host.id) writtenMib += Math.min(volume.sizeMib, (volume.usedBytes ?? 0) / MIB);
  }
  const reserveMib = host.settings.pools?.find(({ name }) => name === pool)?.reserveMib ?? 0;
  const realMib = (host.facts?.pools?.find(({ name }) => name === pool)?.sizeMib ?? 0) - reserveMib;
  const backedFraction = Math.min(1, realMib / Math.max(1, poolCapacity(host, pool) ?? 0));
  return Math.max(0, Math.floor(totalMib * backedFraction - writtenMib));
}
