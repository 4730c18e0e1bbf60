/** Measures a host's pools. */
import { mkdir } from 'node:fs/promises';
import type { PoolFacts } from '@n3x/core/model/pool';
import { DEFAULT_POOL } from '@n3x/core/model/volume';
import type { JournalPort } from '@n3x/core/ports/journal';
import { exec } from '../../../base/exec.ts';
import type { Pool } from '../pools/pool.ts';
import { poolDriver } from './pool-types.ts';

const MIB = 1_048_576;

/** The size of each pool, and what it can do. A missing pool has size 0 and is logged. */
export async function measurePools(pools: readonly Pool[], journal: JournalPort): Promise<PoolFacts[]> {
  const facts: PoolFacts[] = [];
  for (const pool of pools) {
    const { name, path } = pool;
    const driver = poolDriver(pool, exec);
    let sizeMib = 0;
    try {
      // Create only the default pool. A configured directory may be a disk that is not mounted.
      if (name === DEFAULT_POOL) await mkdir(path, { recursive: true });
      sizeMib = Math.floor((await driver.room()).sizeBytes / MIB);
    } catch (error) {
      journal.log('error', 'volume.poolMissing', { pool: name, path, error: String(error) });
    }
    facts.push({ name, sizeMib, can: await driver.abilities() });
  }
  return facts;
}
