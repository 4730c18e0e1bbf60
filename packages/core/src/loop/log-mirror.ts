/**
 * A copy of the durable log in memory, from which the Raft node reads: all entries since the last compaction. It
 * changes only after the storage port has confirmed a write, so everything the node reads here is durable. The Raft
 * snapshot that it offers is the current applied state, so no snapshot ever has to be written in advance.
 */
import { MemoryStorage } from '../raft/memory-storage.ts';
import type { ConfState, Entry, HardState, LogIndex, RaftStorage, SnapshotMeta, Term } from '../raft/types.ts';

/** Payload bytes of an entry, for limits. A configuration change counts as 64. */
export function entryBytes(entry: Entry): number {
  return entry.type === 'normal' ? entry.data.length : 64;
}

/** The log in memory. */
export class LogMirror implements RaftStorage {
  readonly #log: MemoryStorage;
  readonly #initial: { readonly hardState: HardState; readonly confState: ConfState };
  readonly #applied: () => SnapshotMeta;
  #bytes: number;

  /** `applied` returns the current position of the applied state. */
  constructor(
    stored: {
      readonly hardState: HardState;
      readonly compacted: { readonly index: LogIndex; readonly term: Term };
      readonly entries: readonly Entry[];
      readonly applied: SnapshotMeta;
    },
    applied: () => SnapshotMeta,
  ) {
    this.#log = new MemoryStorage({ ...stored.compacted, confState: stored.applied.confState });
    this.#log.append(stored.entries);
    this.#initial = { hardState: stored.hardState, confState: stored.applied.confState };
    this.#applied = applied;
    this.#bytes = stored.entries.reduce((sum, entry) => sum + entryBytes(entry), 0);
  }

  initialState(): { readonly hardState: HardState; readonly confState: ConfState } {
    return this.#initial;
  }

  entries(low: LogIndex, high: LogIndex, maxBytes: number): readonly Entry[] {
    return this.#log.entries(low, high, maxBytes);
  }

  term(index: LogIndex): Term {
    return this.#log.term(index);
  }

  firstIndex(): LogIndex {
    return this.#log.firstIndex();
  }

  lastIndex(): LogIndex {
    return this.#log.lastIndex();
  }

  snapshot(): SnapshotMeta {
    return this.#applied();
  }

  /** Payload bytes of all entries. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The lowest index after which at most `bytes` of payload follow. */
  indexLeaving(bytes: number): LogIndex {
    let index = this.firstIndex() - 1;
    let left = this.#bytes;
    for (const entry of this.#entriesIn(index + 1, this.lastIndex())) {
      if (left <= bytes) break;
      left -= entryBytes(entry);
      index = entry.index;
    }
    return index;
  }

  /** Adds entries that are durable now. They replace existing ones from the first new index on. */
  append(entries: readonly Entry[]): void {
    const [first] = entries;
    if (first === undefined) return;
    const firstKeptIndex = this.firstIndex();
    for (const entry of this.#entriesIn(Math.max(first.index, firstKeptIndex), this.lastIndex()))
      this.#bytes -= entryBytes(entry);
    for (const entry of entries) if (entry.index >= firstKeptIndex) this.#bytes += entryBytes(entry);
    this.#log.append(entries);
  }

  /** Starts again after this snapshot, without entries. */
  reset(meta: SnapshotMeta): void {
    this.#log.applySnapshot(meta);
    this.#bytes = 0;
  }

  /** Drops entries up to and including `index`. */
  compact(index: LogIndex): void {
    for (const entry of this.#entriesIn(this.firstIndex(), index)) this.#bytes -= entryBytes(entry);
    this.#log.compact(index);
  }

  /** Entries from `low` up to and including `last`. */
  #entriesIn(low: LogIndex, last: LogIndex): readonly Entry[] {
    return low > last ? [] : this.#log.entries(low, last + 1, Number.MAX_SAFE_INTEGER);
  }
}
