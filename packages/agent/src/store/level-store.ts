/**
 * The durable store of a host, on LevelDB. Writes are collected into a batch. One batch at a time goes to the disk, and
 * everything that arrives meanwhile forms the next one.
 *
 * Every batch is synced. LevelDB syncs only its current log file, so after it has switched to a new one, a synced batch
 * can survive a power cut that an earlier, unsynced one does not. A write that does not ask for durability waits up to
 * `lingerMs` for one that does, which also saves disk writes.
 *
 * A snapshot is one batch. While it is written, its records are in memory up to three times (in the loop, in LevelDB's
 * batch and in its memory table), so they must fit there. Records are encoded straight into the batch and not copied
 * otherwise.
 */
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { assert } from '@n3x/core/base/assert';
import { N3xError } from '@n3x/core/base/errors';
import type { StorageOutcome, StoragePort, StorageWrite, StoredState } from '@n3x/core/ports/storage';
import type { LogIndex, SnapshotMeta } from '@n3x/core/raft/types';
import { Level } from 'level';
import { copyFile, mkdtemp, rm } from '../base/disk.ts';
import { namesIn } from '../base/files.ts';
import { type StoreMetaContent, sealMeta } from './codec.ts';
import { checkDatabaseFiles } from './database-files.ts';
import { META_KEY } from './keys.ts';
import { type LoadedStore, loadStore } from './load.ts';
import { lockHolder } from './lock-holder.ts';
import { databaseError, lockedDatabase, type StorageFailure, storageFailure } from './storage-error.ts';
import { StoredLog } from './stored-log.ts';
import { StoredRecords } from './stored-records.ts';

/** How one write ended: the content of the loop's `stored` input. */
export interface Stored {
  readonly token: number;
  readonly outcome: StorageOutcome;
}

/** How a store is opened. */
export interface StoreOptions {
  /**
   * Called with the completed writes, in order, once per batch and never from inside `write`. An exception in it
   * becomes an unhandled rejection and ends the process.
   */
  readonly onStored: (stored: readonly Stored[]) => void;
  /** How long a write that need not be durable may wait for another one that must be, in ms. */
  readonly lingerMs?: number;
}

const DEFAULT_LINGER_MS = 10;
const WRITE_BUFFER_BYTES = 8 * 1024 * 1024;
/** LevelDB writes a table file block by block, with a system call for each. n3x reads tables only from end to end. */
const BLOCK_BYTES = 64 * 1024;
const CACHE_BYTES = 1024 * 1024;

type Database = Level<string, Uint8Array>;
type Batch = ReturnType<Database['batch']>;

type Positions = Pick<StoreMetaContent, 'hardState' | 'compacted' | 'applied'>;

/** The writes that go to the disk together. */
interface PendingBatch {
  readonly batch: Batch;
  readonly tokens: number[];
  /** Whether one of them must not wait. */
  urgent: boolean;
}

/**
 * Opens the LevelDB database at `directory`, creating it if needed, and takes its lock. Throws N3X_CONFIG when another
 * process has it, N3X_CORRUPT when it is damaged, N3X_STORAGE on a disk error. Call {@link LevelStore.load} before the
 * first write.
 */
export async function openStore(directory: string, options: StoreOptions): Promise<LevelStore> {
  await checkDatabase(directory);
  return await openFiles(directory, directory, options);
}

/**
 * Reads the database at `directory` from a temporary copy, because LevelDB rewrites the files that it opens. Throws like
 * {@link openStore}.
 */
export async function readStore(directory: string): Promise<StoredState> {
  await checkDatabase(directory);
  await using stack = new AsyncDisposableStack();
  let copy: string;
  try {
    copy = await mkdtemp(join(tmpdir(), 'n3x-db-'));
    stack.defer(() => rm(copy, { recursive: true }));
    for (const name of await namesIn(directory)) await copyFile(join(directory, name), join(copy, name));
  } catch (cause) {
    const message = `cannot copy ${directory} to ${tmpdir()}, to read it (set TMPDIR to a writable directory with room)`;
    throw new N3xError('N3X_STORAGE', message, { cause });
  }
  const store = await openFiles(copy, directory, { onStored: () => undefined });
  stack.defer(() => store.close());
  return await store.load();
}

async function checkDatabase(directory: string): Promise<void> {
  // Check the lock before the files, because a running process may have half written them.
  const holder = await lockHolder(join(directory, 'LOCK'));
  if (holder !== undefined) throw lockedDatabase(directory, holder);
  await checkDatabaseFiles(directory);
}

/** Opens the files in `location`. Errors name `directory`. */
async function openFiles(location: string, directory: string, options: StoreOptions): Promise<LevelStore> {
  const db: Database = new Level(location, {
    keyEncoding: 'utf8',
    valueEncoding: 'view',
    // Uncompressed table files can be checked before LevelDB touches them.
    compression: false,
    writeBufferSize: WRITE_BUFFER_BYTES,
    cacheSize: CACHE_BYTES,
    blockSize: BLOCK_BYTES,
  });
  try {
    await db.open();
  } catch (error) {
    throw databaseError(directory, error);
  }
  return new LevelStore(db, directory, options);
}

