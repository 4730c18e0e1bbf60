/** Reads a backup of the cluster's state. */
import { createReadStream } from 'node:fs';
import { type BackupHeader, BackupReader } from '@n3x/core/api/backup-file';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { COMMAND_FORMATS } from '@n3x/core/machine/command';
import { ClusterState } from '@n3x/core/machine/state/state';
import { liftToFloor } from '@n3x/core/recovery/lift';

/** A complete, verified backup. */
export interface LoadedBackup {
  readonly header: BackupHeader;
  readonly records: readonly (readonly [string, Uint8Array])[];
}

/** Reads and checks a backup. Throws `N3X_INVALID`, `N3X_CORRUPT` or `N3X_VERSION`. */
export function loadBackup(path: string): Promise<LoadedBackup> {
  return readBackup(path, createReadStream(path));
}

/** Like {@link loadBackup}, for content that is passed in. `path` only names it in errors. */
export async function readBackup(
  path: string,
  chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
): Promise<LoadedBackup> {
  const records: (readonly [string, Uint8Array])[] = [];
  const reader = new BackupReader({ name: path, onRecord: (record) => records.push(record) });
  try {
    for await (const chunk of chunks) reader.push(chunk);
  } catch (cause) {
    if (cause instanceof N3xError) throw cause;
    throw new N3xError(ERROR_CODES.invalid, `cannot read ${path}`, { details: { path }, cause });
  }
  return { header: reader.end(), records };
}

/** The state in a backup of any release, ready for today's rules. Throws `N3X_VERSION` if `source` is from a newer build. */
export function stateOf({ header, records }: LoadedBackup, source: string): ClusterState {
  const { commandFormat, n3xVersion } = header;
  const [, newest] = COMMAND_FORMATS;
  if (commandFormat > newest) {
    throw new N3xError(
      ERROR_CODES.version,
      `${source} comes from a cluster with command format ${commandFormat}, and this n3xd reads formats up to ${newest}: use n3x ${n3xVersion}`,
    );
  }
  const state = ClusterState.fromRecords(header.index, records);
  liftToFloor(state, Date.now());
  return state;
}
