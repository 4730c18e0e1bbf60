/**
 * The part of the log that is not durable yet: a snapshot to install, entries to append, and how much of it was handed
 * out for writing. Entries stay here until the storage confirms exactly them, and not an earlier version.
 */
import { InvariantError } from '../base/assert.ts';
import { fittingCount } from './entry-size.ts';
import { type Entry, type LogIndex, NO_ENTRIES, type SnapshotMeta, type Term } from './types.ts';

/** Minimum length at which the consumed front of the array is removed, once it is half of the array. Amortised O(1). */
const TRIM_AT = 1024;

/** The part of the log that is not durable yet, as plain data. */
export interface UnstableImage {
  readonly offset: LogIndex;
  readonly offsetInProgress: LogIndex;
  readonly entries: readonly Entry[];
  readonly snapshot: SnapshotMeta | null;
  readonly snapshotInProgress: boolean;
}

/** Owned by the log. */
export class Unstable {
  /** A snapshot to install. It replaces everything before it. */
  snapshot: SnapshotMeta | undefined;
  #snapshotInProgress = false;
  #entries: Entry[] = [];
  /** Position in `#entries` of the entry with index `#offset`. */
  #head = 0;
  #offset: LogIndex;
  #offsetInProgress: LogIndex;

  /** `offset` is the index of the first entry that is not durable. */
  constructor(offset: LogIndex) {
    this.#offset = offset;
    this.#offsetInProgress = offset;
  }

  /** Index of the first entry held here, or of the next one if there is none. */
  get offset(): LogIndex {
    return this.#offset;
  }

  /** Number of entries held here. */
  get length(): number {
    return this.#entries.length - this.#head;
  }

  /** Index of the first entry, if there is a snapshot that determines it. */
  firstIndex(): LogIndex | undefined {
    return this.snapshot === undefined ? undefined : this.snapshot.index + 1;
  }

  /** Index of the last entry or of the snapshot; undefined if there is neither. */
  lastIndex(): LogIndex | undefined {
    if (this.length > 0) return this.#offset + this.length - 1;
    return this.snapshot?.index;
  }

  /** Term at `index`; undefined if it is not known here. */
  term(index: LogIndex): Term | undefined {
    if (index < this.#offset) return this.snapshot?.index === index ? this.snapshot.term : undefined;
    return this.#entries[this.#head + index - this.#offset]?.term;
  }

  /** Entries that have not been handed out for writing. */
  nextEntries(): readonly Entry[] {
    return this.hasNextEntries() ? this.#entries.slice(this.#head + this.#offsetInProgress - this.#offset) : NO_ENTRIES;
  }

  /** Whether there are entries that have not been handed out. */
  hasNextEntries(): boolean {
    return this.#offset + this.length > this.#offsetInProgress;
  }

  /** The snapshot, if it has not been handed out. */
  nextSnapshot(): SnapshotMeta | undefined {
    return this.#snapshotInProgress ? undefined : this.snapshot;
  }

  /** Records that everything held now was handed out for writing. */
  acceptInProgress(): void {
    if (this.length > 0) this.#offsetInProgress = this.#offset + this.length;
    if (this.snapshot !== undefined) this.#snapshotInProgress = true;
  }

  /**
   * Drops the entries up to `index`, because the storage has them, with `term` at `index`. Ignored if the entry here
   * has another term or is gone, because a later write has then replaced it.
   */
  stableTo(index: LogIndex, term: Term): void {
    if (index < this.#offset || this.term(index) !== term) return;
    const count = index + 1 - this.#offset;
    this.#head += count;
    this.#offset = index + 1;
    this.#offsetInProgress = Math.max(this.#offsetInProgress, this.#offset);
    if (this.#head === this.#entries.length) {
      this.#entries = [];
      this.#head = 0;
    } else if (this.#head >= TRIM_AT && this.#head * 2 >= this.#entries.length) {
      this.#entries = this.#entries.slice(this.#head);
      this.#head = 0;
    }
  }

  /** Drops the snapshot at `index`, because it is installed. */
  stableSnapshotTo(index: LogIndex): void {
    if (this.snapshot?.index !== index) return;
    this.snapshot = undefined;
    this.#snapshotInProgress = false;
  }

  /** Everything held here, as plain data. */
  image(): UnstableImage {
    return {
      offset: this.#offset,
      offsetInProgress: this.#offsetInProgress,
      entries: this.#entries.slice(this.#head),
      snapshot: this.snapshot ?? null,
      snapshotInProgress: this.#snapshotInProgress,
    };
  }

  /** Replaces everything with a snapshot. */
  restore(snapshot: SnapshotMeta): void {
    this.#entries = [];
    this.#head = 0;
    this.#offset = snapshot.index + 1;
    this.#offsetInProgress = this.#offset;
    this.snapshot = snapshot;
    this.#snapshotInProgress = false;
  }

  /** Appends `entries`. They replace everything from the first new index on. */
  truncateAndAppend(entries: readonly Entry[]): void {
    const first = entries[0];
    if (first === undefined) return;
    const end = this.#offset + this.length;
    if (first.index <= this.#offset) {
      this.#entries = entries.slice();
      this.#head = 0;
      this.#offset = first.index;
      this.#offsetInProgress = first.index;
      return;
    }
    if (!(first.index <= end)) throw new InvariantError(`a gap in the log: ${first.index} after ${end - 1}`);
    if (first.index < end) {
      // Entries from here on must be written again, even if they were already handed out.
      this.#entries.length = this.#head + first.index - this.#offset;
      this.#offsetInProgress = Math.min(this.#offsetInProgress, first.index);
    }
    for (const entry of entries) this.#entries.push(entry);
  }

  /**
   * Entries in `[low, high)`: at least one if the range is not empty, and at most `maxBytes` unless the first is
   * larger.
   */
  slice(low: LogIndex, high: LogIndex, maxBytes: number): readonly Entry[] {
    if (!(low >= this.#offset && high <= this.#offset + this.length))
      throw new InvariantError(`[${low}, ${high}) is not in the unstable log`);
    const start = this.#head + low - this.#offset;
    const count = fittingCount(this.#entries, start, start + (high - low), maxBytes);
    return this.#entries.slice(start, start + count);
  }
}
