/**
 * Delays writes of the applied state. The log already has everything needed to repeat the changes, so they can wait,
 * and a record that changes often is encoded and written only once for many changes. Changes that are lost in a crash
 * are applied again from the log.
 */
import { isRequestKey, type RecordChange } from '../machine/state/record.ts';
import type { ObjectRecordChange, RecordObject } from '../machine/state/record-codec.ts';

/** Longest time in ms that a change waits. Under load, more of them replace each other meanwhile. */
export const APPLIED_WAIT_MS = { usual: 1_000, underLoad: 5_000 };
/**
 * Maximum number of records that wait. More would delay the pass of the loop that writes them. The stored results of
 * client requests have a higher limit: they are small, and half of their changes are deletions.
 */
export const APPLIED_RECORDS = { objects: 4_096, results: 12_000 };

/** The waiting changes. */
export class AppliedWrites {
  readonly #encode: (key: string, object: RecordObject) => Uint8Array;
  readonly #changed = new Map<string, RecordObject | null>();
  /** The results of requests never replace each other, and must stay in their order. */
  #results: ObjectRecordChange[] = [];
  #sinceMs: number | null = null;

  /** `encode` returns the bytes of a record. */
  constructor(encode: (key: string, object: RecordObject) => Uint8Array) {
    this.#encode = encode;
  }

  /** Adds the changes of the next applied entry. */
  add(changes: readonly ObjectRecordChange[], nowMs: number): void {
    for (const change of changes) {
      if (isRequestKey(change[0])) this.#results.push(change);
      else this.#changed.set(change[0], change[1]);
    }
    this.#sinceMs ??= nowMs;
  }

  /** Whether it is time to write the changes. */
  due(nowMs: number, isUnderLoad = false): boolean {
    if (this.#sinceMs === null) return false;
    if (this.#changed.size >= APPLIED_RECORDS.objects || this.#results.length >= APPLIED_RECORDS.results) return true;
    return nowMs - this.#sinceMs >= (isUnderLoad ? APPLIED_WAIT_MS.underLoad : APPLIED_WAIT_MS.usual);
  }

  /** Whether anything was applied since the last {@link take}. */
  get any(): boolean {
    return this.#sinceMs !== null;
  }

  /** Returns the encoded changes and forgets them. */
  take(): RecordChange[] {
    const changes: RecordChange[] = [];
    const add = (object: RecordObject | null, key: string): void => {
      changes.push([key, object === null ? null : this.#encode(key, object)]);
    };
    this.#changed.forEach(add);
    for (const [key, object] of this.#results) add(object, key);
    this.clear();
    return changes;
  }

  /** Forgets the changes, because the state was replaced. */
  clear(): void {
    this.#changed.clear();
    this.#results = [];
    this.#sinceMs = null;
  }
}
