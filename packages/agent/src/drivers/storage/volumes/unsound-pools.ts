/** Finds the pools that work, and still need a person. */
import { describeError } from '@n3x/core/base/errors';
import { POOL_TEXT_MAX, type PoolHealth } from '@n3x/core/model/volume/pool';
import type { JournalPort } from '@n3x/core/ports/journal';
import type { FoundVolumes } from '@n3x/core/ports/volumes';
import type { PoolDriver } from '../pools/pool-driver.ts';
import type { VolumeStore } from './volume-store.ts';

/** Time in ms from one answer of a pool to the next question. */
const ASK_MS = 30_000;

interface Asked {
  health: PoolHealth;
  /** Infinity while a question is open. */
  nextMs: number;
  hasFailed: boolean;
}

/** The health of one host's pools. No poll waits for it, because a pool with a dying disk may answer slowly and still work. */
export class UnsoundPools {
  readonly #journal: JournalPort;
  readonly #asked = new Map<string, Asked>();

  constructor(journal: JournalPort) {
    this.#journal = journal;
  }

  /** The pools whose last answer was not sound. It asks those again that are due and have not failed. */
  among(
    { failed = [] }: FoundVolumes,
    store: Pick<VolumeStore, 'pools' | 'driver'>,
  ): NonNullable<FoundVolumes['unsound']> {
    return store.pools.flatMap(({ name: pool }) => {
      const asked = this.#asked.get(pool) ?? { health: {}, nextMs: 0, hasFailed: false };
      this.#asked.set(pool, asked);
      if (failed.some((one) => one.pool === pool)) return [];
      if (performance.now() >= asked.nextMs) void this.#ask(pool, store.driver(pool), asked);
      return Object.keys(asked.health).length === 0 ? [] : [{ pool, health: asked.health }];
    });
  }

  async #ask(pool: string, driver: PoolDriver, asked: Asked): Promise<void> {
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
