/**
 * A host's disk in virtual time. It guarantees only the contract of the storage port. Writes complete in order after a
 * delay. A crash loses all unsynced writes, except for some prefix of them. Faults can be switched on. The injected
 * randomness and clock determine everything.
 */
import { assert, InvariantError } from '@n3x/core/base/assert';
import { N3xError } from '@n3x/core/base/errors';
import type { Random } from '@n3x/core/base/random';
import type { StorageOutcome, StoragePort, StorageWrite, StoredState } from '@n3x/core/ports/storage';
import type { Entry, HardState, SnapshotMeta } from '@n3x/core/raft/types';

/** The virtual time that a disk needs. */
export interface DiskClock {
  /** Calls `run` once, `delayMs` from now. */
  after(delayMs: number, run: () => void): void;
}

/** Duration of a batch of writes: uniform in `[minMs, maxMs]`, or up to `slowMs` in `slowPermille` of all cases. */
export interface DiskLatency {
  readonly minMs: number;
  readonly maxMs: number;
  readonly slowPermille: number;
  readonly slowMs: number;
}

export interface DiskOptions {
  readonly clock: DiskClock;
  /** The disk's own generator. It draws once or twice per batch, crash and corruption. */
  readonly random: Random;
  readonly latency: DiskLatency;
}

/** The result of one write: the content of the loop's `stored` input. */
export interface Stored {
  readonly token: number;
  readonly outcome: StorageOutcome;
}

/** The result of reading the disk. */
export type DiskLoad =
  { readonly ok: true; readonly state: StoredState } | { readonly ok: false; readonly error: N3xError };

/**
 * The kind of a crash, which decides the writes it can lose. `process`: only unfinished writes. `power`: all unsynced
 * writes.
 */
export type CrashKind = 'process' | 'power';

/** Maximum time in ms until a compaction of the database reads a corrupted value. */
const FOUND_WITHIN_MS = 30_000;

/** Why a faulty disk refuses writes. */
export type DiskFault = Extract<StorageOutcome, { ok: false }>['reason'];

/** The content of the disk. Values are never changed in place, so object identity distinguishes them. */
interface DiskContent {
  hardState: HardState;
  compacted: { readonly index: number; readonly term: number };
  entries: Entry[];
  applied: SnapshotMeta;
  records: Map<string, Uint8Array>;
}

/** A write with all fields, so that all writes have one shape. */
type Write = { readonly [Part in keyof Required<StorageWrite>]: StorageWrite[Part] };

/** A corrupted value. It can be noticed as long as exactly this value is on the disk. */
interface Corruption {
  readonly key: string;
  readonly isStillThere: (image: DiskContent) => boolean;
}

const FAULT_MESSAGES: Readonly<Record<DiskFault, string>> = {
  full: 'no space left on the simulated disk',
  readOnly: 'the simulated disk is read-only',
  io: 'the simulated disk failed',
};

/** The disk of one host. It outlives the processes that use it. */
export class SimulatedDisk {
  readonly #clock: DiskClock;
  readonly #random: Random;
  readonly #latency: DiskLatency;

  /** The part that certainly survives a power cut. */
  #synced: DiskContent = emptyContent();
  /** Completed but unsynced writes, in order. */
  #completed: Write[] = [];
  /** The writes of the current batch, in order. All complete together. */
  #inFlight: Write[] = [];
  /** The writes that wait for the next batch. */
  #queued: Write[] = [];
  #corruptions: Corruption[] = [];
  /** Whether the database has found a corrupted value on its own. Then it accepts no writes until it is reopened. */
  #isCorruptionFound = false;

  #onStored: ((stored: readonly Stored[]) => void) | undefined;
  /** Increases with each process, so that completions for earlier ones are dropped. */
  #incarnation = 0;
  /** The failure reported to the process. Afterwards it receives nothing else. */
  #failure: StorageOutcome | undefined;
  #fault: DiskFault | undefined;
  #stalled = false;
  /** Whether a batch would have completed during the stall. */
  #batchIsDue = false;

  constructor(options: DiskOptions) {
    this.#clock = options.clock;
    this.#random = options.random;
    this.#latency = options.latency;
  }

