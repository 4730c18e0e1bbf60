/** Finds the pools whose guests are about to run out of room. */
import type { FoundVolumes } from '@n3x/core/ports/volumes';
import type { VolumeStore } from './volume-store.ts';

const MIB = 1_048_576;
/** Fewest ms between two measurements. Block pools run a program for each. */
const MEASURE_MS = 4_000;

/** The full pools of one host. */
export class FullPools {
  #names: string[] = [];
  #measuredMs = Number.NEGATIVE_INFINITY;

  /** The names of the pools with volumes that have less than their reserve left. Never rejects. */
  async among({ volumes }: FoundVolumes, store: VolumeStore): Promise<string[]> {
    const used = store.pools.filter(({ name }) => volumes.some(({ pool }) => pool === name));
    if (used.length === 0) return [];
    if (performance.now() - this.#measuredMs < MEASURE_MS) return this.#names;
    this.#measuredMs = performance.now();
    const found = used.map(async ({ name, reserveMib = 0 }) => {
      // The survey reports a pool that does not answer.
      const room = await store.reads.run(name, () => store.driver(name).room()).catch(() => undefined);
      return room !== undefined && room.freeBytes < Math.max(1, reserveMib) * MIB ? [name] : [];
    });
    this.#names = (await Promise.all(found)).flat();
    return this.#names;
  }
}
