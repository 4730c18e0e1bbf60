/** Whether the pools of a host have room for more volumes. */
import type { Host } from '../../model/host.ts';
import { poolCapacity, poolNames } from '../../model/pool.ts';
import { formatSizeMib } from '../../model/quantity.ts';
import type { ClusterState } from '../state/state.ts';

/** MiB of a pool that no volume or replica has reserved; undefined when the host has no such pool. */
export function freeMib({ indexes }: ClusterState, host: Host, pool: string): number | undefined {
  const capacity = poolCapacity(host, pool);
  return capacity === undefined ? undefined : capacity - indexes.stored(host.id, pool) - indexes.of(host.id).disk(pool);
}

/** Why a host has no room for these volumes, as text to follow its name; undefined when it has. */
export function roomProblem(
  state: ClusterState,
  host: Host,
  volumes: readonly { readonly pool: string; readonly sizeMib: number }[],
): string | undefined {
  for (const { pool } of volumes) {
    const free = freeMib(state, host, pool);
    if (free === undefined) return `has no pool ${pool}, but ${poolNames(host).join(', ')}`;
    const needed = volumes.reduce((sum, one) => sum + (one.pool === pool ? one.sizeMib : 0), 0);
    if (needed <= free) continue;
    const capacity = formatSizeMib(poolCapacity(host, pool) ?? 0);
    return `has ${formatSizeMib(Math.max(0, free))} free of ${capacity} in its pool ${pool}, and ${formatSizeMib(needed)} are needed`;
  }
  return undefined;
}
