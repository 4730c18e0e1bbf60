/** Measures a host's pools. */

import { describeError } from '@n3x/core/base/errors';
import type { PoolFacts } from '@n3x/core/model/volume/pool';
import { DEFAULT_POOL } from '@n3x/core/model/volume/volume';
import type { JournalPort } from '@n3x/core/ports/journal';
import { mkdir } from '../../../base/disk.ts';
import { exec } from '../../../base/exec.ts';
import type { Pool } from '../pools/pool.ts';
import { PoolReads } from '../pools/pool-reads.ts';
import { poolDriver } from './pool-types.ts';

const MIB = 1_048_576;

/** The size of each pool, and what it can do. A pool that is missing or hangs has size 0 and is logged. */
export function measurePools(
  pools: readonly Pool[],
  journal: JournalPort,
  reads = new PoolReads(),
): Promise<PoolFacts[]> {
  const measure = async (pool: Pool): Promise<PoolFacts> => {
    const { name, path } = pool;
    const driver = poolDriver(pool, exec);
    let sizeMib = 0;
    try {
      // Create only the default pool. A configured directory may be a disk that is not mounted.
      if (name === DEFAULT_POOL) {
        // First check that the storage of a block pool is there, because the pool's directory may be a mount of it.
        if (driver.verify !== undefined) await reads.run(name, () => driver.room());
        await reads.run(name, () => mkdir(path, { recursive: true }));
      }
      sizeMib = Math.floor((await reads.run(name, () => driver.room())).sizeBytes / MIB);
    } catch (error) {
      journal.log('error', 'volume.poolMissing', { pool: name, path, error: String(error) });
    }
    try {
      return { name, sizeMib, can: await reads.run(name, () => driver.abilities()) };
    } catch (error) {
      const backend = pool.keys?.type ?? 'directory';
      const note = describeError(error).slice(0, 256);
      return { name, sizeMib, can: { backend, snapshots: 'none', changes: false, note } };
    }
  };
  return Promise.all(pools.map(measure));
}
