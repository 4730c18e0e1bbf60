/** Opens the data directory of a host whose n3xd is stopped. While it is open, n3xd cannot start. */

import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import type { Replayed } from '@n3x/core/recovery/replay';
import type { RecoveryReport } from '@n3x/core/recovery/report';
import { survey } from '@n3x/core/recovery/survey';
import { readdir } from '../base/disk.ts';
import { errorCode } from '../base/files.ts';
import { N3X_VERSION } from '../base/version.ts';
import { replayAnyLog } from '../migrations/old-entries.ts';
import { type DataDirectory, openDataDirectory } from '../store/data-directory.ts';
import type { ClusterMembership } from '../store/identity.ts';

/** Whether `path` is a data directory of n3xd. A missing directory is not. */
export async function isDataDirectory(path: string): Promise<boolean> {
  try {
    return (await readdir(path)).includes('identity.json');
  } catch (cause) {
    const code = errorCode(cause);
    if (code === 'ENOENT') return false;
    throw new N3xError(ERROR_CODES.storage, `cannot read ${path}`, { details: { path }, cause });
  }
}

/**
 * Opens a data directory, new or existing. Throws like `openDataDirectory`, and says what to do when n3xd is running.
 */
export async function openStopped(path: string): Promise<DataDirectory> {
  try {
    return await openDataDirectory(path, { n3xVersion: N3X_VERSION, onStored: () => undefined });
  } catch (error) {
    const pid = error instanceof N3xError ? error.details?.['pid'] : undefined;
    if (typeof pid !== 'number') throw error;
    throw new N3xError(
      ERROR_CODES.config,
      `n3xd is running on ${path} (process ${pid}): stop it first, with "systemctl stop n3xd"; its VMs keep running`,
      // No `cause`: the store's own message would repeat this one.
      { details: { path, pid } },
    );
  }
}

/** A stopped member of a cluster. */
export interface StoppedMember {
  readonly data: DataDirectory;
  /** Which cluster the host belongs to, with its id and name there. */
  readonly membership: ClusterMembership;
  /** The state after its whole log. */
  readonly replayed: Replayed;
  readonly report: RecoveryReport;
}

/** Whether no other host has had a vote since the applied state, so that this host's log is the cluster's. */
export function isOnlyVoter({ membership, replayed }: StoppedMember): boolean {
  return replayed.confStates.every(({ voters, votersOutgoing }) =>
    [...voters, ...votersOutgoing].every((id) => id === membership.hostId),
  );
}

/**
 * Opens the data directory of a member and reads all of it. The caller closes `data`. Throws `N3X_CONFIG` when there is
 * no data directory or n3xd is running, `N3X_NOT_INITIALISED` when the host is in no cluster, `N3X_CORRUPT` when the
 * data is damaged.
 */
export async function openStoppedMember(path: string, nowMs: number): Promise<StoppedMember> {
  if (!(await isDataDirectory(path))) {
    throw new N3xError(
      ERROR_CODES.config,
      `${path} is not a data directory of n3xd: pass the right one with --data-dir, or the configuration file with --config`,
    );
  }
  const data = await openStopped(path);
  try {
    const membership = data.identity.cluster;
    if (membership === undefined) {
      throw new N3xError(
        ERROR_CODES.notInitialised,
        `there is nothing to recover: the host of ${path} belongs to no cluster`,
      );
    }
    const { clusterId, hostId, name } = membership;
    const { peerId } = data.identity;
    const replayed = await replayAnyLog(data.stored, nowMs);
    const report = survey(data.stored, replayed, { clusterId, hostId, name, peerId, n3xVersion: N3X_VERSION, nowMs });
    return { data, membership, replayed, report };
  } catch (error) {
    await data.close();
    throw error;
  }
}
