/**
 * The durable store of one host: Raft log, hard state and applied state. Writes are messages: `write` queues and
 * returns, and the completion comes back to the loop as a `stored` input, in the order of the writes. A write is
 * atomic. After a crash, the store holds some prefix of the queued writes, which includes every `sync` write whose
 * completion was delivered. Everything that the store returned when it was opened is durable, because the new node
 * promises all of it to others.
 */
import type { RecordChange } from '../machine/state/record.ts';
import type { Entry, HardState, LogIndex, SnapshotMeta } from '../raft/types.ts';

/** One atomic write. Parts are applied in the order of the fields. */
export interface StorageWrite {
  /** The completion repeats it. It grows by one with each write of a loop. */
  readonly token: number;
  /** Whether the completion promises durability. */
  readonly sync: boolean;
  /** Replaces log and applied state: all entries are deleted, and the records become exactly these. */
  readonly snapshot?: { readonly meta: SnapshotMeta; readonly records: Iterable<readonly [string, Uint8Array]> };
  /** Appended to the log. Existing entries from the first new index on are deleted. */
  readonly entries?: readonly Entry[];
  /** Raft's term, vote and commit index. */
  readonly hardState?: HardState;
  /**
   * Changes of the applied state, up to and including the entry at `index`, in their order. Results of requests are added
   * and deleted in the order of their indexes, and never replaced. With `replacesAll`, all records are deleted first.
   */
  readonly applied?: {
    readonly meta: SnapshotMeta;
    readonly changes: readonly RecordChange[];
    readonly replacesAll?: true;
  };
  /** Deletes the entries up to and including `index`; `term` is the term of the entry at `index`. */
  readonly compact?: { readonly index: LogIndex; readonly term: number };
}

/** The outcome of a write. After a failed write the store is unusable until a restart, so the loop must stop. */
export type StorageOutcome =
  { readonly ok: true } | { readonly ok: false; readonly reason: 'full' | 'readOnly' | 'io'; readonly message: string };

/** What the host must implement to store data. */
export interface StoragePort {
  write(write: StorageWrite): void;
}

/** Everything a loop needs to start. It is read back and verified by checksum before the loop exists. */
export interface StoredState {
  readonly hardState: HardState;
  /** Position before the first entry of `entries`. Index 0 and term 0 on an empty store. */
  readonly compacted: { readonly index: LogIndex; readonly term: number };
  /** Contiguous from `compacted.index + 1`. */
  readonly entries: readonly Entry[];
  /** The applied state: its index, its configuration and its records. */
  readonly applied: SnapshotMeta;
  readonly records: ReadonlyMap<string, Uint8Array>;
}
