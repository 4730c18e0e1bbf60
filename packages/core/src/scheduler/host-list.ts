/** The hosts that one pass (one run of the scheduler) chooses from. */
import type { Host } from '../model/host/host.ts';

/** Hosts sorted by id. A pass refers to them by position, so that it can keep its data in flat arrays. */
export class HostList {
  readonly all: readonly Host[];
  /** Their ids, in one contiguous array. */
  readonly #ids: Float64Array;

  /** `hosts` must be sorted by id. */
  constructor(hosts: Iterable<Host>) {
    this.all = [...hosts];
    this.#ids = Float64Array.from(this.all, ({ id }) => id);
  }

  /** The position of the host with this id; undefined when it is not in the list. */
  positionOf(id: number): number | undefined {
    let low = 0;
    let high = this.#ids.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#ids[middle] ?? 0) < id) low = middle + 1;
      else high = middle;
    }
    return this.#ids[low] === id ? low : undefined;
  }
}
