/** Watches paths in the pools of a host. A pool that hangs holds up only its own watches. */
import { join } from 'node:path';
import { KernelEvents, type Watch } from '../../../base/kernel-events.ts';
import type { Pool } from './pool.ts';

export class PoolEvents {
  /** The directories of the pools, each with a final slash, the innermost first. */
  readonly #roots: readonly string[];
  /** By such a directory. Paths outside of all pools share one. */
  readonly #events = new Map<string | undefined, KernelEvents>();
  #isClosed = false;

  constructor(pools: readonly Pool[]) {
    this.#roots = pools.map(({ path }) => join(path, '/')).sort((a, b) => b.length - a.length);
  }

  /** Like `KernelEvents.changed`. */
  changed(paths: readonly string[], onEvent: () => void): Watch {
    if (this.#isClosed) return { begun: Promise.resolve(), end: () => undefined };
    const end = (): void => {
      for (const watch of watches) watch.end();
    };
    const byPool = Map.groupBy(paths, (path) => this.#roots.find((root) => `${path}/`.startsWith(root)));
    const watches = [...byPool].map(([root, inPool]) =>
      this.#events
        .getOrInsertComputed(root, () => new KernelEvents())
        .changed(inPool, () => {
          end();
          onEvent();
        }),
    );
    return { begun: Promise.all(watches.map(({ begun }) => begun)).then(() => undefined), end };
  }

  /** Ends all watches without an event. */
  close(): void {
    this.#isClosed = true;
    for (const events of this.#events.values()) events.close();
  }
}
