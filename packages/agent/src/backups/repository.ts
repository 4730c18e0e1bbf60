/** Work on a whole repository: checks and prunes. */
import { N3xError } from '@n3x/core/base/errors';
import { type Restic, ResticError } from './restic.ts';

/** Most snapshots in one command line. */
const FORGET_MAX = 500;

/** Checks the structure of a repository, and with `readsData` all its data. Rejects with `N3X_CORRUPT` for damage. */
export async function checkRepository(restic: Restic, readsData: boolean): Promise<void> {
  await restic.open();
  try {
    await restic.run(['check', '--quiet', ...(readsData ? ['--read-data'] : [])]);
  } catch (error) {
    if (!(error instanceof ResticError) || /locked/.test(error.said)) throw error;
    throw new N3xError('N3X_CORRUPT', `the repository of ${restic.target.name} is damaged: ${error.said}`);
  }
}

/** Deletes these snapshots, if any, and then all data that nothing refers to. */
export async function forget(restic: Restic, ids: readonly string[]): Promise<void> {
  for (let at = 0; at < ids.length; at += FORGET_MAX) {
    await restic.run(['forget', '--quiet', ...ids.slice(at, at + FORGET_MAX)]);
  }
  await restic.run(['prune', '--quiet']);
}
