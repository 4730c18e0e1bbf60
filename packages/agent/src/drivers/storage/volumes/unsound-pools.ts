/** Finds the pools that still work but need an admin's attention, such as a degraded RAID. */
import { describeError } from '@n3x/core/base/errors';
import { POOL_TEXT_MAX, type PoolHealth } from '@n3x/core/model/volume/pool';
import type { JournalPort } from '@n3x/core/ports/journal';
import type { FoundVolumes } from '@n3x/core/ports/volumes';
import type { PoolDriver } from '../pools/pool-driver.ts';
import type { VolumeStore } from './volume-store.ts';

/** Time in ms from the end of one health check of a pool to the next. */
const CHECK_INTERVAL_MS = 30_000;

interface HealthCheck {
  health: PoolHealth;
  /** When the next check is due. Infinity while one is running. */
  nextMs: number;
  hasFailed: boolean;
}

/**
 * Checks the health of a host's pools in the background. No poll waits for a check, because a pool with a dying disk
 * may answer slowly and still work.
 */
export class UnsoundPools {
  readonly #journal: JournalPort;
  readonly #checks = new Map<string, HealthCheck>();

  constructor(journal: JournalPort) {
    this.#journal = journal;
  }

  /**
   * Returns the pools whose last health check found a problem. Starts a new check of each pool that is due and has not
   * failed.
   */
  findProblems(
    { failed = [] }: FoundVolumes,
    store: Pick<VolumeStore, 'pools' | 'driver'>,
  ): NonNullable<FoundVolumes['unsound']> {
    return store.pools.flatMap(({ name: pool }) => {
      const check = this.#checks.get(pool) ?? { health: {}, nextMs: 0, hasFailed: false };
      this.#checks.set(pool, check);
      if (failed.some((one) => one.pool === pool)) return [];
      if (performance.now() >= check.nextMs) void this.#checkHealth(pool, store.driver(pool), check);
      return Object.keys(check.health).length === 0 ? [] : [{ pool, health: check.health }];
    });
  }

  async #checkHealth(pool: string, driver: PoolDriver, check: HealthCheck): Promise<void> {
    check.nextMs = Number.POSITIVE_INFINITY;
    try {
      const { degraded, keptSpace, refusal } = await driver.health();
      check.health = {
        ...(degraded && { degraded: degraded.slice(0, POOL_TEXT_MAX) }),
        ...(keptSpace && { keptSpace: keptSpace.slice(0, POOL_TEXT_MAX) }),
        ...(refusal && { refusal: refusal.slice(0, POOL_TEXT_MAX) }),
      };
      check.hasFailed = false;
    } catch (error) {
      if (!check.hasFailed) this.#journal.log('warn', 'volume.healthUnknown', { pool, error: describeError(error) });
      check.hasFailed = true;
    }
    check.nextMs = performance.now() + CHECK_INTERVAL_MS;
  }
}
