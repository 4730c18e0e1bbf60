/** What the work of a job gets, and what it returns. */
import type { Duplex } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { N3xError } from '@n3x/core/base/errors';
import type { BackupCommand } from '@n3x/core/machine/backup/commands';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { BackupJob } from '@n3x/core/model/backup-job';
import type { Cluster } from '@n3x/core/model/cluster';
import type { SnapshotImages } from '../drivers/storage/pools/snapshot-images.ts';
import type { VolumeStore } from '../drivers/storage/volumes/volume-store.ts';
import type { Restic } from './restic.ts';

/** Time in ms between two looks at the state. */
const LOOK_MS = 100;

/** One run of a job. */
export interface Work {
  readonly job: BackupJob;
  readonly cluster: Cluster;
  /** Aborts when the job is cancelled, or n3xd ends. */
  readonly signal: AbortSignal;
  readonly store: VolumeStore;
  readonly images: SnapshotImages;
  state(): ClusterState;
  /** The repository of the job. */
  restic(): Restic;
  /** The folder in which a backup may stage pieces. */
  stage(pool: string | undefined): string;
  /** Waits for the client of an export or import. */
  client(): Promise<Duplex>;
  /** Adds to the progress. Throws when the signal has aborted. */
  count(bytes: number): void;
  /** Starts the VM of a test. */
  boot(): Promise<void>;
}

/** The result of a job that went well. */
export type Done = Pick<BackupCommand<'backupEnd'>, 'message' | 'made' | 'isUntidy'>;

/** Waits until `look` finds something in the state. Rejects after `limitMs`. `what` says what did not happen. */
export async function until<T>(
  work: Work,
  what: string,
  limitMs: number,
  look: (state: ClusterState) => T | undefined,
): Promise<T> {
  for (const dueMs = performance.now() + limitMs; performance.now() < dueMs; ) {
    const found = look(work.state());
    if (found !== undefined) return found;
    await sleep(LOOK_MS, undefined, { signal: work.signal });
  }
  throw new N3xError('N3X_TIMEOUT', `${what} within ${Math.round(limitMs / 60_000)} minutes`);
}

/** Bytes for people. */
export function sizeText(bytes: number): string {
  if (bytes < 1_048_576) return `${Math.ceil(bytes / 1024)} KiB`;
  return bytes < 1024 ** 3 ? `${(bytes / 1_048_576).toFixed(1)} MiB` : `${(bytes / 1024 ** 3).toFixed(1)} GiB`;
}
