/** What all runs of restic on one host share. */
import { join } from 'node:path';
import { describeError } from '@n3x/core/base/errors';
import type { JournalPort } from '@n3x/core/ports/journal';
import type { KeyFiles } from './keys/key-files.ts';
import { LockWatch } from './locks.ts';
import { OwnRuns } from './own-runs.ts';

/** Times in ms. */
export interface ResticLimits {
  /** A foreign lock counts as dead when it has not been renewed for this long. restic itself uses the same time. */
  readonly staleMs: number;
  /** How long a run waits for a lock. It is longer than `staleMs`, so that a run outlasts a dead lock. */
  readonly lockWaitMs: number;
  /** A run is aborted when it has made no progress for this long. That is before others may remove its lock. */
  readonly stallMs: number;
  /** The shorter stall limit for a backup to a full disk, where restic 0.18 may wait for ever without any output. */
  readonly fullMs: number;
}

const LIMITS: ResticLimits = { staleMs: 30 * 60_000, lockWaitMs: 35 * 60_000, stallMs: 15 * 60_000, fullMs: 60_000 };

/** This host, as its runs of restic need it. */
export interface ResticHost {
  readonly name: string;
  /** A folder for n3xd alone. It may not exist yet. */
  readonly directory: string;
  readonly limits: ResticLimits;
  readonly journal: Pick<JournalPort, 'log'>;
  /** The restic processes that this host has started, which tell its own locks from those of others. */
  readonly runs: OwnRuns;
  readonly locks: LockWatch;
  /** Absent on a host without a cluster, which can only use files. */
  readonly keyFiles?: KeyFiles;
}

/** The `directory` of the host with this data directory. */
export function resticDirectory(dataDir: string): string {
  return join(dataDir, 'backups');
}

/** Creates the shared state, once for each start of n3xd. `shorter` overrides limits. */
export function resticHost(
  name: string,
  directory: string,
  journal: ResticHost['journal'],
  shorter: Partial<ResticLimits> = {},
): ResticHost {
  const limits = { ...LIMITS, ...shorter };
  const runs = new OwnRuns(join(directory, 'runs.json'), (error) =>
    journal.log('warn', 'backup.runsNotRecorded', { error: describeError(error) }),
  );
  return { name, directory, limits, journal, runs, locks: new LockWatch(runs, limits.staleMs) };
}

/** The folder of restic's caches. */
export function cacheOf({ directory }: ResticHost): string {
  return join(directory, 'cache');
}

/** A limit, for a message. */
export function limitText(ms: number): string {
  return ms < 120_000 ? `${Math.round(ms / 1000)} s` : `${Math.round(ms / 60_000)} minutes`;
}
