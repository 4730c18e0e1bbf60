/** Lets n3xd, which runs as root, connect safely to a Unix socket of a VM's process. */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { constants, O_PATH, open } from './disk.ts';
import { FileRefused } from './failure.ts';
import { userOf } from './owner.ts';

/** A Unix socket, and the process that is expected behind it. */
export interface ProcessSocket {
  readonly path: string;
  readonly pid: number;
}

/**
 * Connects to a socket after checking that it belongs to the process's user. The process controls the whole path, and
 * must not lead root to another user's socket, such as n3xd's. So this checks the open file, and connects through its
 * descriptor. The signal ends the connection. Rejects with `FileRefused` or a system error.
 */
export async function connectOwned({ path, pid }: ProcessSocket, signal?: AbortSignal): Promise<Socket> {
  const { uid } = await userOf(pid);
  await using file = await open(path, O_PATH | constants.O_NOFOLLOW);
  const found = await file.stat();
  if (!found.isSocket() || found.uid !== uid || found.nlink > 1) {
    throw new FileRefused(path, "is not a socket of the VM's hypervisor");
  }
  signal?.throwIfAborted();
  const socket = connect({ path: `/proc/self/fd/${file.fd}`, signal });
  socket.on('error', () => socket.destroy());
  await once(socket, 'connect');
  return socket;
}