/** The store. A process opens each directory only once. */
export class LevelStore implements StoragePort {
  readonly #db: Database;
  readonly #directory: string;
  readonly #onStored: StoreOptions['onStored'];
  readonly #lingerMs: number;

  #positions: Positions = emptyPositions();
  #log = new StoredLog();
  #records = new StoredRecords();

  #loaded = false;
  #closing = false;
  #initialised = false;
  #pendingBatch: PendingBatch | undefined;
  #lingerTimer: NodeJS.Timeout | undefined;
  /** Whether the start of the next batch is queued as a microtask. */
  #starting = false;
  #inFlight: Promise<void> | undefined;
  #failure: StorageFailure | undefined;

  /** Use {@link openStore}. */
  constructor(db: Database, directory: string, options: StoreOptions) {
    this.#db = db;
    this.#directory = directory;
    this.#onStored = options.onStored;
    this.#lingerMs = options.lingerMs ?? DEFAULT_LINGER_MS;
  }

  /** Whether anything was ever written. Known after `load`. */
  get initialised(): boolean {
    return this.#initialised;
  }

  /** Whether the database holds anything, readable or not. Throws N3X_CORRUPT or N3X_STORAGE. */
  async isUsed(): Promise<boolean> {
    try {
      return (await this.#db.keys({ limit: 1 }).all()).length > 0;
    } catch (error) {
      throw databaseError(this.#directory, error);
    }
  }

  /** Index of the last log entry, whether written or still on its way. */
  get lastIndex(): LogIndex {
    return this.#log.lastIndex;
  }

  /**
   * Reads everything back and verifies checksums, contiguity and completeness. No write may be in progress. Throws
   * N3X_CORRUPT naming the problem, or N3X_STORAGE.
   */
  async load(): Promise<StoredState> {
    assert(this.#pendingBatch === undefined && this.#inFlight === undefined, 'load while a write is under way');
    const loaded = await loadStore(this.#db, this.#directory);
    this.#adoptLoaded(loaded);
    this.#loaded = true;
    return { ...this.#positions, entries: loaded?.entries ?? [], records: loaded?.records ?? new Map() };
  }

  /**
   * Implements `StoragePort`. The write is encoded immediately, so the caller may change its content as soon as this
   * returns.
   */
  write(write: StorageWrite): void {
    assert(this.#loaded && !this.#closing, 'write to a store that is not loaded, or closed');
    const collecting = this.#currentBatch();
    collecting.tokens.push(write.token);
    // After a failure, nothing more is written. The write only gets its completion, with that failure.
    if (this.#failure === undefined) this.#add(collecting.batch, write);
    if (write.sync || this.#failure !== undefined) collecting.urgent = true;
    this.#schedule();
  }

  /**
   * Fills an empty store with `snapshot`, or only records that it was set up. Durable when it resolves. Throws
   * N3X_STORAGE on a disk error.
   */
  async initialise(snapshot?: StorageWrite['snapshot']): Promise<void> {
    assert(this.#loaded && !this.#initialised, 'initialise a store that is in use');
    if (snapshot === undefined) return await this.writeNow({});
    const { index, term } = snapshot.meta;
    await this.writeNow({ snapshot, hardState: { term, vote: 0, commit: index } });
  }

  /** Writes while no loop runs. Durable when it resolves. Throws N3X_STORAGE on a disk error. */
  async writeNow(write: Omit<StorageWrite, 'token' | 'sync'>): Promise<void> {
    this.#throwIfFailed();
    const collecting = this.#currentBatch();
    this.#add(collecting.batch, { token: 0, sync: true, ...write });
    collecting.urgent = true;
    this.#schedule();
    await this.#idle();
    this.#throwIfFailed();
  }

  /**
   * Removes everything, readable or not. This is not atomic: the caller records, outside of the store, that the content
   * is void. Throws N3X_STORAGE on a disk error.
   */
  async wipe(): Promise<void> {
    await this.#idle();
    this.#throwIfFailed();
    try {
      await this.#db.clear();
      // `clear` is not synced itself. A synced write also makes everything before it in the same log durable.
      await this.#db.batch([{ type: 'del', key: META_KEY }], { sync: true });
    } catch (error) {
      throw databaseError(this.#directory, error);
    }
    this.#adoptLoaded(undefined);
    this.#loaded = true;
  }

  /** Completes pending writes, then closes the database and releases its lock. */
  async close(): Promise<void> {
    if (this.#closing) return;
    this.#closing = true;
    if (this.#pendingBatch !== undefined) {
      this.#pendingBatch.urgent = true;
      this.#schedule();
    }
    await this.#idle();
    await this.#db.close();
  }

  #throwIfFailed(): void {
    if (this.#failure !== undefined) throw databaseError(this.#directory, new Error(this.#failure.message));
  }

  #adoptLoaded(loaded: LoadedStore | undefined): void {
    this.#initialised = loaded !== undefined;
    const { hardState, compacted, applied } = loaded?.meta ?? emptyPositions();
    this.#positions = { hardState, compacted, applied };
    this.#log = loaded?.log ?? new StoredLog();
    this.#records = loaded?.applied ?? new StoredRecords();
  }

  #currentBatch(): PendingBatch {
    this.#pendingBatch ??= { batch: this.#db.batch(), tokens: [], urgent: false };
    return this.#pendingBatch;
  }

  /** Starts the collected batch if the disk is idle, or schedules it. */
  #schedule(): void {
    const collecting = this.#pendingBatch;
    if (collecting === undefined || this.#inFlight !== undefined || this.#starting) return;
    if (collecting.urgent) {
      clearTimeout(this.#lingerTimer);
      this.#lingerTimer = undefined;
      this.#starting = true;
      // Later writes of the same turn still join the batch, and no completion comes from inside `write`.
      queueMicrotask(() => this.#start());
    } else {
      this.#lingerTimer ??= setTimeout(() => {
        this.#lingerTimer = undefined;
        if (this.#pendingBatch !== undefined) this.#pendingBatch.urgent = true;
        this.#schedule();
      }, this.#lingerMs);
    }
  }

  #start(): void {
    this.#starting = false;
    const collecting = this.#pendingBatch;
    assert(collecting !== undefined && this.#inFlight === undefined, 'two batches under way');
    this.#pendingBatch = undefined;
    this.#inFlight = this.#writeBatch(collecting);
  }

  async #writeBatch({ batch, tokens }: PendingBatch): Promise<void> {
    let outcome: StorageOutcome = this.#failure ?? { ok: true };
    const { hardState, compacted, applied } = this.#positions;
    const { firstResult, tally } = this.#records;
    const content: StoreMetaContent = {
      hardState,
      compacted,
      applied,
      log: this.#log.tally.value(),
      records: tally.value(),
    };
    if (firstResult !== undefined) content.firstResult = firstResult;
    const meta = sealMeta(META_KEY, content);
    try {
      if (this.#failure === undefined) {
        batch.put(META_KEY, meta.bytes);
        await batch.write({ sync: true });
        this.#initialised = true;
      } else {
        await batch.close();
      }
    } catch (error) {
      outcome = this.#failure = storageFailure(error);
    }
    this.#inFlight = undefined;
    this.#schedule();
    if (tokens.length > 0) this.#onStored(tokens.map((token) => ({ token, outcome })));
  }

  async #idle(): Promise<void> {
    while (this.#starting || this.#inFlight !== undefined || this.#pendingBatch !== undefined) {
      if (this.#inFlight !== undefined) await this.#inFlight;
      else await new Promise<void>((resolve) => setImmediate(resolve));
    }
  }

  #add(batch: Batch, { snapshot, entries, hardState, applied, compact }: StorageWrite): void {
    const positions = this.#positions;
    if (snapshot !== undefined) {
      const { index, term } = snapshot.meta;
      this.#log.reset(batch, index);
      // Puts follow the deletes of the same batch, so deleting a record that stays is fine.
      this.#records.clear(batch);
      this.#records.change(batch, snapshot.records);
      positions.compacted = { index, term };
      positions.applied = copyMeta(snapshot.meta);
    }
    if (entries?.[0] !== undefined) {
      assert(entries[0].index > positions.compacted.index, 'no entry replaces a compacted one');
      this.#log.append(batch, entries);
    }
    if (hardState !== undefined) positions.hardState = { ...hardState };
    if (applied !== undefined) {
      assert(applied.meta.index >= positions.applied.index, `applied index moves back to ${applied.meta.index}`);
      if (applied.replacesAll) this.#records.clear(batch);
      this.#records.change(batch, applied.changes);
      positions.applied = copyMeta(applied.meta);
    }
    if (compact !== undefined && compact.index > positions.compacted.index) {
      const { index, term } = compact;
      assert(index <= positions.applied.index && index <= this.lastIndex, `compact to ${index} of ${this.lastIndex}`);
      this.#log.compact(batch, index);
      positions.compacted = { index, term };
    }
  }
}

function emptyPositions(): Positions {
  return {
    hardState: { term: 0, vote: 0, commit: 0 },
    compacted: { index: 0, term: 0 },
    applied: {
      index: 0,
      term: 0,
      confState: { voters: [], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false },
    },
  };
}

/** A copy that fits the schema of the store's record: mutable arrays and no extra fields. */
function copyMeta({ index, term, confState }: SnapshotMeta): StoreMetaContent['applied'] {
  return {
    index,
    term,
    confState: {
      voters: [...confState.voters],
      votersOutgoing: [...confState.votersOutgoing],
      learners: [...confState.learners],
      learnersNext: [...confState.learnersNext],
      autoLeave: confState.autoLeave,
    },
  };
}
