/**
 * Tracks and changes the log in the database. Each value holds a run of consecutive entries, under the key of the
 * first. Runs are never rewritten. So a run may still begin with compacted entries, and where two runs overlap, the
 * later run's entries count.
 */
import { assert } from '@n3x/core/base/assert';
import type { Entry, LogIndex } from '@n3x/core/raft/types';
import { RUN_BYTES, sealEntries } from './codec.ts';
import { type Changes, logKey } from './keys.ts';
import { Tally } from './tally.ts';

/** A stored run of entries. */
export interface LogRun {
  readonly first: LogIndex;
  readonly crc: number;
}

/** Knows which runs the database has, or is about to get. */
export class StoredLog {
  readonly tally = new Tally();
  readonly #runs: LogRun[];
  #lastIndex: LogIndex;

  constructor(runs: readonly LogRun[] = [], lastIndex: LogIndex = 0) {
    this.#runs = [...runs];
    this.#lastIndex = lastIndex;
    for (const { crc } of runs) this.tally.add(crc);
  }

  /** Index of the last entry, even if it is compacted. */
  get lastIndex(): LogIndex {
    return this.#lastIndex;
  }

  /** Writes entries, which replace all from their first index on. */
  append(batch: Changes, entries: readonly Entry[]): void {
    const first = entries[0]?.index;
    if (first === undefined) return;
    assert(first <= this.#lastIndex + 1, `entry ${first} after ${this.#lastIndex}`);
    if (first <= this.#lastIndex) this.#drop(batch, this.#runs.splice(this.#countRunsBefore(first)));
    this.#lastIndex = first - 1;
    let run: Entry[] = [];
    let bytes = 0;
    for (const entry of entries) {
      if (entry.index !== this.#lastIndex + 1) assert(false, `entry ${entry.index} after ${this.#lastIndex}`);
      this.#lastIndex = entry.index;
      run.push(entry);
      bytes += entry.type === 'normal' ? entry.data.length : 0;
      if (bytes < RUN_BYTES && entry !== entries.at(-1)) continue;
      this.#put(batch, entry.index - run.length + 1, run);
      run = [];
      bytes = 0;
    }
  }

  /** Deletes the runs that have no entry after `index`. */
  compact(batch: Changes, index: LogIndex): void {
    // Keep the run that holds the entry `index + 1`, and all later ones.
    const count = index < this.#lastIndex ? this.#countRunsBefore(index + 2) - 1 : this.#runs.length;
    this.#drop(batch, this.#runs.splice(0, count));
  }

  /** Deletes all runs. The next entry follows `index`. */
  reset(batch: Changes, index: LogIndex): void {
    this.#drop(batch, this.#runs.splice(0));
    this.#lastIndex = index;
  }

  /** The number of runs that begin before `index`. */
  #countRunsBefore(index: LogIndex): number {
    return this.#runs.findLastIndex(({ first }) => first < index) + 1;
  }

  #put(batch: Changes, first: LogIndex, entries: readonly Entry[]): void {
    const key = logKey(first);
    const { bytes, crc } = sealEntries(key, entries);
    batch.put(key, bytes);
    this.#runs.push({ first, crc });
    this.tally.add(crc);
  }

  #drop(batch: Changes, runs: readonly LogRun[]): void {
    for (const { first, crc } of runs) {
      batch.del(logKey(first));
      this.tally.remove(crc);
    }
  }
}
