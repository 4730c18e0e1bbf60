/**
 * The log as the protocol sees it: the entries in the storage, then the entries that are not durable yet, with the
 * commit and apply positions. Invariant: `applied <= applying <= committed <= lastIndex`.
 */
import { assert, InvariantError } from '../base/assert.ts';
import { entriesSize, entrySize } from './entry-size.ts';
import { type Entry, type LogIndex, NO_ENTRIES, type RaftStorage, type SnapshotMeta, type Term } from './types.ts';
import { Unstable, type UnstableImage } from './unstable.ts';

/** Log positions and entries that are not in the storage, as plain data. */
export interface LogImage {
  readonly committed: LogIndex;
  readonly applying: LogIndex;
  readonly applied: LogIndex;
  readonly applyingBytes: number;
  readonly applyingPaused: boolean;
  readonly unstable: UnstableImage;
}

/** The log of one node. */
export class RaftLog {
  readonly storage: RaftStorage;
  readonly unstable: Unstable;
  /** Last index known to be committed. */
  committed: LogIndex;
  /** Last index handed out to be applied. */
  applying: LogIndex;
  /** Last index applied by the state machine. */
  applied: LogIndex;
  readonly #maxApplyingBytes: number;
  #applyingBytes = 0;
  #applyingPaused = false;

  /**
   * Starts where `storage` ends. Nothing up to `storage.firstIndex() - 1` is handed out to be applied.
   * `maxApplyingBytes` limits the payload that is handed out and not yet reported as applied.
   */
  constructor(storage: RaftStorage, maxApplyingBytes: number) {
    this.storage = storage;
    this.#maxApplyingBytes = maxApplyingBytes;
    this.unstable = new Unstable(storage.lastIndex() + 1);
    const before = storage.firstIndex() - 1;
    this.committed = before;
    this.applying = before;
    this.applied = before;
  }

  /** Index of the first entry that is not compacted. */
  firstIndex(): LogIndex {
    return this.unstable.firstIndex() ?? this.storage.firstIndex();
  }

  /** Index of the last entry, durable or not. */
  lastIndex(): LogIndex {
    return this.unstable.lastIndex() ?? this.storage.lastIndex();
  }

  /** Term of the last entry. */
  lastTerm(): Term {
    const term = this.term(this.lastIndex());
    assert(term !== undefined, 'the term of the last entry is unknown');
    return term;
  }

  /** Term at `index`, including the position before the first entry; undefined outside the log. */
  term(index: LogIndex): Term | undefined {
    const unstable = this.unstable.term(index);
    if (unstable !== undefined) return unstable;
    if (index + 1 < this.firstIndex() || index > this.lastIndex()) return undefined;
    return this.storage.term(index);
  }

  /** Whether the entry at `index` has `term`. */
  matches(index: LogIndex, term: Term): boolean {
    return this.term(index) === term;
  }

  /** Whether a log ending in (`index`, `term`) is at least as up to date as this one (Raft section 5.4.1). */
  isUpToDate(index: LogIndex, term: Term): boolean {
    const lastTerm = this.lastTerm();
    return term > lastTerm || (term === lastTerm && index >= this.lastIndex());
  }

  /** Appends at the leader. The entries must follow the last one. Returns the new last index. */
  append(entries: readonly Entry[]): LogIndex {
    const first = entries[0];
    if (first === undefined) return this.lastIndex();
    if (!(first.index > this.committed))
      throw new InvariantError(`entry ${first.index} would replace a committed one (${this.committed})`);
    this.unstable.truncateAndAppend(entries);
    return this.lastIndex();
  }

  /**
   * Appends at a follower the entries after (`index`, `term`), and replaces existing ones from the first conflict on
   * (Raft section 5.3). Returns `mismatch` when the log does not have that position, and `conflict` when a committed
   * entry would have to change, which no correct leader asks for. Otherwise returns the index of the last new entry.
   */
  maybeAppend(
    index: LogIndex,
    term: Term,
    entries: readonly Entry[],
    commit: LogIndex,
  ): { readonly result: 'mismatch' | 'conflict' } | { readonly result: 'appended'; readonly last: LogIndex } {
    if (!this.matches(index, term)) return { result: 'mismatch' };
    const last = index + entries.length;
    const conflict = this.#firstDifference(entries);
    if (conflict !== undefined) {
      const at = conflict - index - 1;
      if (conflict <= this.committed) return { result: 'conflict' };
      this.append(at === 0 ? entries : entries.slice(at));
    }
    this.commitTo(Math.min(commit, last));
    return { result: 'appended', last };
  }

