/** Finds the pools whose guests are about to run out of disk space. */
import { lowSpace } from '@n3x/core/model/volume/pool';
import type { FoundVolumes } from '@n3x/core/ports/volumes';
import type { VolumeStore } from './volume-store.ts';

const MIB = 1_048_576;
/** Minimum time in ms between two measurements. Block pools run a program for each. */
const MEASURE_MS = 4_000;

type Shortages = Pick<FoundVolumes, 'full' | 'low'>;

/** The full pools of one host. */
export class FullPools {
  #lastShortages: Shortages = {};
  #measuredMs = Number.NEGATIVE_INFINITY;

  /**
   * Returns the pools with volumes that are short of space (`low`), or have less than their reserve left (`full`).
   * Never rejects.
   */
  async findShortages({ volumes }: FoundVolumes, store: VolumeStore): Promise<Shortages> {
    const poolsWithVolumes = store.pools.filter(({ name }) => volumes.some(({ pool }) => pool === name));
    if (poolsWithVolumes.length === 0) return {};
    if (performance.now() - this.#measuredMs < MEASURE_MS) return this.#lastShortages;
    this.#measuredMs = performance.now();
    const measured = poolsWithVolumes.map(async ({ name, reserveMib = 0 }) => {
      // A pool that does not answer is skipped here. pool-survey.ts reports it.
      const room = await store.reads.run(name, () => store.driver(name).room()).catch(() => undefined);
      if (room === undefined) return [];
      // The space that the guests may still fill.
      const growthMib = volumes
        .filter(({ pool }) => pool === name)
        .reduce((sum, { sizeMib = 0, usedBytes }) => sum + Math.max(0, sizeMib - usedBytes / MIB), 0);
      const current = { sizeMib: Math.floor(room.sizeBytes / MIB), freeMib: Math.floor(room.freeBytes / MIB) };
      // The last report keeps the warning from flapping, and small changes out of the log.
      const space = lowSpace(
        current,
        reserveMib,
        growthMib,
        this.#lastShortages.low?.find(({ pool }) => pool === name)?.space,
      );
      return { pool: name, space, isFull: current.freeMib < Math.max(1, reserveMib) };
    });
    const found = (await Promise.all(measured)).flat();
    const full = found.flatMap(({ pool, isFull }) => (isFull ? pool : []));
    const low = found.flatMap(({ pool, space }) => (space === undefined ? [] : { pool, space }));
    this.#lastShortages = { ...(full.length > 0 && { full }), ...(low.length > 0 && { low }) };
    return this.#lastShortages;
  }
}
