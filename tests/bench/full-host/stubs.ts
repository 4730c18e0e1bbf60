/**
 * Labs that hold hundreds of VMs. A stub is a VM like any other, with a runner from Nix, a volume, a tap and its units. Only its
 * hypervisor is missing: its start script opens the volume, says that it is ready, and waits for its shutdown.
 */
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { VmView } from '@n3x/core/api/schemas';
import { Ended, until } from '../../e2e/until.ts';
import type { Host } from '../../hosts/host.ts';
import { Lab } from '../../hosts/lab.ts';
import { STATE_DIRECTORY } from '../../hosts/microvm-units.ts';

/** Time limit in ms for each step. */
export const PATIENCE_MS = 1_800_000;
/** Time in ms between two questions to n3xd, whose answers count as its work. */
const ASK_MS = 1_000;

const MODULES = {
  'etc/n3x/stub.nix': `{
  microvm.preStart = ''
    rm -f button && mkfifo button && exec 3<>button 4<>data.img
    echo >started
    echo n3x-guest-ready
    read -r _ <&3
    exit 0
  '';
  microvm.binScripts.microvm-shutdown = ''
    #!/bin/sh
    echo 1<>button
  '';
}
`,
  'etc/n3x/guest.nix': '{ microvm.kernelParams = [ "tiny.agent" ]; }\n',
};
const KINDS = {
  stub: '--module /etc/n3x/stub.nix --memory 64M',
  /** A stub that may fail over, so that the fencing watchdog runs. */
  fenced: '--module /etc/n3x/stub.nix --memory 64M --disposable --failover restart',
  /** Linux in QEMU, with qemu-ga. */
  guest: '--module /etc/n3x/guest.nix --memory 192M --ready-timeout 10m',
};

/** Numbers from a variable such as `0,10,100`, or else `usual`. */
export function countsOf(variable: string, usual: readonly number[]): readonly number[] {
  return process.env[variable]?.split(',').map(Number) ?? usual;
}

/** Runs n3xctl, which must succeed. */
export function ctl(host: Host, line: string): Promise<string> {
  return host.must(['n3xctl', ...line.split(' '), '--timeout', '30m'], { timeoutMs: PATIENCE_MS });
}

/** A cluster with room for all stubs. */
export async function roomyLab(hosts: number): Promise<Lab> {
  const lab = await Lab.start({ hosts, configuration: '[capacity]\nvcpu = 1000\nmemory = "512G"' });
  try {
    // It looks at all processes 50 times a second.
    await lab.watch.stop();
    await lab.host('n1').write(MODULES);
    await lab.form();
    return lab;
  } catch (error) {
    await lab.destroy();
    throw error;
  }
}

/** Creates the network of the VMs. */
export async function createNetwork(lab: Lab): Promise<void> {
  await ctl(lab.host('n1'), 'network create lan --ipv4 10.7.0.0/20 --vxlan auto --wait');
}

/** Creates a set, without waiting for its VMs. Returns their names. */
export async function createSet(lab: Lab, name: string, kind: keyof typeof KINDS, count: number): Promise<string[]> {
  const parts = '--volume data:16M:/data --net network=lan --no-ssh';
  if (count > 0) await ctl(lab.host('n1'), `vm create ${name} --count ${count} ${parts} ${KINDS[kind]}`);
  return Array.from({ length: count }, (_, number) => `${name}-${number}`);
}

/** Waits until the cluster has `count` VMs, and says that all run. */
export async function allRun(lab: Lab, count: number): Promise<VmView[]> {
  return await until(`${count} VMs run`, PATIENCE_MS, async () => {
    const { items } = await lab.host('n1').ask<{ items: VmView[] }>('/v1/vms', 60_000);
    const failed = items.find(({ phase }) => phase === 'failed');
    if (failed !== undefined) throw new Ended(`${failed.name} has failed: ${failed.status.message}`);
    if (items.length === count && items.every(({ phase }) => phase === 'running')) return items;
    await sleep(ASK_MS);
    return false;
  });
}

/** Waits until these stubs of n1 have started after `sinceMs`, without asking the host. Returns the ms that each took, in order. */
export async function startsOf(lab: Lab, names: readonly string[], sinceMs: number): Promise<number[]> {
  const times: number[] = [];
  for (const name of names) {
    const file = join(lab.place.directory, 'n1', STATE_DIRECTORY, name, 'started');
    const atMs = await until(`${name} starts`, PATIENCE_MS, async () => {
      const { mtimeMs } = await stat(file);
      return mtimeMs > sinceMs && mtimeMs;
    });
    times.push(atMs - sinceMs);
  }
  return times.sort((a, b) => a - b);
}
