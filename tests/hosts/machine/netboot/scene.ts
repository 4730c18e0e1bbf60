/** Two boot servers in containers, an ordinary DHCP server, and the empty machine `n3` with a disk full of data. */
import { randomBytes } from 'node:crypto';
import { copyFile, mkdtemp, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Discovered, Discovery } from '@n3x/core/api/netboot-routes';
import type { Test } from 'tap';
import { Ended, until } from '../../../e2e/until.ts';
import { say } from '../../../lab/rounds.ts';
import type { Settings } from '../../../nixos/settings.ts';
import { Host } from '../../host.ts';
import { Lab } from '../../lab.ts';
import { missingForNetboot } from '../../requirements.ts';
import { must, run } from '../../run-command.ts';
import { bootFirmware, NEW_VARIABLES } from '../boot.ts';
import { Machine, prepareMachines } from '../machine.ts';
import { FLAKE, flakeFiles, prepareFlake, SLOW_RAFT } from './flake.ts';

/** Longest time in ms for a boot, an install or a rollout on a busy machine. */
export const LONG_MS = 1_200_000;
/** Serial numbers of the empty disk and of the disk with data. They are also the names of their images. */
export const MAIN = 'n3';
export const DATA = 'n3.spare-1';
/** The permission to wipe the empty disk. */
export const WIPE = `--wipe main=${MAIN}`;

/** The command that accepts a machine as `n3`, without `n3xctl`. */
export function accept({ code }: Discovered): string {
  return `host accept ${code} --name n3 --class edge`;
}

/** The machine is off at first. The network is first in its boot order. */
export class Scene {
  readonly lab: Lab;
  readonly machine: Host;
  /** QEMU's arguments for the next time that the machine is switched on. */
  readonly hardware = ['-set', 'device.card.bootindex=0', '-set', `device.main.serial=${MAIN}`];
  readonly #base: string;
  readonly #codes = new Set<string>();

  private constructor(lab: Lab, base: string) {
    this.lab = lab;
    this.#base = base;
    this.machine = new Host('n3', lab.place, new Machine('n3', lab.place, this.hardware));
  }

  /** `edge` is the class. Only `n1` votes. */
  static async start(t: Pick<Test, 'teardown'>, firmware: 'bios' | 'uefi', edge: Settings): Promise<Scene> {
    const missing = missingForNetboot();
    if (missing.length > 0) throw new Error(missing.join('\n'));
    const directory = await mkdtemp(join(tmpdir(), 'n3x-hosts-'));
    // This replaces the bundles, so no n3xd may run yet.
    await prepareMachines(directory);
    const lab = await Lab.start({ directory, hosts: 2, configuration: `${SLOW_RAFT}[netboot]\ninterface = "host0"` });
    t.teardown(() => lab.destroy());
    await lab.form();
    const scene = new Scene(lab, await prepareFlake(lab));
    // Without a router for IPv6, iPXE waits for one in each boot.
    await must([...lab.enter(), 'ip', 'address', 'add', 'fd00:77::fe/64', 'dev', 'lab', 'nodad']);
    // In the lab's namespace of processes, it ends with the lab.
    const router = ['--conf-file=/dev/null', '--pid-file', '--leasefile-ro', '--port=0', '--interface=lab'];
    const leases = ['--dhcp-range=10.77.0.0,static', '--dhcp-host=02:00:00:00:00:03,id:*,10.77.0.3'];
    await must([...lab.enter(), '--pid', '--mount', 'dnsmasq', ...router, ...leases, '--dhcp-range=fd00:77::,ra-only']);
    await must(['truncate', '-s', '4G', scene.image(MAIN)]);
    await writeFile(scene.image(DATA), randomBytes(16 * 2 ** 20));
    if (firmware === 'uefi') {
      const variables = join(lab.place.directory, 'n3.variables');
      await copyFile(NEW_VARIABLES, variables);
      scene.hardware.push(...bootFirmware(variables), '-fw_cfg', 'opt/org.tianocore/IPv6PXESupport,string=n');
    } else {
      // The ROM has iPXE, and fits only the modern card. Without graphics, the BIOS writes to the console.
      scene.hardware.push('-set', 'device.card.romfile=pxe-virtio.rom', '-set', 'device.card.disable-legacy=on');
      scene.hardware.push('-M', 'graphics=off');
    }
    await scene.offer(edge, lab.hosts);
    await scene.ctl(`host discover --flake ${FLAKE} --for 6h`);
    return scene;
  }

