/** VMs of a lab: guests that count to its watcher. */
import { until } from '../e2e/until.ts';
import type { VmSeen } from '../lab/well.ts';
import type { Host } from './host.ts';
import { LAB_ADDRESS, type Lab } from './lab.ts';
import { STATE_DIRECTORY } from './microvm-units.ts';

/** How long guests may take to boot on a machine that is busy and emulates them. */
const READY = '60s';
const RUNNING_MS = 400_000;

/** Settings of a VM. */
export interface VmOptions {
  /** Ends its console's output with a login prompt, as NixOS does, instead of saying in a line that it is ready. */
  readonly hasLogin?: boolean;
  /** Gives it a volume with so many MiB that are written once. */
  readonly bytes?: number;
  /** Lets it write to that volume without a pause. */
  readonly writes?: boolean;
  /** Further arguments of `vm create`. */
  readonly args?: readonly string[];
}

/** Creates a VM on the first host, and waits until its guest is ready. */
export async function createVm(
  lab: Lab,
  name: string,
  { hasLogin = false, bytes = 0, writes = false, args = [] }: VmOptions = {},
): Promise<void> {
  const [first] = lab.hosts;
  if (first === undefined) throw new Error('a lab without hosts');
  const parameters = [
    `tiny.count=${LAB_ADDRESS}:${lab.watch.port}`,
    ...(hasLogin ? ['tiny.login'] : []),
    ...(bytes > 0 ? [`tiny.bytes=${bytes}`] : []),
    ...(writes ? ['tiny.write'] : []),
  ];
  await first.write({
    'etc/n3x/guest.nix': `{ microvm.kernelParams = [ ${parameters.map((one) => `"${one}"`).join(' ')} ]; }\n`,
  });
  const guest = ['--memory', '160M', '--net', 'user', '--module', '/etc/n3x/guest.nix', '--stop-timeout', '2s'];
  const volume = bytes > 0 ? ['--volume', `data:${bytes * 2 + 16}M:/data`] : [];
  const ready = ['--ready-timeout', READY];
  await first.must(['n3xctl', 'vm', 'create', name, ...guest, ...volume, ...args, ...ready]);
  // Not with --wait, which ends at the first failure: a busy host may lose its lease while the VM starts, and n3x tries again.
  let last = '';
  await until(`${name} runs`, RUNNING_MS, async () => {
    const { phase, status } = await first.ask<VmSeen>(`/v1/vms/${name}`);
    last = `${phase}: ${status.reason} ${status.message}`;
    // An emulated guest may hang in its first second, when the machine is busy.
    if (phase === 'unhealthy') await first.ctl(['vm', 'restart', name]);
    return phase === 'running' && lab.watch.running(name).length === 1;
  }).catch((error: unknown) => {
    throw new Error(`${name} is ${last}`, { cause: error });
  });
}

/** The image of a VM's volume, as its host sees it. */
async function imageOf(host: Host, vm: string): Promise<string> {
  const directory = `${STATE_DIRECTORY}/${vm}`;
  const found = await host.must(['find', '-L', directory, '-maxdepth', '2', '-name', '*.img', '-print', '-quit']);
  if (found.trim() === '') throw new Error(`${vm} has no volume on ${host.name}`);
  return found.trim();
}

/** Digest of what the VM wrote once on its volume, read from its image without asking anything that runs. */
export async function digestOf(host: Host, vm: string): Promise<string> {
  const image = await imageOf(host, vm);
  const printed = await host.must(['sh', '-c', 'debugfs -R "cat /bytes" "$1" 2>/dev/null | sha256sum', 'sh', image]);
  return printed.slice(0, 64);
}

/** The last number that a VM with `writes` has written to its volume; 0 before the first. */
export async function writtenBy(host: Host, vm: string): Promise<number> {
  return Number((await host.run(['debugfs', '-c', '-R', 'cat /count', await imageOf(host, vm)])).stdout);
}
