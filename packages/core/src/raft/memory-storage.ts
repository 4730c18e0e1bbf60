/** A storage in memory. Used in tests and the simulator, and as a read cache in front of a durable storage. */
import { InvariantError } from '../base/assert.ts';
import { fittingCount } from './entry-size.ts';
import {
  type ConfState,
  type Entry,
  type HardState,
  type LogIndex,
  type RaftStorage,
  RaftStorageError,
  type SnapshotMeta,
  type Term,
} from './types.ts';

/** A configuration without members. */
export const EMPTY_CONF_STATE: ConfState = {
  voters: [],
  votersOutgoing: [],
  learners: [],
  learnersNext: [],
  autoLeave: false,
};

/** The hard state of a new node. */
export const EMPTY_HARD_STATE: HardState = { term: 0, vote: 0, commit: 0 };

/** Placeholder for a dropped entry in the array. */
const DROPPED: Entry = { type: 'normal', term: 0, index: 0, data: new Uint8Array() };

/**
 * Minimum length at which the dropped front of the array is removed, once it is half of the array. Makes compaction
 * amortised O(1).
 */
const TRIM_AT = 4096;

/** Holds the hard state, the last snapshot's description and the entries after it. */
export class MemoryStorage implements RaftStorage {
  #hardState: HardState;
  #confState: ConfState;
  #snapshot: SnapshotMeta;
  /** The position before the first entry. */
  #beforeIndex: LogIndex;
  #beforeTerm: Term;
  #entries: Entry[] = [];
  #head = 0;

  /** Starts after `snapshot`. Without one it is empty and has no members. */
  constructor(snapshot: SnapshotMeta = { index: 0, term: 0, confState: EMPTY_CONF_STATE }) {
    this.#snapshot = snapshot;
    this.#confState = snapshot.confState;
    this.#beforeIndex = snapshot.index;
    this.#beforeTerm = snapshot.term;
    this.#hardState = EMPTY_HARD_STATE;
  }

  initialState(): { readonly hardState: HardState; readonly confState: ConfState } {
    return { hardState: this.#hardState, confState: this.#confState };
  }

  /** Sets the configuration that belongs to the durably applied state. A restart begins with it. */
  setConfState(confState: ConfState): void {
    this.#confState = confState;
  }

  setHardState(hardState: HardState): void {
    this.#hardState = hardState;
  }

  firstIndex(): LogIndex {
    return this.#beforeIndex + 1;
  }

  lastIndex(): LogIndex {
    return this.#beforeIndex + this.#entries.length - this.#head;
  }

  term(index: LogIndex): Term {
    if (index < this.#beforeIndex) throw new RaftStorageError('compacted');
    if (index === this.#beforeIndex) return this.#beforeTerm;
    const entry = this.#entries[this.#head + index - this.firstIndex()];
    if (entry === undefined) throw new RaftStorageError('unavailable');
    return entry.term;
  }

  entries(low: LogIndex, high: LogIndex, maxBytes: number): readonly Entry[] {
    if (low <= this.#beforeIndex) throw new RaftStorageError('compacted');
    if (high > this.lastIndex() + 1) throw new RaftStorageError('unavailable');
    const start = this.#head + low - this.firstIndex();
    const count = fittingCount(this.#entries, start, start + (high - low), maxBytes);
    return this.#entries.slice(start, start + count);
  }

  snapshot(): SnapshotMeta {
    return this.#snapshot;
  }

  /**
   * Appends entries, and replaces existing ones from the first new index on. Entries that are already compacted are
   * skipped.
   */
  append(entries: readonly Entry[]): void {
    const first = entries[0];
    const last = entries.at(-1);
    if (first === undefined || last === undefined || last.index <= this.#beforeIndex) return;
    const fresh = first.index > this.#beforeIndex ? entries : entries.slice(this.firstIndex() - first.index);
    const start = fresh[0]?.index ?? this.firstIndex();
    if (!(start <= this.lastIndex() + 1))
      throw new InvariantError(`a gap in the stored log: ${start} after ${this.lastIndex()}`);
    if (start <= this.lastIndex()) this.#entries.length = this.#head + start - this.firstIndex();
    for (const entry of fresh) this.#entries.push(entry);
  }

  /** Drops entries up to `index`. Throws `compacted` when they were dropped before. */
  compact(index: LogIndex): void {
    if (index <= this.#beforeIndex) throw new RaftStorageError('compacted');
    if (index > this.lastIndex()) throw new RaftStorageError('unavailable');
    const term = this.term(index);
    const head = this.#head;
    this.#head += index - this.#beforeIndex;
    // Dropped entries may be large and could stay in the array for a long time.
    this.#entries.fill(DROPPED, head, this.#head);
    this.#beforeIndex = index;
    this.#beforeTerm = term;
    if (this.#head === this.#entries.length) {
      this.#entries = [];
      this.#head = 0;
    } else if (this.#head >= TRIM_AT && this.#head * 2 >= this.#entries.length) {
      this.#entries = this.#entries.slice(this.#head);
      this.#head = 0;
    }
  }

  /** Records a snapshot at `index`, which must be in the log. Throws `snapshotOutOfDate` if there is a newer one. */
  createSnapshot(index: LogIndex, confState: ConfState): SnapshotMeta {
    if (index <= this.#snapshot.index) throw new RaftStorageError('snapshotOutOfDate');
    this.#snapshot = { index, term: this.term(index), confState };
    this.#confState = confState;
    return this.#snapshot;
  }

  /** Replaces log and snapshot. Throws `snapshotOutOfDate` if the new snapshot is not newer. */
  applySnapshot(snapshot: SnapshotMeta): void {
    if (snapshot.index <= this.#snapshot.index) throw new RaftStorageError('snapshotOutOfDate');
    this.#snapshot = snapshot;
    this.#confState = snapshot.confState;
    this.#beforeIndex = snapshot.index;
    this.#beforeTerm = snapshot.term;
    this.#entries = [];
    this.#head = 0;
  }
}
