/** Checks that this host has the files that it needs to use each backup target. It contacts no server. */

import { join } from 'node:path';
import { N3xError } from '@n3x/core/base/errors';
import type { BackupTarget } from '@n3x/core/model/backup/backup-target';
import { accessTo, checkTargetFiles } from '../../../backups/credentials.ts';
import { heldParts } from '../../../backups/keys/key-files.ts';
import type { Target } from '../../../backups/keys/target.ts';
import { resticDirectory } from '../../../backups/restic-host.ts';
import { withStandIns } from '../../../backups/stand-ins.ts';
import { exists } from '../../../base/files.ts';
import { withDeadline } from '../../../base/waiting.ts';
import { type CheckResult, ok, warn } from '../survey/check-result.ts';
import type { Survey } from '../survey/survey.ts';

/** Time limit in ms for reading a target's files, which may be on a NAS that hangs. */
const READ_TIMEOUT_MS = 5_000;

async function problemOf(target: Target, host: string, isAgent: boolean): Promise<string | undefined> {
  const { settings } = target;
  const { repository } = settings;
  const held = heldParts(target, isAgent);
  const checkFiles = async (): Promise<string | undefined> => {
    if (held.length === 0) await accessTo(settings, host);
    else await checkTargetFiles(settings, host, held);
    const isThere = !repository.startsWith('/') || (await exists(join(repository, 'config')));
    return isThere ? undefined : `there is no repository at ${repository} on host ${host}: mount its disk`;
  };
  try {
    return await withDeadline(checkFiles(), READ_TIMEOUT_MS, 'reading its files', () => undefined);
  } catch (error) {
    if (error instanceof N3xError) return error.message;
    throw error;
  }
}

/** The verdict on the files of one target. */
export async function targetFiles(
  { subject: { config } }: Survey,
  target: BackupTarget,
  isAgent: boolean,
): Promise<CheckResult> {
  const { name } = target;
  const configuredProblem = await problemOf(target, config.name, isAgent);
  // After a cluster restore, this host may use the files given to that command in place of the configured ones.
  const effectiveTarget = await withStandIns(resticDirectory(config.dataDir), target);
  const problem =
    effectiveTarget === target ? configuredProblem : await problemOf(effectiveTarget, config.name, isAgent);
  if (problem !== undefined) return warn(`this host cannot use backup target ${name}: ${problem}`);
  if (configuredProblem === undefined) return ok('this host can open the files of each backup target');
  return warn(
    `backup target ${name} works here only with the files that were given to cluster restore: ${configuredProblem}`,
  );
}
