/** Connects root to a socket in the directory of a VM. */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { N3xError } from '@n3x/core/base/errors';
import { constants, open, readFile } from '../../base/disk.ts';

/** Opens any kind of file without using it (open(2)). Node has no name for it. */
const O_PATH = 0o10000000;

/** The owner of `/proc/PID` would not do: a process can make that root. */
async function userOf(pid: number): Promise<number> {
  return Number(/^Uid:\t(\d+)/m.exec(await readFile(`/proc/${pid}/status`, 'utf8'))?.[1]);
}

/**
 * The VM's user owns the directory, and must not lead root to another socket, such as n3xd's. So this checks the open
 * file, and connects through its descriptor.
 */
export async function connectOwned(name: string, path: string, pid: number): Promise<Socket> {
  const uid = await userOf(pid);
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
