/** Remembers what was read in a pool, until the kernel says that it has changed. */
import { assert } from '@n3x/core/base/assert';
import { same } from '@n3x/core/machine/state/difference';
import type { KernelEvents } from '../../../base/kernel-events.ts';
import { KeyedQueue } from '../../../base/keyed-queue.ts';
import { type Look, Sleepers } from '../../../base/sleepers.ts';

/** Time in ms between two looks at an object that keeps changing, such as the volume of a busy guest. */
const AWAKE_MS = 4_000;

/** The result of a look, and the paths on which it depends. */
export interface PoolLook<Found> extends Look<Found> {
  readonly paths: readonly string[];
}

/** The result of a look that the next pass must repeat. */
export function unsettled<Found>(found: Found): PoolLook<Found> {
  return { found, restMs: 0, paths: [] };
}

/**
 * The objects of one kind, for a driver that passes over them regularly. An object is read in each pass until its paths
 * are known and watched, and then only after a change.
 */
export class PoolWatch<Found> {
  readonly #sleepers: Sleepers<Found>;
  readonly #queue = new KeyedQueue();
  readonly #paths = new Map<string, readonly string[]>();
  #looks: ReadonlyMap<string, () => Promise<PoolLook<Found>>> = new Map();

  constructor(events: Pick<KernelEvents, 'changed'>) {
    this.#sleepers = new Sleepers({
      events,
      pathsOf: (key) => this.#paths.get(key) ?? [],
      look: (key) => this.#look(key),
      onDue: () => undefined,
      awakeMs: AWAKE_MS,
    });
  }

  /** Whether a pass would read something. */
  get isDue(): boolean {
    return this.#sleepers.nextMs === 0;
  }

  /** The next pass reads the objects whose key fits, or else all. */
  wake(fits: (key: string) => boolean = () => true): void {
    for (const key of this.#looks.keys()) if (fits(key)) this.#sleepers.wake(key);
  }

  /** Takes a look for each key, and runs those that are needed. Returns what is known of each. */
  pass(looks: ReadonlyMap<string, () => Promise<PoolLook<Found>>>): Promise<Found[]> {
    return this.#queue.run('', () => {
      this.#looks = looks;
      for (const key of this.#paths.keys()) if (!looks.has(key)) this.#paths.delete(key);
      return this.#sleepers.pass([...looks.keys()]);
    });
  }

  async #look(key: string): Promise<Look<Found>> {
    const look = this.#looks.get(key);
    assert(look !== undefined, 'passes do not overlap');
    const { found, restMs, paths } = await look();
    const wasWatched = same(this.#paths.get(key), paths);
    this.#paths.set(key, paths);
    return { found, restMs: wasWatched ? restMs : 0 };
  }
}
