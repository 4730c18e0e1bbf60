/** Measures the real space in this host's pools, on request. */
import type { PoolUsage } from '@n3x/core/api/usage-routes';
import type { JournalPort } from '@n3x/core/ports/journal';
import type { Exec } from '../../base/exec.ts';
import type { Pool } from '../../drivers/storage/pools/pool.ts';
import { poolDriver } from '../../drivers/storage/volumes/pool-types.ts';
import { Measurement } from './measurement.ts';

/**
 * Asks the driver of each pool for its space. The pool's directory would not do: on LVM, ZFS or Ceph it is on a
 * different disk from the images.
 */
export class PoolMeter {
  readonly #exec: Exec;
  readonly #measurement: Measurement<PoolUsage>;

  constructor(exec: Exec, journal: Pick<JournalPort, 'log'>) {
    this.#exec = exec;
    this.#measurement = new Measurement(journal);
  }

  /** Returns the size and free space of each pool, and omits a pool that fails or hangs. */
  async measure(pools: readonly Pool[]): Promise<PoolUsage[]> {
    const usages = pools.map((pool) =>
      this.#measurement.of(`pool ${pool.name}`, async () => {
        const { sizeBytes, freeBytes } = await poolDriver(pool, this.#exec).room();
        return { name: pool.name, sizeBytes, freeBytes };
      }),
    );
    return (await Promise.all(usages)).filter((room) => room !== undefined);
  }
}
