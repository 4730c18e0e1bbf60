import { readdir } from 'node:fs/promises';
import { signalProcess } from '@n3x/agent/base/exec';
import type { Host } from './cluster.ts';
import { commandOf, processesIn } from './processes.ts';

/** Kills n3xd, its guests and its fencing watchdog, as a power cut would. */
export async function powerOff(host: Host): Promise<void> {
  const pids = processesIn(host.directory);
  for (const pid of (await readdir('/proc')).map(Number).filter(Number.isInteger)) {
    if ((await commandOf(pid)).includes(`${host.directory}/`)) pids.push(pid);
  }
  for (const pid of pids) signalProcess(pid, 'SIGKILL');
  await host.exited(150_000);
}
