/** Replaces n3xd: a process with a fencing watchdog that arms it and starts VMs on command. */

import { mkdir, open, readFile, rm, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { childEnvironment, execDetached } from '@n3x/agent/base/exec';
import { exists } from '@n3x/agent/base/files';
import { readProcess } from '@n3x/agent/base/process-identity';
import { pause } from '@n3x/agent/base/waiting';
import { FenceDirectory, type ListedProcess } from '@n3x/agent/drivers/fence/fence-directory';
import { FormerWatchdogs } from '@n3x/agent/drivers/fence/former-watchdogs';
import { HostFence } from '@n3x/agent/drivers/fence/host-fence';
import { WatchdogProcess } from '@n3x/agent/drivers/fence/watchdog-process';
import { WatchdogUnit } from '@n3x/agent/drivers/fence/watchdog-unit';
import { FrozenVms } from '@n3x/agent/drivers/vm/frozen-vms';
import { changeUnit, restoreUnit } from '@n3x/agent/drivers/vm/supervise/unit-drop-in';

/** Commands to it. */
export type Order =
  | { readonly type: 'arm'; readonly deadlineMs: number }
  | { readonly type: 'start'; readonly name: string; readonly fenced: boolean }
  /** Starts a fenced VM with a helper in another session, and lists it for freezing. */
  | { readonly type: 'startFreezable'; readonly name: string; readonly graceMs: number }
  | { readonly type: 'thaw'; readonly name: string; readonly untilMs: number }
  /** From now on, each turn of its event loop takes this long, as on a busy host. */
  | { readonly type: 'slowDown'; readonly turnMs: number }
  /** Takes over what runs, or hands it back. */
  | { readonly type: 'adopt' | 'release'; readonly name: string }
  | { readonly type: 'close'; readonly fencedRun: boolean };

const NEVER = new AbortController().signal;
const [kind = '', base = '', membership] = process.argv.slice(2);
const directory = await FenceDirectory.open(join(base, 'run'), join(base, 'vms'), join(base, 'units'), membership);
const make = (where: FenceDirectory) => (kind === 'systemd' ? new WatchdogUnit(where) : new WatchdogProcess(where));
const fence = new HostFence({
  directory,
  mechanism: make(directory),
  onArmed: (deadlineMs, outcome) => process.send?.({ type: 'armed', deadlineMs, outcome }),
  onFired: () => undefined,
  onLate: () => undefined,
  onTrouble: (error) => console.error(error),
});

const log = (level: string, event: string, fields?: object) => {
  if (level === 'warn') console.error(event, fields);
};
await new FormerWatchdogs(make, { log }).endOthers(directory);

const frozen = new FrozenVms(() => directory);
const runOf = (name: string) => `${basename(base)}.${name}.`;
const unitOf = (name: string) => `microvm@${name}.service`;

/** The process of a VM, in the form for the lists. */
async function processOf(name: string): Promise<ListedProcess> {
  const pid = Number(await readFile(join(base, `${name}.pid`), 'utf8'));
  return { pid, startTicks: (await readProcess(pid))?.startTicks ?? '' };
}

async function adopt(name: string): Promise<void> {
  if (kind === 'direct') return await directory.listProcess(name, await processOf(name));
  await directory.listUnit(unitOf(name), await processOf(name));
  await changeUnit(join(base, 'units'), unitOf(name), { gate: directory.gate });
}

async function release(name: string): Promise<void> {
  if (kind === 'direct') return await directory.spare(name, [await processOf(name)]);
  await directory.unlistUnit(unitOf(name));
  await restoreUnit(join(base, 'units'), unitOf(name));
}

/** Starts a VM like the supervisors do. */
async function startProcess(name: string, fenced: boolean, helped = false): Promise<void> {
  const helper = helped ? 'setsid sleep 1000 & echo $! >"$0.new" && mv "$0.new" "$0"; ' : '';
  const argv = ['/bin/sh', '-c', `${helper}sleep 1000 & wait`, join(base, `${name}-helper.pid`)] as const;
  if (kind === 'systemd') {
    if (fenced) await directory.listUnit(unitOf(name));
    else await directory.unlistUnit(unitOf(name));
    await changeUnit(join(base, 'units'), unitOf(name), { gate: fenced ? directory.gate : undefined });
  }
  await mkdir(join(base, 'vms', name), { recursive: true });
  await using none = await open('/dev/null', 'r+');
  const file = join(base, `${name}.pid`);
  await rm(file, { force: true });
  // systemd knows a unit before its process passes the gate, and so does its replacement here.
  const told = ['/bin/sh', '-c', 'echo $$ >"$0.new" && mv "$0.new" "$0" && exec "$@"', file] as const;
  const gated = fenced ? directory.gated(argv) : argv;
  const child = await execDetached(kind === 'systemd' ? [...told, ...gated] : gated, {
    cwd: '/',
    env: childEnvironment({ ...(fenced && kind === 'direct' ? directory.environment : {}), N3X_RUN_ID: runOf(name) }),
    stdio: [none.fd, none.fd, none.fd],
  });
  if (kind === 'direct') await writeFile(file, String(child.pid));
  while (!(await exists(file))) await pause(5, NEVER);
  if (kind === 'systemd' && fenced) await directory.listUnit(unitOf(name), await processOf(name));
}

process.on('message', (order: Order) => {
  void (async () => {
    switch (order.type) {
      case 'arm':
        fence.arm(order.deadlineMs);
        return;
      case 'start':
        await startProcess(order.name, order.fenced);
        break;
      case 'startFreezable': {
        const { name, graceMs } = order;
        await startProcess(name, true, true);
        while (!(await exists(join(base, `${name}-helper.pid`)))) await pause(5, NEVER);
        await directory.setFreezableRun(name, { ...(await processOf(name)), id: runOf(name), graceMs });
        break;
      }
      case 'thaw': {
        const { name, untilMs } = order;
        await frozen.thaw(name, async () => ({ id: runOf(name), pid: (await processOf(name)).pid }), untilMs);
        break;
      }
      case 'slowDown':
        setInterval(() => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, order.turnMs), 1);
        break;
      case 'adopt':
        await adopt(order.name);
        break;
      case 'release':
        await release(order.name);
        break;
      case 'close':
        await fence.close(order.fencedRun);
        break;
    }
    process.send?.({ type: 'done' });
  })();
});
process.send?.({ type: 'done' });
