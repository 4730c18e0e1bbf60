/**
 * Opens the data directory of any release for n3xd. Its state may be below the floor (`old-entries.ts`). If the log has the
 * committed entry that raises the format, it is only behind, and is brought up to that entry. Otherwise the directory is
 * "old", and needs `n3xd recover`.
 */
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { COMMAND_FORMATS } from '@n3x/core/machine/command';
import type { StoredState } from '@n3x/core/ports/storage';
import type { LogIndex } from '@n3x/core/raft/types';
import {
  type DataDirectory,
  type DataDirectoryOptions,
  openDataDirectory,
  readOlderLayout,
} from '../store/data-directory.ts';
import { applyOldEntries, oldFormatOf } from './old-entries.ts';

const [FLOOR] = COMMAND_FORMATS;

/** The store with the entries up to `committed` applied as far as the floor. Undefined if they do not reach it. */
async function atFloor(stored: StoredState, committed: LogIndex): Promise<StoredState | undefined> {
  const advanced = (await applyOldEntries(stored, committed)).stored;
  return oldFormatOf(advanced.records) === undefined ? advanced : undefined;
}

/**
 * The index up to which a raise in the log is committed. A host marks its directory as soon as it has applied the raise,
 * but writes its records and its commit index later.
 */
function committedIn({ isMarked, stored }: DataDirectory): LogIndex {
  return isMarked ? Number.POSITIVE_INFINITY : stored.hardState.commit;
}

/** Whether n3xd refuses this directory. */
export async function isOld(data: DataDirectory): Promise<boolean> {
  return (await atFloor(data.stored, committedIn(data))) === undefined;
}

/**
 * Stores the state at the floor, and marks the directory. False if the entries up to `committed` do not reach the floor,
 * and then nothing is written.
 */
export async function reachFloor(data: DataDirectory, committed = committedIn(data)): Promise<boolean> {
  const stored = await atFloor(data.stored, committed);
  if (stored === undefined) return false;
  await data.raiseFormat(FLOOR);
  if (stored !== data.stored) await data.advance(stored);
  return true;
}

function oldDirectoryError(path: string, { records }: StoredState): N3xError {
  const format = oldFormatOf(records);
  return new N3xError(
    ERROR_CODES.version,
    `${path} is in the old command format ${format}: run "n3xd recover" on this host, which upgrades it and leaves VMs and disks alone`,
    { details: { directory: path, format } },
  );
}

/** Like `openDataDirectory`. Throws `N3X_VERSION` for an old directory, and leaves it as it is. */
export async function openMigrated(path: string, options: DataDirectoryOptions): Promise<DataDirectory> {
  const older = await readOlderLayout(path, options.n3xVersion);
  if (older !== undefined && (await atFloor(older, older.hardState.commit)) === undefined) {
    throw oldDirectoryError(path, older);
  }
  const data = await openDataDirectory(path, options);
  try {
    if (!(await reachFloor(data))) throw oldDirectoryError(path, data.stored);
    return data;
  } catch (error) {
    await data.close();
    throw error;
  }
}
