/** Finds and ends the storage daemon of a VM. Its keeper starts it (../vm/start/keeper.pl). */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { STORAGE_DAEMON } from '@n3x/core/runner/served-disks';
import { readFile, readlink, realpath } from '../../base/disk.ts';
import { signalProcess } from '../../base/exec.ts';
import { errorCode, unlessGone, unlessMissing } from '../../base/files.ts';
import { openRegular, readPart, unlessRefused } from '../../base/guarded-files.ts';
import { connectOwned, type ProcessSocket } from '../../base/owned-socket.ts';

/** Time in ms in which a keeper saves the changes and ends its daemon, and in which a killed daemon ends. */
const END_MS = { saving: 20_000, killed: 10_000 };
const POLL_MS = 10;

/** The pid of the daemon in a VM's directory. The VMs' user writes the file, so the process must confirm it. */
export async function findStorageDaemon(directory: string): Promise<number | undefined> {
  await using file = await unlessRefused(unlessMissing(openRegular(join(directory, STORAGE_DAEMON.pid))));
  const pid = Number((await (file && readPart(file, 0, 16)))?.toString());
  if (!Number.isInteger(pid)) return undefined;
  const words = await unlessGone(readFile(`/proc/${pid}/cmdline`, 'utf8'));
  if (words?.includes(`--pidfile\0${STORAGE_DAEMON.pid}\0`) !== true) return undefined;
  return (await unlessGone(readlink(`/proc/${pid}/cwd`))) === (await unlessGone(realpath(directory))) ? pid : undefined;
}

/** Whether the daemon with this control socket is gone. Its guest is killed for that, so both its signs must be missing. */
export async function hasEnded(control: ProcessSocket): Promise<boolean> {
  if ((await findStorageDaemon(`/proc/${control.pid}/cwd`)) !== undefined) return false;
  try {
    (await connectOwned(control)).destroy();
    return false;
  } catch (error) {
    return errorCode(error) === 'ECONNREFUSED' || errorCode(error) === 'ENOENT';
  }
}

/** Call this when a hypervisor has ended. Resolves once nothing writes to its disks any more. */
export async function endStorageDaemon(directory: string): Promise<void> {
  const beganMs = performance.now();
  for (let pid = await findStorageDaemon(directory); pid !== undefined; pid = await findStorageDaemon(directory)) {
    const waitedMs = performance.now() - beganMs;
    if (waitedMs > END_MS.saving + END_MS.killed) throw new Error(`its storage daemon, process ${pid}, does not end`);
    if (waitedMs > END_MS.saving) signalProcess(pid, 'SIGKILL');
    await sleep(POLL_MS);
  }
}
