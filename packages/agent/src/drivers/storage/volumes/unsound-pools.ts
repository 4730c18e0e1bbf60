/** Finds the pools that still work but need an admin's attention, such as a degraded RAID. */
import { describeError } from '@n3x/core/base/errors';
import { POOL_TEXT_MAX, type PoolHealth } from '@n3x/core/model/volume/pool';
import type { JournalPort } from '@n3x/core/ports/journal';
import type { FoundVolumes } from '@n3x/core/ports/volumes';
import type { PoolDriver } from '../pools/pool-driver.ts';
import type { VolumeStore } from './volume-store.ts';

/** Time in ms from the end of one health check of a pool to the next. */
const ASK_MS = 30_000;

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
  readonly #asked = new Map<string, HealthCheck>();

  constructor(journal: JournalPort) {
    this.#journal = journal;
  }

  /**
   * Returns the pools whose last health check found a problem. Starts a new check of each pool that is due and has not
   * failed.
   */
  among(
    { failed = [] }: FoundVolumes,
    store: Pick<VolumeStore, 'pools' | 'driver'>,
  ): NonNullable<FoundVolumes['unsound']> {
    return store.pools.flatMap(({ name: pool }) => {
      const asked = this.#asked.get(pool) ?? { health: {}, nextMs: 0, hasFailed: false };
      this.#asked.set(pool, asked);
      if (failed.some((one) => one.pool === pool)) return [];
      if (performance.now() >= asked.nextMs) void this.#checkHealth(pool, store.driver(pool), asked);
      return Object.keys(asked.health).length === 0 ? [] : [{ pool, health: asked.health }];
    });
  }

  async #checkHealth(pool: string, driver: PoolDriver, asked: HealthCheck): Promise<void> {
    asked.nextMs = Number.POSITIVE_INFINITY;
    try {
      const { degraded, keptSpace, refusal } = await driver.health();
      asked.health = {
        ...(degraded && { degraded: degraded.slice(0, POOL_TEXT_MAX) }),
        ...(keptSpace && { keptSpace: keptSpace.slice(0, POOL_TEXT_MAX) }),
        ...(refusal && { refusal: refusal.slice(0, POOL_TEXT_MAX) }),
      };
      asked.hasFailed = false;
    } catch (error) {
      if (!asked.hasFailed) this.#journal.log('warn', 'volume.healthUnknown', { pool, error: describeError(error) });
      asked.hasFailed = true;
    }
    asked.nextMs = performance.now() + ASK_MS;
  }
}
