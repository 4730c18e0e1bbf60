/**
 * Delays writes of the applied state. The log already has everything needed to repeat the changes, so they can wait,
 * and a record that changes often is encoded and written only once for many changes. Changes that are lost in a crash
 * are applied again from the log.
 */
import type { RecordChange } from '../machine/state/record.ts';
import type { ObjectRecordChange, RecordObject } from '../machine/state/record-codec.ts';

/** Longest time in ms that a change waits. */
export const APPLIED_WAIT_MS = 1_000;
/** Most records that wait. More would delay the round that writes them. */
export const APPLIED_RECORDS = 4_096;

/** The waiting changes. */
export class AppliedWrites {
  readonly #encode: (key: string, object: RecordObject) => Uint8Array;
  readonly #changed = new Map<string, RecordObject | null>();
  #sinceMs: number | null = null;

  /** `encode` returns the bytes of a record. */
  constructor(encode: (key: string, object: RecordObject) => Uint8Array) {
    this.#encode = encode;
  }

  /** Adds the changes of the next applied entry. */
  add(changes: readonly ObjectRecordChange[], nowMs: number): void {
    for (const [key, object] of changes) this.#changed.set(key, object);
    this.#sinceMs ??= nowMs;
  }

  /** Whether it is time to write the changes. */
  due(nowMs: number): boolean {
    return (
      this.#changed.size >= APPLIED_RECORDS || (this.#sinceMs !== null && nowMs - this.#sinceMs >= APPLIED_WAIT_MS)
    );
  }

  /** Whether anything was applied since the last {@link take}. */
  get any(): boolean {
    return this.#sinceMs !== null;
  }

  /** Returns the encoded changes and forgets them. */
  take(): RecordChange[] {
    const changes: RecordChange[] = [];
    for (const [key, object] of this.#changed) changes.push([key, object === null ? null : this.#encode(key, object)]);
    this.clear();
    return changes;
  }

  /** Forgets the changes, because the state was replaced. */
  clear(): void {
    this.#changed.clear();
    this.#sinceMs = null;
  }
}
