/**
 * Keys of the database. A prefix tells the groups apart:
 *
 * | key                   | holds                                                       |
 * | --------------------- | ----------------------------------------------------------- |
 * | `m!store`             | hard state, positions and tallies; rewritten by every batch |
 * | `l!<16 hex digits>`   | a run of log entries from that index on                     |
 * | `r!<16 hex digits>`   | a run of results of requests from that index on             |
 * | `s!<record key>`      | any other record of the applied state                       |
 *
 * Values carry their checksum; see `codec.ts`.
 */
import { assert } from '@n3x/core/base/assert';
import type { LogIndex } from '@n3x/core/raft/types';

/** Collects changes of the database, as a batch does. */
export interface Changes {
  put(key: string, value: Uint8Array): unknown;
  del(key: string): unknown;
}

/** The one record about the store itself. */
export const META_KEY = 'm!store';

const LOG_PREFIX = 'l!';
const RESULTS_PREFIX = 'r!';
const RECORD_PREFIX = 's!';
const INDEX_DIGITS = 16;

/** Bounds of all log keys, for an iterator. `"` is the character after `!`. */
export const LOG_RANGE = { gte: 'l!', lt: 'l"' } as const;

/** Bounds of all runs of results, for an iterator. */
export const RESULTS_RANGE = { gte: 'r!', lt: 'r"' } as const;

/** Bounds of all record keys, for an iterator. */
export const RECORD_RANGE = { gte: 's!', lt: 's"' } as const;

/**
 * The key of a run: a value that holds several consecutive entries or results. The index is padded, so keys sort like
 * indexes.
 */
function runKey(prefix: string, index: LogIndex): string {
  assert(Number.isSafeInteger(index) && index > 0, 'a run begins at an index of the log');
  return prefix + index.toString(16).padStart(INDEX_DIGITS, '0');
}

/** The key of the entries from `index` on. */
export function logKey(index: LogIndex): string {
  return runKey(LOG_PREFIX, index);
}

/** The key of the results from `index` on. */
export function resultsKey(index: LogIndex): string {
  return runKey(RESULTS_PREFIX, index);
}

/** The index in the key of a run. Undefined for other keys. */
export function firstIndexOf(key: string): LogIndex | undefined {
  const index = /^[lr]![0-9a-f]{16}$/.test(key) ? Number.parseInt(key.slice(-INDEX_DIGITS), 16) : 0;
  return Number.isSafeInteger(index) && index > 0 ? index : undefined;
}

/** The key under which the record `name` is stored. */
export function recordKey(name: string): string {
  return RECORD_PREFIX + name;
}

/** The name of the record stored under `key`, which must be in {@link RECORD_RANGE}. */
export function recordNameOf(key: string): string {
  assert(key.startsWith(RECORD_PREFIX), `record key ${key}`);
  return key.slice(RECORD_PREFIX.length);
}
