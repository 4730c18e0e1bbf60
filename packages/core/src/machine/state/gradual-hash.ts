/** Computes the hash of a state in small slices, while the state goes on changing. */
import { type RecordObject, recordKey } from './record-codec.ts';
import { HashSum, hashWithoutWording } from './record-hash.ts';
import type { ClusterState } from './state.ts';

/** Number of slices. */
export const SLICES = 200;

/** Caches the hash of each object. Objects never change, and most of them are part of many state hashes. */
const OBJECT_HASHES = new WeakMap<RecordObject, number>();

/** Computes, slice by slice, the hash that `state.hash()` would have returned when this object was created. */
export class GradualHash {
  readonly #objects: readonly RecordObject[];
  readonly #sum = new HashSum();
  #slicesDone = 0;

  constructor(state: ClusterState) {
    this.#objects = [...state.objects()];
  }

  /** Hashes the given number of further slices. Returns the hash once all are done. */
  advance(slices: number): string | undefined {
    const objects = this.#objects;
    for (const end = Math.min(SLICES, this.#slicesDone + slices); this.#slicesDone < end; this.#slicesDone++) {
      // A slice takes every {@link SLICES}th object. It thus has its share of every kind, so all take about the same
      // time.
      for (let at = this.#slicesDone; at < objects.length; at += SLICES) {
        const object = objects[at];
        if (object !== undefined) this.#sum.add(OBJECT_HASHES.get(object) ?? hashAndCache(object));
      }
    }
    return this.#slicesDone < SLICES ? undefined : this.#sum.digest();
  }
}

function hashAndCache(object: RecordObject): number {
  const hash = hashWithoutWording(recordKey(object), object);
  OBJECT_HASHES.set(object, hash);
  return hash;
}
