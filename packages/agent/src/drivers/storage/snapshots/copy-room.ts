/** The room that the full copy of a running VM leaves in its pool. */
import { DriverFailure } from '../../../base/failure.ts';
import type { VolumeStore } from '../volumes/volume-store.ts';

const MIB = 1_048_576;

/**
 * Rejects with `DiskFull` unless a pool can spare `bytes`. It keeps its reserve, and what its volumes have not written
 * yet. An overcommitted pool has not promised that.
 */
export async function checkCopyRoom(store: VolumeStore, pool: string, bytes: number): Promise<void> {
  const { reserveMib = 0, overcommit = 1 } = store.pools.find(({ name }) => name === pool) ?? {};
  const volumes = overcommit > 1 ? [] : (await store.list(() => undefined)).volumes.filter((one) => one.pool === pool);
  const promisedMib = Math.ceil(
    volumes.reduce((sum, { sizeMib = 0, usedBytes }) => sum + Math.max(0, sizeMib - usedBytes / MIB), 0),
  );
  const freeMib = Math.floor((await store.freeBytes({ pool })) / MIB);
  const neededMib = Math.ceil(bytes / MIB);
  if (freeMib - neededMib >= reserveMib + promisedMib) return;
  const wayOut = freeMib - neededMib < reserveMib ? '' : ", or raise the pool's `overcommit`";
  const message = `the pool ${pool} has ${freeMib} MiB free, keeps ${reserveMib} MiB in reserve and ${promisedMib} MiB for its volumes, and the copy needs ${neededMib} MiB: delete snapshots or volumes${wayOut}`;
  throw new DriverFailure('DiskFull', message, true);
}
