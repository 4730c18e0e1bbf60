/** The VNC socket of a QEMU, found through the arguments of its process. */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { N3xError } from '@n3x/core/base/errors';
import { constants, open, readFile } from '../../../base/disk.ts';
import { hasCode } from '../../../base/files.ts';
import { valuesOf } from '../../microvm/qemu-monitor.ts';

/** Opens any kind of file without using it (open(2)). Node has no name for it. */
const O_PATH = 0o10000000;

/**
 * Connects to the screen of the VM `name`, whose process runs in `directory`. Rejects with `N3X_UNREACHABLE` while QEMU
 * does not listen, and with `N3X_REFUSED` if something else is in the place of its socket.
 */
export async function connectScreen(name: string, directory: string, pid: number): Promise<Socket> {
  try {
    const [display = ''] = await valuesOf(pid, '-vnc');
    const file = /^unix:([^/,]+)(?:,|$)/.exec(display)?.[1];
    // The runner is a script before it becomes QEMU.
    if (file !== undefined) return await connectOwned(name, join(directory, file), await userOf(pid));
  } catch (error) {
    if (!hasCode(error, 'ENOENT', 'ESRCH', 'ECONNREFUSED', 'EAGAIN')) throw error;
  }
  const message = `the screen of VM ${name} does not answer: try again when the VM has started`;
  throw new N3xError('N3X_UNREACHABLE', message, { details: { name } });
}

/** The owner of `/proc/PID` would not do: a process can make that root. */
async function userOf(pid: number): Promise<number> {
  return Number(/^Uid:\t(\d+)/m.exec(await readFile(`/proc/${pid}/status`, 'utf8'))?.[1]);
}

/**
 * The VM's user owns the directory, and must not lead root to another socket, such as n3xd's. So this checks the open
 * file, and connects through its descriptor.
 */
async function connectOwned(name: string, path: string, uid: number): Promise<Socket> {
  const file = await open(path, O_PATH | constants.O_NOFOLLOW);
  try {
    const found = await file.stat();
    if (!found.isSocket() || found.uid !== uid || found.nlink > 1) {
      const message = `${path} is not the socket of the VM's QEMU: find out who replaced it, and restart VM ${name}`;
      throw new N3xError('N3X_REFUSED', message, { details: { name } });
    }
    const socket = connect(`/proc/self/fd/${file.fd}`);
    await once(
      socket.on('error', () => socket.destroy()),
      'connect',
    );
    return socket;
  } finally {
    await file.close();
  }
}
