/**
 * Keeps the latest changes of the applied state, in bounded memory. Watches resume from them, and lists of a past state
 * undo them.
 */

import type { ObjectChange } from '@n3x/core/model/object';
import type { Timeline } from '../api/calls/backend.ts';

/** Changes in index order, oldest first. */
export class ChangeHistory implements Timeline {
  readonly #limit: number;
  #changes: ObjectChange[] = [];
  /** All changes after this index are available. */
  #completeAfter: number;
  /** The time from which the history is complete. */
  #oldestAtMs: number;
  /** The time of each change. Times never decrease, even if the clock goes back. */
  #times: number[] = [];

  /** Keeps at most `limit` changes. Knows nothing about changes up to `index`. */
  constructor(limit: number, index: number, nowMs = Date.now()) {
    this.#oldestAtMs = nowMs;
    this.#limit = limit;
    this.#completeAfter = index;
  }

  /** Adds changes. Beyond the limit, drops the older half, which is cheap. */
  add(changes: readonly ObjectChange[], nowMs = Date.now()): void {
    const atMs = Math.max(nowMs, this.#times.at(-1) ?? this.#oldestAtMs);
    for (const change of changes) {
      this.#changes.push(change);
      this.#times.push(atMs);
    }
    if (this.#changes.length <= this.#limit) return;
    const keep = this.#changes.slice(-Math.floor(this.#limit / 2));
    this.#completeAfter = this.#changes[this.#changes.length - keep.length - 1]?.index ?? this.#completeAfter;
    // If only some changes of an index remain, all of them count as dropped.
    this.#changes = keep.filter((change) => change.index > this.#completeAfter);
    this.#oldestAtMs = this.#times.splice(0, this.#times.length - this.#changes.length).at(-1) ?? atMs;
  }

  get oldest(): Timeline['oldest'] {
    return { index: this.#completeAfter, atMs: this.#oldestAtMs };
  }

  /** The index that the state had at a time. Null if that is before the history begins. */
  indexAt(atMs: number): number | null {
    if (atMs < this.#oldestAtMs) return null;
    return this.#changes[this.#times.findLastIndex((time) => time <= atMs)]?.index ?? this.#completeAfter;
  }

  /** The state was replaced as of `index`, so earlier changes are unknown. */
  reset(index: number, nowMs = Date.now()): void {
    this.#oldestAtMs = nowMs;
    this.#times = [];
    this.#changes = [];
    this.#completeAfter = index;
  }

  /** Changes after `from`, or null when some of them were dropped. */
  since(from: number): readonly ObjectChange[] | null {
    if (from < this.#completeAfter) return null;
    let low = 0;
    let high = this.#changes.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#changes[middle]?.index ?? 0) > from) high = middle;
      else low = middle + 1;
    }
    return this.#changes.slice(low);
  }
}