  /** Attaches a new process. `onStored` receives its completions in order, never from inside `write`. */
  attach(onStored: (stored: readonly Stored[]) => void): StoragePort {
    assert(this.#onStored === undefined, 'the disk already has a process: crash it first');
    this.#onStored = onStored;
    this.#failure = undefined;
    this.#isCorruptionFound = false;
    const incarnation = ++this.#incarnation;
    return {
      write: (write) => {
        assert(incarnation === this.#incarnation, 'a write by a process that has ended');
        this.#queued.push(copyWrite(write));
        if (this.#inFlight.length === 0) this.#startBatch();
      },
    };
  }

  /**
   * Reads everything, as a process does before it attaches. Corrupted values are found here. Everything that was read
   * is durable afterwards: before it opens, a database writes the content of its log into a synced table (LevelDB's
   * impl.md, Recovery).
   */
  load(): DiskLoad {
    assert(this.#onStored === undefined, 'the disk is in use');
    const rot = this.isRotten ? this.#corruptions[0] : undefined;
    if (rot !== undefined) {
      return {
        ok: false,
        error: new N3xError('N3X_CORRUPT', `${rot.key} on the simulated disk fails its checksum`, {
          details: { record: rot.key },
        }),
      };
    }
    this.#sync();
    return { ok: true, state: this.#currentContent() };
  }

  /** Ends the process that uses the disk, if any. Some prefix of the unsafe writes survives. */
  crash(kind: CrashKind): void {
    // After a failed write, no later one may survive.
    const isRefusingWrites = this.#failure !== undefined || this.#fault !== undefined || this.#isCorruptionFound;
    const outstanding = isRefusingWrites ? [] : [...this.#inFlight, ...this.#queued];
    const atRisk = kind === 'power' ? [...this.#completed, ...outstanding] : outstanding;
    if (kind === 'process') {
      // The kernel has the completed writes and will write them out. A later power cut may still lose them.
      this.#completed.push(...atRisk.slice(0, this.#random.below(atRisk.length + 1)));
    } else {
      for (const write of atRisk.slice(0, this.#random.below(atRisk.length + 1))) applyWrite(this.#synced, write);
      this.#completed = [];
    }
    this.#inFlight = [];
    this.#queued = [];
    this.#onStored = undefined;
    this.#incarnation++;
    this.#batchIsDue = false;
  }

  /** Blocks the completion of batches until {@link resume}. */
  stall(): void {
    this.#stalled = true;
  }

  /** Ends a stall. A batch that is already due completes immediately. */
  resume(): void {
    this.#stalled = false;
    if (!this.#batchIsDue) return;
    this.#batchIsDue = false;
    const incarnation = this.#incarnation;
    this.#clock.after(0, () => this.#completeBatch(incarnation));
  }

  /** Makes all batches fail, even those of later processes, until {@link mend}. */
  fail(fault: DiskFault): void {
    this.#fault = fault;
  }

  /** The disk accepts writes again. A process that has seen a failure still cannot write. */
  mend(): void {
    this.#fault = undefined;
  }

  /** Whether a corrupted value is still on the disk. */
  get isRotten(): boolean {
    if (this.#corruptions.length === 0) return false;
    const image = this.#currentContent();
    this.#corruptions = this.#corruptions.filter((rot) => rot.isStillThere(image));
    return this.#corruptions.length > 0;
  }

  /**
   * Corrupts one stored value and returns its key. Unless it is replaced before, `load` notices it, or the database
   * itself does when it rearranges its files. In the second case, writes fail from then on.
   */
  corrupt(): string {
    const image = this.#currentContent();
    const names = [...image.records.keys()].sort();
    const choice = this.#random.below(1 + image.entries.length + names.length);
    const rot = corruptionOf(image, names, choice);
    this.#corruptions.push(rot);
    this.#clock.after(this.#random.below(FOUND_WITHIN_MS), () => {
      this.#isCorruptionFound = this.isRotten;
    });
    return rot.key;
  }

  /** The record that would survive a power cut now. */
  record(key: string): Uint8Array | undefined {
    return this.#synced.records.get(key);
  }

  /** Changes a stored record so that no checksum notices it, as a bug would. */
  alter(key: string, change: (value: Uint8Array) => Uint8Array): void {
    this.#sync();
    const value = this.record(key);
    if (value !== undefined) this.#synced.records.set(key, change(value));
  }

  /** Fills an unused disk with `snapshot`, or with nothing, synced and immediately. For the setup of a host. */
  reset(snapshot?: StorageWrite['snapshot']): void {
    assert(this.#onStored === undefined, 'the disk is in use');
    this.#synced = emptyContent();
    this.#completed = [];
    this.#corruptions = [];
    this.#isCorruptionFound = false;
    if (snapshot === undefined) return;
    const { index, term } = snapshot.meta;
    applyWrite(
      this.#synced,
      copyWrite({ token: 0, sync: true, snapshot, hardState: { term, vote: 0, commit: index } }),
    );
  }

  /** Number of unfinished writes. */
  get outstanding(): number {
    return this.#inFlight.length + this.#queued.length;
  }

  /** The current content of the disk, as a process would read it. */
  #currentContent(): DiskContent {
    const image = copyContent(this.#synced);
    for (const write of this.#completed) applyWrite(image, write);
    return image;
  }

  /** Whether the entry at `index` with `term`, or a snapshot that covers it, would survive a power cut now. */
  keeps(index: number, term: number): boolean {
    const { compacted, entries } = this.#synced;
    return index <= compacted.index || entries[index - compacted.index - 1]?.term === term;
  }

  #startBatch(): void {
    this.#inFlight = this.#queued;
    this.#queued = [];
    const incarnation = this.#incarnation;
    this.#clock.after(this.#drawLatency(), () => this.#completeBatch(incarnation));
  }

  #completeBatch(incarnation: number): void {
    if (incarnation !== this.#incarnation) return;
    if (this.#stalled) {
      this.#batchIsDue = true;
      return;
    }
    const batch = this.#inFlight;
    this.#inFlight = [];
    const fault = this.#fault ?? (this.#isCorruptionFound ? 'io' : undefined);
    if (fault !== undefined) this.#failure ??= { ok: false, reason: fault, message: FAULT_MESSAGES[fault] };
    const outcome: StorageOutcome = this.#failure ?? { ok: true };
    if (outcome.ok) {
      this.#completed.push(...batch);
      if (batch.some((write) => write.sync)) this.#sync();
    }
    if (this.#queued.length > 0) this.#startBatch();
    this.#onStored?.(batch.map(({ token }) => ({ token, outcome })));
  }

  #sync(): void {
    for (const write of this.#completed) applyWrite(this.#synced, write);
    this.#completed = [];
  }

  #drawLatency(): number {
    const { minMs, maxMs, slowPermille, slowMs } = this.#latency;
    const slow = this.#random.below(1000) < slowPermille;
    const [from, to] = slow ? [maxMs, Math.max(maxMs, slowMs)] : [minMs, maxMs];
    // Draw in thousandths of a ms, so that two disks rarely complete at the same instant.
    return from + this.#random.below(Math.max(1, Math.round((to - from) * 1000))) / 1000;
  }
}

function emptyContent(): DiskContent {
  return {
    hardState: { term: 0, vote: 0, commit: 0 },
    compacted: { index: 0, term: 0 },
    entries: [],
    applied: {
      index: 0,
      term: 0,
      confState: { voters: [], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false },
    },
    records: new Map(),
  };
}

function copyContent(image: DiskContent): DiskContent {
  return { ...image, entries: [...image.entries], records: new Map(image.records) };
}

/** A copy of the write in its current state, since its parts may change after `write` has returned. */
function copyWrite({ token, sync, snapshot, entries, hardState, applied, compact }: StorageWrite): Write {
  return {
    token,
    sync,
    snapshot: snapshot && { meta: snapshot.meta, records: [...snapshot.records] },
    entries: entries?.slice(),
    hardState,
    applied: applied && { ...applied, changes: [...applied.changes] },
    compact,
  };
}

function applyWrite(image: DiskContent, { snapshot, entries, hardState, applied, compact }: Write): void {
  if (snapshot !== undefined) {
    image.entries = [];
    image.compacted = { index: snapshot.meta.index, term: snapshot.meta.term };
    image.applied = snapshot.meta;
    image.records = new Map(snapshot.records);
  }
  const first = entries?.[0];
  if (entries !== undefined && first !== undefined) {
    const entriesKept = first.index - image.compacted.index - 1;
    if (!(entriesKept >= 0 && entriesKept <= image.entries.length))
      throw new InvariantError(`entry ${first.index} does not follow the log`);
    // Change the list in place, since every copy of the content has its own list, and most writes add one entry to
    // thousands.
    if (entriesKept < image.entries.length) image.entries.length = entriesKept;
    for (const entry of entries) image.entries.push(entry);
  }
  if (hardState !== undefined) image.hardState = hardState;
  if (applied !== undefined) {
    assert(applied.meta.index >= image.applied.index, `applied index moves back to ${applied.meta.index}`);
    image.applied = applied.meta;
    if (applied.replacesAll) image.records.clear();
    for (const [name, value] of applied.changes) {
      if (value === null) image.records.delete(name);
      else image.records.set(name, value);
    }
  }
  if (compact !== undefined && compact.index > image.compacted.index) {
    const dropped = compact.index - image.compacted.index;
    assert(compact.index <= image.applied.index && dropped <= image.entries.length, `compact to ${compact.index}`);
    image.entries = image.entries.slice(dropped);
    image.compacted = { index: compact.index, term: compact.term };
  }
}

/**
 * Returns the corruption of the value with number `choice`. The hard state comes first, then the entries, then the
 * records by name.
 */
function corruptionOf(image: DiskContent, names: readonly string[], choice: number): Corruption {
  const entry = image.entries[choice - 1];
  const name = names[choice - 1 - image.entries.length];
  if (choice > 0 && entry !== undefined) {
    return { key: `entry ${entry.index}`, isStillThere: (now) => now.entries.includes(entry) };
  }
  if (choice > 0 && name !== undefined) {
    const value = image.records.get(name);
    return { key: name, isStillThere: (now) => now.records.get(name) === value };
  }
  const { hardState } = image;
  return { key: 'hard state', isStillThere: (now) => now.hardState === hardState };
}
