/**
 * Looks up the user as whom Nix evaluates flakes (`nix.user`). Evaluation copies files into the store, where everyone
 * can read them, so as root it could expose any file of the host.
 */

import { userInfo } from 'node:os';
import { readFile } from '../base/disk.ts';
import { ownHome } from '../base/exec.ts';
import { DriverFailure } from '../base/failure.ts';

/** A user of this host. */
export interface NixUser {
  readonly name: string;
  readonly uid: number;
  readonly gid: number;
  readonly home: string;
}

/** The user `name`. Undefined when that is n3xd's own. Rejects with a `DriverFailure` if n3xd cannot work as that user. */
export async function findNixUser(name: string | undefined, database = '/etc/passwd'): Promise<NixUser | undefined> {
  const own = userInfo();
  if (name === undefined || name === own.username) return undefined;
  const refuse = (why: string): DriverFailure =>
    new DriverFailure('HostError', `nix.user is ${name}, but ${why}`, true);
  const line = (await readFile(database, 'utf8')).split('\n').find((entry) => entry.startsWith(`${name}:`));
  if (line === undefined) throw refuse('this host has no such user: create it, or change nix.user');
  if (own.uid !== 0) {
    throw Object.assign(refuse(`n3xd runs as ${own.username}, and only root can work as another user`), {
      code: 'EPERM',
    });
  }
  const [, , uid, gid, , home = '/'] = line.split(':');
  return { name, uid: Number(uid), gid: Number(gid), home };
}

/** Environment variables that differ between users. Without a user, they are for n3xd's own. */
export function userEnvironment(user: NixUser | undefined): Record<string, string> {
  if (user === undefined) return { HOME: ownHome() };
  return { HOME: user.home, USER: user.name, LOGNAME: user.name };
}
