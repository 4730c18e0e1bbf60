/** Planted bugs of storage: the content and order of writes, their durability, and the content of snapshots. */
import type { StorageWrite } from '@n3x/core/ports/storage';
import type { Tampering } from '../world/tampering.ts';
import { bug, type Mutation } from './mutation.ts';

/** A token that the loop never uses. */
const NO_TOKEN = -1;

/** Splits a write into several ones. The last one must keep the token. */
function inPieces(split: (write: StorageWrite) => readonly StorageWrite[]): Tampering {
  return {
    ports: (_host, ports) => ({
      ...ports,
      storage: {
        write: (write) => {
          for (const piece of split(write)) ports.storage.write(piece);
        },
      },
    }),
  };
}

/** The planted bugs of the write path. */
export const STORAGE_MUTATIONS: readonly Mutation[] = [
  bug(
    'term-and-vote-left-out',
    'a write with entries leaves term and vote out',
    { budget: 300, workload: 'writes' },
    {
      find: 'const hardState = write.hardState ?? this.#commitToWrite;',
      replace: 'const hardState = write.entries === undefined ? write.hardState : undefined;',
    },
  ),
  bug(
    'vote-not-synced',
    'a write of term and vote alone is not synced',
    { budget: 20, workload: 'idle' },
    { find: 'sync: true,', replace: 'sync: entries.length > 0,' },
  ),
  bug(
    'entries-not-synced',
    'a write of entries alone is not synced',
    { budget: 20, workload: 'writes' },
    { find: 'sync: true,', replace: 'sync: promises || snapshot !== null,' },
  ),
  bug('records-apart-from-their-index', 'the applied records and their index are two writes', {
    budget: 40,
    workload: 'writes',
    make: () =>
      inPieces((write) => {
        const { applied } = write;
        if (applied === undefined || applied.changes.length === 0) return [write];
        const records = { meta: applied.meta, changes: [] };
        return [
          { token: NO_TOKEN, sync: false, applied: records },
          { ...write, applied },
        ];
      }),
  }),
  bug('commit-index-ahead-of-its-entries', 'the commit index is written before the entries that it is of', {
    budget: 100,
    workload: 'writes',
    profile: 'slow-disks',
    make: () =>
      inPieces((write) => {
        const { hardState, ...rest } = write;
        if (hardState === undefined || write.entries === undefined) return [write];
        return [{ token: NO_TOKEN, sync: false, hardState }, rest];
      }),
  }),
  bug(
    'overtaken-write-counted',
    'the end of a write counts also for entries that replaced what it wrote',
    { budget: 200, workload: 'writes', profile: 'slow-disks' },
    {
      find: 'index < this.#offset || this.term(index) !== term',
      replace: 'index < this.#offset || index > (this.lastIndex() ?? 0)',
    },
  ),
  bug(
    'replacement-not-written',
    'entries that replace others which are on their way to the disk are not written',
    { budget: 100, workload: 'writes', profile: 'slow-disks' },
    { find: 'this.#offsetInProgress = Math.min(this.#offsetInProgress, first.index);', replace: '' },
  ),
  bug(
    'failed-write-taken-for-done',
    'a write that failed counts as durable',
    { budget: 60, workload: 'writes' },
    { find: 'if (!outcome.ok) {', replace: "if (!outcome.ok && outcome.reason === 'readOnly') {" },
  ),
  bug(
    'log-never-compacted',
    'old entries are never dropped',
    { profile: 'calm', durationMs: 40_000, budget: 10, workload: 'writes' },
    { find: 'const tooMany = applied - first + 1 > compactAfterEntries;', replace: 'const tooMany = applied < 0;' },
  ),
];
