/**
 * Tracks and changes the applied state in the database. Each record is one value, except the results of requests. Every
 * log entry adds a result and drops the oldest, so results are stored in runs, several to a value. A run stays until
 * its last result is dropped.
 */
import { assert } from '@n3x/core/base/assert';
import { type RecordChange, requestIndexOf } from '@n3x/core/machine/state/record';
import type { LogIndex } from '@n3x/core/raft/types';
import { type Result, RUN_BYTES, seal, sealResults } from './codec.ts';
import { type Changes, recordKey, resultsKey } from './keys.ts';
import { Tally } from './tally.ts';

/** A stored run of results. */
export interface ResultRun {
  /** The index in its key. */
  readonly first: LogIndex;
  readonly crc: number;
  /** The rising indexes of its results that are not dropped. Never empty. */
  readonly kept: LogIndex[];
}

/** Knows which records the database has, or is about to get. */
export class StoredRecords {
  readonly tally = new Tally();
  /** Checksums of the records that are not in a run, by name. */
  readonly #crcs: Map<string, number>;
  readonly #runs: ResultRun[];
  /** The results for the next run. */
  #nextRun: Result[] = [];
  #nextRunBytes = 0;

  constructor(crcs: ReadonlyMap<string, number> = new Map(), runs: readonly ResultRun[] = []) {
    this.#crcs = new Map(crcs);
    this.#runs = [...runs];
    for (const crc of crcs.values()) this.tally.add(crc);
    for (const { crc } of runs) this.tally.add(crc);
  }

  /** The index of the oldest result in a run. Those before it are dropped. Undefined without runs. */
  get firstResult(): LogIndex | undefined {
    return this.#runs[0]?.kept[0];
  }

  /** Writes changes in their order. */
  change(batch: Changes, changes: Iterable<RecordChange>): void {
    for (const [name, value] of changes) {
      const index = requestIndexOf(name);
      if (index !== undefined && this.#changeResult(batch, index, value)) continue;
      if (value === null) this.#delete(batch, name);
      else this.#put(batch, name, value);
    }
    this.#endRun(batch);
  }

  /** Deletes all records. */
  clear(batch: Changes): void {
    for (const name of this.#crcs.keys()) batch.del(recordKey(name));
    for (const { first } of this.#runs.splice(0)) batch.del(resultsKey(first));
    this.#crcs.clear();
    this.tally.reset();
  }

  /**
   * Adds a result to the next run, or drops the oldest result if `value` is null. Returns false if the result to drop
   * is a separate record, as in the oldest layout.
   */
  #changeResult(batch: Changes, index: LogIndex, value: Uint8Array | null): boolean {
    const newest = this.#nextRun.at(-1)?.index ?? this.#runs.at(-1)?.kept.at(-1) ?? 0;
    if (value !== null) {
      assert(index > newest, 'results are added in the order of their indexes');
      this.#nextRun.push({ index, value });
      this.#nextRunBytes += value.length;
      if (this.#nextRunBytes >= RUN_BYTES) this.#endRun(batch);
      return true;
    }
    // If the result to drop is still waiting for its run, write that run first.
    if (index === this.#nextRun[0]?.index) this.#endRun(batch);
    const [run] = this.#runs;
    if (run === undefined || index < (run.kept[0] ?? 0)) return false;
    assert(run.kept.shift() === index, 'results are dropped in the order of their indexes');
    if (run.kept.length > 0) return true;
    this.#runs.shift();
    batch.del(resultsKey(run.first));
    this.tally.remove(run.crc);
    return true;
  }

  #endRun(batch: Changes): void {
    const results = this.#nextRun;
    const first = results[0]?.index;
    if (first === undefined) return;
    this.#nextRun = [];
    this.#nextRunBytes = 0;
    const key = resultsKey(first);
    const { bytes, crc } = sealResults(key, results);
    batch.put(key, bytes);
    this.#runs.push({ first, crc, kept: results.map(({ index }) => index) });
    this.tally.add(crc);
  }

  #put(batch: Changes, name: string, value: Uint8Array): void {
    const old = this.#crcs.get(name);
    if (old !== undefined) this.tally.remove(old);
    const key = recordKey(name);
    const { bytes, crc } = seal(key, value);
    batch.put(key, bytes);
    this.#crcs.set(name, crc);
    this.tally.add(crc);
  }

  #delete(batch: Changes, name: string): void {
    const old = this.#crcs.get(name);
    if (old === undefined) return;
    batch.del(recordKey(name));
    this.#crcs.delete(name);
    this.tally.remove(old);
  }
}
