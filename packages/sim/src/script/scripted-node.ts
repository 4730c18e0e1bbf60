/**
 * Implements one node of a Raft test script: its RawNode, storage, queued work, and the history of its state machine.
 */
import { SeededRandom } from '@n3x/core/base/random';
import type { RaftOptions } from '@n3x/core/raft/config';
import type { RaftEvent } from '@n3x/core/raft/events';
import { MemoryStorage } from '@n3x/core/raft/memory-storage';
import { RawNode } from '@n3x/core/raft/raw-node';
import type {
  ConfState,
  Entry,
  HardState,
  LogIndex,
  MsgStorageAppend,
  MsgStorageApply,
  NodeId,
  SnapshotMeta,
} from '@n3x/core/raft/types';

/** The state machine after an entry: the concatenation of everything applied so far. */
export interface StatePoint extends SnapshotMeta {
  readonly content: string;
}

/** The Raft options that `add-nodes` sets. The omitted options differ for each node. */
export type NodeOptions = Omit<RaftOptions, 'id' | 'storage' | 'random' | 'applied' | 'onEvent'>;

/** A storage whose newest snapshot is the newest state of the state machine. */
class HistoryStorage extends MemoryStorage {
  readonly #newest: () => SnapshotMeta;

  constructor(base: StatePoint, newest: () => StatePoint) {
    super(base);
    this.#newest = newest;
  }

  override snapshot(): SnapshotMeta {
    const { index, term, confState } = this.#newest();
    return { index, term, confState };
  }
}

const DECODER = new TextDecoder();

/** A node owned by the environment. */
export class ScriptedNode {
  readonly id: NodeId;
  readonly options: NodeOptions;
  readonly storage: MemoryStorage;
  /** Undefined while the node is stopped. */
  raw: RawNode | undefined;
  appendWork: MsgStorageAppend[] = [];
  applyWork: MsgStorageApply[] = [];
  #history: StatePoint[];
  readonly #contents: Map<LogIndex, string>;
  readonly #onEvent: (event: RaftEvent) => void;

  /** All nodes share `contents`. The state at an index must be the same on all of them. */
  constructor(
    id: NodeId,
    options: NodeOptions,
    base: StatePoint,
    contents: Map<LogIndex, string>,
    onEvent: (event: RaftEvent) => void,
  ) {
    this.id = id;
    this.options = options;
    this.#history = [base];
    this.#contents = contents;
    this.#onEvent = onEvent;
    this.storage = new HistoryStorage(base, () => this.newest());
    if (base.index > 0) this.#checkAgreement(base);
    this.start();
  }

  /** Restarts from the durable data. The state machine begins at the oldest kept state. */
  start(): void {
    const base = this.#history[0];
    if (base === undefined) throw new Error('a node always has its first state');
    this.#history = [base];
    this.appendWork = [];
    this.applyWork = [];
    this.storage.setConfState(base.confState);
    this.raw = new RawNode({
      ...this.options,
      id: this.id,
      storage: this.storage,
      random: new SeededRandom(this.id),
      applied: base.index,
      onEvent: this.#onEvent,
    });
  }

  /** The current state of the state machine. */
  newest(): StatePoint {
    const newest = this.#history.at(-1);
    if (newest === undefined) throw new Error('a node always has its first state');
    return newest;
  }

  /** Makes the content of a Ready or storage message durable. */
  append(work: {
    readonly hardState?: HardState;
    readonly entries: readonly Entry[];
    readonly snapshot?: SnapshotMeta;
  }): void {
    if (work.hardState !== undefined) this.storage.setHardState(work.hardState);
    if (work.snapshot !== undefined) {
      const content = this.#contents.get(work.snapshot.index);
      if (content === undefined) throw new Error(`no node made snapshot ${work.snapshot.index}`);
      this.storage.applySnapshot(work.snapshot);
      this.#history = [{ ...work.snapshot, content }];
    }
    this.storage.append(work.entries);
  }

  /** Applies entries, and passes configuration changes to the node. */
  apply(entries: readonly Entry[]): void {
    for (const entry of entries) {
      const before = this.newest();
      const confState: ConfState =
        entry.type === 'confChange' && this.raw !== undefined
          ? this.raw.applyConfChange(entry.change, entry.index).confState
          : before.confState;
      const data = entry.type === 'normal' ? entry.data : entry.change.context;
      const point = { index: entry.index, term: entry.term, confState, content: before.content + DECODER.decode(data) };
      this.#checkAgreement(point);
      this.#history.push(point);
    }
  }

  /** Removes entries up to `index`, and older states with them. */
  compact(index: LogIndex): void {
    const kept = this.#history.findIndex((point) => point.index === index);
    if (kept < 0) throw new Error(`node ${this.id} has not applied ${index}, or has already compacted it`);
    this.storage.compact(index);
    this.#history = this.#history.slice(kept);
  }

  /** Records the content of the state machine at an index. Throws if a different content was recorded there before. */
  #checkAgreement(point: StatePoint): void {
    const known = this.#contents.get(point.index);
    if (known !== undefined && known !== point.content) {
      throw new Error(`state machines differ at ${point.index}: '${known}' and, at ${this.id}, '${point.content}'`);
    }
    this.#contents.set(point.index, point.content);
  }
}
