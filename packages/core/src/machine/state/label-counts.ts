/** Counts the VMs with each label, by host or zone. */
import type { LabelPair } from '../../model/placement/placement.ts';

/** Identifies a place: the id of a host or the name of a zone. */
export type PlaceKey = number | string;

/**
 * Counts by label, then by place. A scheduler pass asks about the same label for one host after the other. This way all
 * answers come from one table that stays in the processor's cache, instead of from one table per host.
 */
export class LabelCounts {
  readonly #byPair = new Map<LabelPair, Map<PlaceKey, number>>();

  /** Number of VMs with a label in a place. */
  count(pair: LabelPair, place: PlaceKey): number {
    return this.#byPair.get(pair)?.get(place) ?? 0;
  }

  /** Adds `by` to a count; `by` may be negative. */
  add(pair: LabelPair, place: PlaceKey, by: number): void {
    let places = this.#byPair.get(pair);
    if (places === undefined) {
      places = new Map();
      this.#byPair.set(pair, places);
    }
    const next = (places.get(place) ?? 0) + by;
    if (next !== 0) places.set(place, next);
    else if (places.delete(place) && places.size === 0) this.#byPair.delete(pair);
  }

  /** The labels of one place with their counts. Scans all labels, so use it for checks only. */
  *of(place: PlaceKey): Generator<readonly [LabelPair, number]> {
    for (const [pair, places] of this.#byPair) {
      const count = places.get(place);
      if (count !== undefined) yield [pair, count];
    }
  }
}