  /** Gives hosts the flake with these settings for the class. */
  async offer(edge: Settings, hosts: readonly Host[] = [...this.lab.hosts, this.machine]): Promise<void> {
    for (const host of hosts) await host.write(await flakeFiles(this.#base, edge));
  }

  /** Runs an n3xctl on `n1` that must succeed. */
  async ctl(line: string): Promise<string> {
    say(`$ n3xctl ${line}`);
    const printed = await this.lab.host('n1').must(['n3xctl', ...line.split(' ')], { timeoutMs: LONG_MS });
    say(printed.trimEnd());
    return printed;
  }

  discovery(): Promise<Discovery> {
    return this.lab.host('n1').ask('/v1/discovery');
  }

  /** Waits for an installer with a new code. */
  async discovered(): Promise<Discovered> {
    const found = await until('an installer reports', LONG_MS, async () =>
      (await this.discovery()).machines.find(({ code }) => !this.#codes.has(code)),
    );
    this.#codes.add(found.code);
    return found;
  }

  /** Waits for words on the machine's console, after the length `from`. */
  async says(words: string, from = 0): Promise<void> {
    await until(`the machine says "${words}"`, LONG_MS, async () => {
      const said = (await this.machine.console()).slice(from);
      const [failure] = /the install has failed.*/.exec(said) ?? [];
      if (failure !== undefined) throw new Ended(failure);
      return said.includes(words);
    });
  }

  /** Waits until the machine has the cluster's state, and is a reachable member in it. */
  async isMember(): Promise<void> {
    await this.machine.up();
    await this.machine.answers();
    await until('n3 is a member', LONG_MS, async () => {
      const host = await this.machine.ask<{ membership: string; reachable: boolean }>('/v1/hosts/n3');
      return host.reachable && host.membership !== 'joining';
    });
  }

  /** Creates a VM for the machine. Returns the name of its host, once it runs. */
  async runVm(): Promise<string> {
    const n1 = this.lab.host('n1');
    // This guest is emulated twice, so it counts as ready at the first line of its kernel.
    await n1.write({ 'srv/guest.nix': '{ microvm.kernelParams = [ "ignore_loglevel" "earlyprintk=ttyS0" ]; }' });
    const guest = '--memory 160M --no-ssh --module /srv/guest.nix --ready console:Linux.version --ready-timeout 15m';
    await this.ctl(`vm create web --host n3 ${guest}`);
    // Not with --wait, which ends at the first failure: systemd may answer too late here, and n3x tries again.
    const vm = await until('web runs', LONG_MS, async () => {
      const now = await n1.ask<{ phase: string; hostName: string }>('/v1/vms/web');
      return now.phase === 'running' && now;
    });
    return vm.hostName;
  }

  /** The file of a disk. */
  image(serial: string): string {
    return join(this.lab.place.directory, `${serial}.img`);
  }

  /** The checksums of disks, including the writes that a running machine has in its caches. */
  async checksums(...serials: string[]): Promise<string> {
    if (await this.machine.isOn()) await this.machine.must(['sh', '-c', 'sync && sync /dev/vd*']);
    const { code, stdout, stderr } = await run(['cksum', ...serials.map((one) => this.image(one))], {
      timeoutMs: LONG_MS,
    });
    if (code !== 0) throw new Error(stderr);
    return stdout;
  }
}
