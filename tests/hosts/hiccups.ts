/** Three hosts with default settings, a webhook, and a replicated VM whose guest syncs numbered records. */
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { CONSOLE_INPUT, CONSOLE_LOG } from '@n3x/agent/drivers/vm/console/console';
import type { VmView } from '@n3x/core/api/schemas';
import type { Test } from 'tap';
import { type LoopDisk, loopDisk, tool } from '../compliance/pools/loop-disk.ts';
import { until } from '../e2e/until.ts';
import type { Seen } from '../lab/watch-report.ts';
import type { Host } from './host.ts';
import { Lab } from './lab.ts';
import { RecordGuest } from './machine/kvm/records.ts';
import { Shell } from './machine/kvm/shell.ts';
import { STATE_DIRECTORY } from './microvm-units.ts';
import { createVm } from './vm.ts';
import { type Notice, noticesOf, openChannel } from './webhook.ts';

/** The limit of each wait in ms. */
export const WAIT_MS = 300_000;
/** The name of the VM. */
export const VM = 'db';
/** Replicas come every minute. So no other one follows soon after a replica of at most this age in ms. */
const FRESH_MS = 30_000;

/** One boot of the guest. */
export interface Boot {
  readonly host: Host;
  readonly process: Seen;
  readonly guest: RecordGuest;
}

/** The lab, and what a test does in it. */
export class Scene {
  readonly lab: Lab;
  readonly #dataDisks: ReadonlyMap<string, LoopDisk>;
  #boot: Boot | undefined;

  private constructor(lab: Lab, dataDisks: ReadonlyMap<string, LoopDisk>) {
    this.lab = lab;
    this.#dataDisks = dataDisks;
  }

  /** All of it ends with the test. The guest does not write yet. */
  static async start(t: Test): Promise<Scene> {
    // Replicas need reflinks. Each data directory has its own disk, which can stall alone.
    const root = await loopDisk('xfs', 65_536);
    const dataDisks = new Map<string, LoopDisk>();
    let lab: Lab | undefined;
    t.teardown(async () => {
      await lab?.destroy();
      for (const disk of [root, ...dataDisks.values()]) await disk.remove();
    });
    for (const name of ['n1', 'n2', 'n3']) dataDisks.set(name, await loopDisk('ext4', 8_192));
    const folders = Object.fromEntries([...dataDisks].map(([name, { path }]) => [name, { '/var/lib/n3x': path }]));
    const directory = join(root.path, 'lab');
    await mkdir(directory);
    lab = await Lab.start({ directory, folders });
    await lab.form();
    const scene = new Scene(lab, dataDisks);
    await openChannel(lab);
    await createVm(lab, VM, { bytes: 1, args: ['--max-loss', '3m'] });
    return scene;
  }

  /** All that the webhook has got. */
  notices(): Promise<Notice[]> {
    return noticesOf(this.lab);
  }

  /** The VM as this host sees it. */
  vm(asked: Host): Promise<VmView> {
    return asked.ask<VmView>(`/v1/vms/${VM}`);
  }

  /** The two other hosts. */
  others(host: Host): [Host, Host] {
    const [first, second] = this.lab.hosts.filter((one) => one !== host);
    if (first === undefined || second === undefined) throw new Error('the lab has too few hosts');
    return [first, second];
  }

  /** The last record that the newest boot has acknowledged, or 0. */
  get acknowledged(): number {
    return this.#boot?.guest.acknowledged ?? 0;
  }

  /** Waits until the VM runs. Returns the same object as before if the guest has kept its process. */
  async running(): Promise<Boot> {
    const process = await until(`${VM} runs`, WAIT_MS, async () => {
      const [seen] = this.lab.watch.running(VM);
      if (seen === undefined) return false;
      const { phase, hostName } = await this.vm(this.lab.host(seen.host));
      return phase === 'running' && hostName === seen.host && seen;
    });
    const known = this.#boot;
    if (known?.process.pid === process.pid && known.process.startTicks === process.startTicks) return known;
    const host = this.lab.host(process.host);
    this.#boot = { host, process, guest: new RecordGuest(await openConsole(host)) };
    return this.#boot;
  }

  /** Waits for a fresh replica, and then for records that it lacks. So a failover is possible, and would lose records. */
  async aheadOfReplica({ host, guest }: Boot): Promise<void> {
    await until(`${VM} has a fresh replica`, WAIT_MS, async () => {
      const { replicas } = await this.vm(host);
      return (replicas?.newest?.atMs ?? 0) > Date.now() - FRESH_MS;
    });
    await guest.advance();
  }

  /** Lets each write to the data directory of a host hang until `meanwhile` has ended. */
  async stall(host: Host, meanwhile: () => Promise<unknown>): Promise<void> {
    const disk = this.#dataDisks.get(host.name);
    if (disk === undefined) throw new Error(`${host.name} has no disk`);
    await tool('fsfreeze', '--freeze', disk.path);
    try {
      await meanwhile();
    } finally {
      await tool('fsfreeze', '--unfreeze', disk.path);
    }
  }
}

/**
 * The guest's shell, through the files of its console. `vm console` would close when the host loses its lease, and miss
 * acknowledgements. It ends with the host.
 */
async function openConsole(host: Host): Promise<Shell> {
  const carry = `cd ${STATE_DIRECTORY}/${VM}; tail -n +1 -f ${CONSOLE_LOG} & exec cat >${CONSOLE_INPUT}`;
  const shell = new Shell(await host.enter(['sh', '-ec', carry]));
  await shell.prints(/n3x-guest-ready.*# /s);
  // An echo, a prompt or a line of the kernel would break up the acknowledgements.
  shell.type('stty -echo; dmesg -n 1; echo quiet$?; while read -r line; do eval "$line"; done');
  await shell.prints(/quiet\d/);
  return shell;
}
