/**
 * Explains the failure to build from a Git repository that another user owns. Git, and therefore Nix, refuses to read
 * such a repository, because its settings could run programs.
 */

import { userInfo } from 'node:os';
import { join } from 'node:path';
import querystring from 'node:querystring';
import { stat } from '../base/disk.ts';
import { DriverFailure } from '../base/failure.ts';
import { isMissing } from '../base/files.ts';
import type { NixUser } from './nix-user.ts';

/** The local repository in a reference. */
export function repositoryOf(ref: string): string | undefined {
  const path = /^git\+file:(?:\/\/)?(\/[^?#]*)/.exec(ref)?.[1];
  return path === undefined ? undefined : querystring.unescape(path);
}

/**
 * Returns a failure with advice if the local repository in `ref` belongs to someone other than the user who builds.
 * Undefined if that user owns it, or there is no such repository.
 */
export async function foreignRepositoryFailure(ref: string, user?: NixUser): Promise<DriverFailure | undefined> {
  const path = repositoryOf(ref);
  if (path === undefined) return undefined;
  for (const entry of ['.git', '.']) {
    try {
      const { uid } = await stat(join(path, entry));
      const reader = user ?? { name: userInfo().username, uid: userInfo().uid };
      if (uid === reader.uid) continue;
      const message = `Git refuses to read the repository ${path}: it belongs to user id ${uid}, and n3xd builds as ${reader.name}. Run \`git config --global --add safe.directory ${path}\` as ${reader.name} on this host, or use path:${path}, which copies the whole directory`;
      return new DriverFailure('FlakeNotFound', message, false);
    } catch (error) {
      if (!isMissing(error)) throw error;
    }
  }
  return undefined;
}
