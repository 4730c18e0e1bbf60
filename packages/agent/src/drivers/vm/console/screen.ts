/** Connects to the VNC socket of a QEMU, which it finds in the arguments of the process. */
import type { Socket } from 'node:net';
import { join } from 'node:path';
import { N3xError } from '@n3x/core/base/errors';
import { hasCode } from '../../../base/files.ts';
import { connectOwned } from '../../../base/owned-socket.ts';
import { flagValues } from '../../qmp/process-arguments.ts';

/**
 * Connects to the screen of the VM `name`, whose process runs in `directory`. Rejects with `N3X_UNREACHABLE` while QEMU
 * does not listen, and with `N3X_REFUSED` if something else is in the place of its socket.
 */
export async function connectScreen(name: string, directory: string, pid: number): Promise<Socket> {
  try {
    const [display = ''] = await flagValues(pid, '-vnc');
    const file = /^unix:([^/,]+)(?:,|$)/.exec(display)?.[1];
    // There is no such argument yet while the runner is still a script, before it becomes QEMU.
    if (file !== undefined) return await connectOwned({ path: join(directory, file), pid });
  } catch (error) {
    if (!hasCode(error, 'ENOENT', 'ESRCH', 'ECONNREFUSED', 'EAGAIN')) throw error;
  }
  const message = `the VNC console of VM ${name} does not answer: try again when the VM has started`;
  throw new N3xError('N3X_UNREACHABLE', message, { details: { name } });
}