  /** Index of the first given entry that the log does not have. */
  #firstDifference(entries: readonly Entry[]): LogIndex | undefined {
    const first = entries[0];
    // The usual case: all entries are new.
    if (first !== undefined && first.index > this.lastIndex()) return first.index;
    for (const entry of entries) {
      if (!this.matches(entry.index, entry.term)) return entry.index;
    }
    return undefined;
  }

  /**
   * The highest index up to `index` whose term is at most `term`. The search for the common prefix continues there. The
   * returned term is zero if it is unknown because of compaction.
   */
  findConflictByTerm(index: LogIndex, term: Term): { readonly index: LogIndex; readonly term: Term } {
    for (let at = index; at > 0; at--) {
      const own = this.term(at);
      if (own === undefined) return { index: at, term: 0 };
      if (own <= term) return { index: at, term: own };
    }
    return { index: 0, term: 0 };
  }

  /** Raises the commit index, which must be within the log. */
  commitTo(index: LogIndex): void {
    if (index <= this.committed) return;
    if (!(index <= this.lastIndex()))
      throw new InvariantError(`commit ${index} is beyond the log's end ${this.lastIndex()}`);
    this.committed = index;
  }

  /** Raises the commit index to `index` if that entry is of `term` (Raft section 5.4.2). */
  maybeCommit(index: LogIndex, term: Term): boolean {
    if (index <= this.committed || !this.matches(index, term)) return false;
    this.committed = index;
    return true;
  }

  /** Entries from `low` on, with at most `maxBytes` unless the first is larger; undefined when `low` is compacted. */
  entriesFrom(low: LogIndex, maxBytes: number): readonly Entry[] | undefined {
    const last = this.lastIndex();
    if (low > last) return NO_ENTRIES;
    if (low < this.firstIndex()) return undefined;
    return this.slice(low, last + 1, maxBytes);
  }

  /** Entries in `[low, high)`, which must be in the log. Returns at least one if the range is not empty. */
  slice(low: LogIndex, high: LogIndex, maxBytes: number): readonly Entry[] {
    if (low >= high) return [];
    const offset = this.unstable.offset;
    if (low >= offset) return this.unstable.slice(low, high, maxBytes);
    const storedEnd = Math.min(high, offset);
    const stored = this.storage.entries(low, storedEnd, maxBytes);
    if (storedEnd === high || stored.length < storedEnd - low) return stored;
    const left = maxBytes === Number.POSITIVE_INFINITY ? maxBytes : maxBytes - entriesSize(stored);
    if (left <= 0) return stored;
    const rest = this.unstable.slice(offset, high, left);
    const only = rest[0];
    if (rest.length === 1 && only !== undefined && entrySize(only) > left) return stored;
    return stored.concat(rest);
  }

  /** Whether a snapshot is waiting to be installed. */
  hasPendingSnapshot(): boolean {
    return this.unstable.snapshot !== undefined;
  }

  /** The snapshot for a follower. Throws like {@link RaftStorage.snapshot}. */
  snapshot(): SnapshotMeta {
    return this.unstable.snapshot ?? this.storage.snapshot();
  }

  /** The last index that may be handed out. `allowUnstable` includes entries that are not durable yet. */
  maxAppliable(allowUnstable: boolean): LogIndex {
    return allowUnstable ? this.committed : Math.min(this.committed, this.unstable.offset - 1);
  }

  /** Whether {@link nextCommitted} would return entries. */
  hasNextCommitted(allowUnstable: boolean): boolean {
    if (this.#applyingPaused || this.hasPendingSnapshot()) return false;
    return this.maxAppliable(allowUnstable) > this.applying;
  }

  /** Committed entries to hand out, limited by the payload already being applied. */
  nextCommitted(allowUnstable: boolean): readonly Entry[] {
    if (!this.hasNextCommitted(allowUnstable)) return NO_ENTRIES;
    const budget = this.#maxApplyingBytes - this.#applyingBytes;
    return this.slice(this.applying + 1, this.maxAppliable(allowUnstable) + 1, budget);
  }

  /** Records that entries up to `index`, with `bytes` of payload, were handed out. */
  acceptApplying(index: LogIndex, bytes: number, allowUnstable: boolean): void {
    if (!(index <= this.committed)) throw new InvariantError(`applying ${index} beyond commit ${this.committed}`);
    this.applying = index;
    this.#applyingBytes += bytes;
    // If this stopped before the last appliable entry, the next one did not fit.
    this.#applyingPaused = this.#applyingBytes >= this.#maxApplyingBytes || index < this.maxAppliable(allowUnstable);
  }

  /** Records that the state machine has applied everything up to `index`, which frees `bytes` of payload. */
  appliedTo(index: LogIndex, bytes: number): void {
    if (!(index >= this.applied && index <= this.committed))
      throw new InvariantError(`applied ${index} is not in [${this.applied}, ${this.committed}]`);
    this.applied = index;
    this.applying = Math.max(this.applying, index);
    this.#applyingBytes = Math.max(this.#applyingBytes - bytes, 0);
    this.#applyingPaused = this.#applyingBytes >= this.#maxApplyingBytes;
  }

  /** Everything that is not in the storage, as plain data. */
  image(): LogImage {
    const { committed, applying, applied } = this;
    const bytes = { applyingBytes: this.#applyingBytes, applyingPaused: this.#applyingPaused };
    return { committed, applying, applied, ...bytes, unstable: this.unstable.image() };
  }

  /** Replaces the log with a snapshot, which is then waiting to be installed. */
  restore(snapshot: SnapshotMeta): void {
    this.committed = snapshot.index;
    this.unstable.restore(snapshot);
  }
}
