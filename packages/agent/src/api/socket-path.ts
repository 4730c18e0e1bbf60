/** Creates the Unix socket in the file system, with the right owner and access. */

import { connect, type Server } from 'node:net';
import { dirname } from 'node:path';
import { N3xError } from '@n3x/core/base/errors';
import { chmod, chown, lstat, mkdir, readFile, unlink } from '../base/disk.ts';
import { unlessCode } from '../base/files.ts';
import { SOCKET_PATH_BYTES_MAX } from '../config/schema.ts';

/** Only owner and group may connect. */
const SOCKET_MODE = 0o660;
/** Everything that {@link SOCKET_MODE} does not allow. */
const SOCKET_UMASK = 0o117;

/**
 * Makes `server` listen at `path`. Replaces the socket of a dead process. Refuses with `N3X_CONFIG` if a process
 * answers there, or if the path is another kind of file. `group` (name or number) gets access. Errors name
 * `setting`.
 */
export async function listenAt(
  server: Server,
  path: string,
  group: string | null,
  setting = 'api.socket',
): Promise<void> {
  const bytes = Buffer.byteLength(path);
  if (bytes > SOCKET_PATH_BYTES_MAX) {
    throw new N3xError(
      'N3X_CONFIG',
      `${setting}: the path has ${bytes} bytes and Linux takes at most ${SOCKET_PATH_BYTES_MAX}: choose a shorter one (${path})`,
    );
  }
  const gid = group === null ? null : await groupId(group, setting === 'api.socket' ? 'api.socket_group' : setting);
  try {
    await mkdir(dirname(path), { recursive: true });
    await removeDeadSocket(path, setting);
    await listen(server, path);
    if (gid !== null) await chown(path, process.geteuid?.() ?? -1, gid);
    await chmod(path, SOCKET_MODE);
  } catch (cause) {
    if (cause instanceof N3xError) throw cause;
    throw new N3xError('N3X_CONFIG', `${setting}: cannot listen at ${path}`, { cause });
  }
}

async function listen(server: Server, path: string): Promise<void> {
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject);
    // The socket is created during this call, so that it is never more accessible than intended.
    const before = process.umask(SOCKET_UMASK);
    try {
      server.listen(path, () => {
        server.off('error', reject);
        resolve();
      });
    } finally {
      process.umask(before);
    }
  });
}

async function removeDeadSocket(path: string, setting: string): Promise<void> {
  const found = await unlessCode(lstat(path), 'ENOENT');
  if (found === undefined) return;
  if (!found.isSocket()) {
    throw new N3xError(
      'N3X_CONFIG',
      `${setting}: ${path} exists but is not a socket: move it away or choose another path`,
    );
  }
  if (await isListening(path)) {
    const message = `${setting}: another process answers at ${path}: stop it or choose another path`;
    // `mayPass` marks the error as temporary: a later start of n3xd may succeed.
    throw new N3xError('N3X_CONFIG', message, { details: { mayPass: true } });
  }
  await unlink(path);
}

/** Whether a process accepts connections at the path. */
async function isListening(path: string): Promise<boolean> {
  return await new Promise<boolean>((resolve, reject) => {
    const probe = connect(path);
    probe.once('connect', () => {
      probe.destroy();
      resolve(true);
    });
    probe.once('error', (error: NodeJS.ErrnoException) => {
      probe.destroy();
      if (error.code === 'ECONNREFUSED' || error.code === 'ENOENT') resolve(false);
      // A full backlog means that the process is alive.
      else if (error.code === 'EAGAIN') resolve(true);
      else reject(error);
    });
  });
}

/** The id of a group, from the local group file. */
async function groupId(group: string, setting: string): Promise<number> {
  if (/^\d+$/.test(group)) return Number(group);
  const lines = (await readFile('/etc/group', 'utf8')).split('\n');
  for (const line of lines) {
    const [name, , gid] = line.split(':');
    if (name === group && gid !== undefined) return Number(gid);
  }
  throw new N3xError('N3X_CONFIG', `${setting}: /etc/group has no group ${group}`);
}
