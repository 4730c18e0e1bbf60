/**
 * Tracks the log of every host as it was passed to the disk, whether or not it is durable yet. A host may already act
 * on that log, so the checkers use it.
 */
import type { StorageWrite, StoredState } from '@n3x/core/ports/storage';
import type { Entry, LogIndex, NodeId, Term } from '@n3x/core/raft/types';
import { type ObservedHost, Violation, type WorldObserver } from '../world/observer.ts';

/** The log of one host. */
export class LogView {
  #baseIndex: LogIndex;
  #baseTerm: Term;
  #entries: Entry[];

  constructor(stored: StoredState) {
    this.#baseIndex = stored.compacted.index;
    this.#baseTerm = stored.compacted.term;
    this.#entries = [...stored.entries];
  }

  /** The index of the last compacted entry. The log's entries begin after it. */
  get baseIndex(): LogIndex {
    return this.#baseIndex;
  }

  get lastIndex(): LogIndex {
    return this.#baseIndex + this.#entries.length;
  }

  get length(): number {
    return this.#entries.length;
  }

  /** The term at `index`, which may be the base index. Undefined outside the log. */
  term(index: LogIndex): Term | undefined {
    return index === this.#baseIndex ? this.#baseTerm : this.entry(index)?.term;
  }

  /** The entry at `index`. Undefined outside the log. */
  entry(index: LogIndex): Entry | undefined {
    return this.#entries[index - this.#baseIndex - 1];
  }

  /** Applies a write. */
  write({ snapshot, entries, compact }: StorageWrite): void {
    if (snapshot !== undefined) {
      this.#baseIndex = snapshot.meta.index;
      this.#baseTerm = snapshot.meta.term;
      this.#entries = [];
    }
    const first = entries?.[0];
    if (entries !== undefined && first !== undefined) {
      const kept = first.index - this.#baseIndex - 1;
      if (kept < 0 || kept > this.#entries.length) {
        throw new Violation('S1 log-matching', `entry ${first.index} leaves a gap after ${this.lastIndex}`);
      }
      if (kept < this.#entries.length) this.#entries.length = kept;
      for (const entry of entries) this.#entries.push(entry);
    }
    if (compact !== undefined && compact.index > this.#baseIndex) {
      this.#entries.splice(0, compact.index - this.#baseIndex);
      this.#baseIndex = compact.index;
      this.#baseTerm = compact.term;
    }
  }
}

/**
 * The logs of all hosts. On a start, this observer must run before the checkers that read the logs. On a write, it must
 * run after the checkers that compare the write with the previous log.
 */
export class LogViews implements WorldObserver {
  readonly #views = new Map<NodeId, LogView>();

  started(host: ObservedHost, stored: StoredState): void {
    this.#views.set(host.id, new LogView(stored));
  }

  discarded(host: ObservedHost): void {
    this.#views.delete(host.id);
  }

  writing(host: ObservedHost, write: StorageWrite): void {
    this.of(host).write(write);
  }

  /** The log of `host`. */
  of(host: ObservedHost): LogView {
    return this.ofId(host.id);
  }

  /** The log of the host with this id. */
  ofId(id: NodeId): LogView {
    const view = this.#views.get(id);
    if (view === undefined) throw new Error(`host ${id} never started`);
    return view;
  }
}
