/**
 * Reads a whole store back and refuses anything that differs from what was written. A run is one value with several
 * consecutive log entries or results of requests. A tally counts the values of a group and sums their checksums.
 */
import { requestKey } from '@n3x/core/machine/state/record';
import type { Entry } from '@n3x/core/raft/types';
import type { Level } from 'level';
import { decodeEntries, decodeMeta, decodeResults, plainBytes, type StoreMetaContent, unseal } from './codec.ts';
import { firstIndexOf, LOG_RANGE, logKey, META_KEY, RECORD_RANGE, RESULTS_RANGE, recordNameOf } from './keys.ts';
import { corruptStore, databaseError } from './storage-error.ts';
import { type LogRun, StoredLog } from './stored-log.ts';
import { type ResultRun, StoredRecords } from './stored-records.ts';

type Database = Level<string, Uint8Array>;

/** Values read in one call of the iterator. */
const READ_BATCH = 512;

/** The content of a store, and what is needed to change it. */
export interface LoadedStore {
  readonly meta: StoreMetaContent;
  readonly entries: readonly Entry[];
  readonly log: StoredLog;
  /**
   * The records of the applied state, by name: first the single ones, then the results from runs, each in the order of
   * their keys.
   */
  readonly records: ReadonlyMap<string, Uint8Array>;
  readonly applied: StoredRecords;
}

/**
 * Reads everything. Undefined when the store was never written. Throws N3X_CORRUPT naming the record, or N3X_STORAGE
 * when the disk cannot be read.
 */
export async function loadStore(db: Database, directory: string): Promise<LoadedStore | undefined> {
  const meta = await loadMeta(db, directory);
  return meta && { meta, ...(await loadLog(db, directory, meta)), ...(await loadRecords(db, directory, meta)) };
}

async function loadLog(
  db: Database,
  directory: string,
  { compacted, log: tally }: StoreMetaContent,
): Promise<Pick<LoadedStore, 'entries' | 'log'>> {
  const entries: Entry[] = [];
  const runs: LogRun[] = [];
  for await (const [key, value] of readRange(db, directory, LOG_RANGE)) {
    const opened = unseal(key, value);
    if (opened === undefined) throw corruptStore(directory, key, 'fails its checksum');
    const first = firstIndexOf(key);
    const run = first === undefined ? undefined : decodeEntries(first, opened.payload);
    if (first === undefined || run === undefined) throw corruptStore(directory, key, 'is not a log entry');
    const expected = compacted.index + entries.length + 1;
    if (first > expected) throw corruptStore(directory, logKey(expected), 'is missing');
    // Where runs overlap, the later one replaces the entries from its first index on.
    entries.length = Math.max(0, first - compacted.index - 1);
    for (const entry of run) if (entry.index > compacted.index) entries.push(entry);
    runs.push({ first, crc: opened.crc });
  }
  let previousTerm = compacted.term;
  for (const { index, term } of entries) {
    if (term < previousTerm) throw corruptStore(directory, logKey(index), `has term ${term} after ${previousTerm}`);
    previousTerm = term;
  }
  const log = new StoredLog(runs, compacted.index + entries.length);
  if (!log.tally.equals(tally)) throw corruptStore(directory, 'the log', 'is not the last version written');
  return { entries, log };
}

async function loadRecords(
  db: Database,
  directory: string,
  { firstResult = 0, records: tally }: StoreMetaContent,
): Promise<Pick<LoadedStore, 'records' | 'applied'>> {
  const records = new Map<string, Uint8Array>();
  const crcs = new Map<string, number>();
  for await (const [key, value] of readRange(db, directory, RECORD_RANGE)) {
    const opened = unseal(key, value);
    if (opened === undefined) throw corruptStore(directory, key, 'fails its checksum');
    records.set(recordNameOf(key), plainBytes(opened.payload));
    crcs.set(recordNameOf(key), opened.crc);
  }
  // Read the runs of results last, because they are newer than any result that is stored as a single record.
  const runs: ResultRun[] = [];
  for await (const [key, value] of readRange(db, directory, RESULTS_RANGE)) {
    const opened = unseal(key, value);
    if (opened === undefined) throw corruptStore(directory, key, 'fails its checksum');
    const first = firstIndexOf(key);
    const kept = decodeResults(opened.payload)?.filter(({ index }) => index >= firstResult);
    if (first === undefined || kept === undefined) throw corruptStore(directory, key, 'is not a run of results');
    for (const result of kept) records.set(requestKey(result.index), result.value);
    runs.push({ first, crc: opened.crc, kept: kept.map(({ index }) => index) });
  }
  const applied = new StoredRecords(crcs, runs);
  if (!applied.tally.equals(tally)) {
    throw corruptStore(directory, 'the applied state', 'is not the last version written');
  }
  return { records, applied };
}

async function loadMeta(db: Database, directory: string): Promise<StoreMetaContent | undefined> {
  let value: Uint8Array | undefined;
  try {
    value = await db.get(META_KEY);
  } catch (error) {
    throw databaseError(directory, error);
  }
  if (value === undefined) {
    for await (const [key] of readRange(db, directory, {})) {
      throw corruptStore(directory, META_KEY, `is missing although ${key} exists`);
    }
    return undefined;
  }
  const opened = unseal(META_KEY, value);
  if (opened === undefined) throw corruptStore(directory, META_KEY, 'fails its checksum');
  const meta = decodeMeta(opened.payload);
  if (meta === undefined) throw corruptStore(directory, META_KEY, 'is not in a known format');
  if (meta.applied.index < meta.compacted.index) {
    throw corruptStore(directory, META_KEY, 'claims that entries were dropped before they were applied');
  }
  return meta;
}

async function* readRange(
  db: Database,
  directory: string,
  range: { readonly gte?: string; readonly lt?: string },
): AsyncGenerator<[string, Uint8Array]> {
  const iterator = db.iterator({ ...range, fillCache: false });
  try {
    for (;;) {
      let batch: [string, Uint8Array][];
      try {
        batch = await iterator.nextv(READ_BATCH);
      } catch (error) {
        throw databaseError(directory, error);
      }
      if (batch.length === 0) return;
      yield* batch;
    }
  } finally {
    await iterator.close();
  }
}
