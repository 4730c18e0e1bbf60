/** One machine with KVM and without n3xd. It is up in seconds, and runs scripts and runners. */
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { START_ARGUMENTS } from '@n3x/core/model/move/live';
import { NEWEST_HARDWARE } from '@n3x/core/model/vm/hardware-revision';
import { vmSpecSchema } from '@n3x/core/model/vm/vm';
import { ioArguments } from '@n3x/core/runner/io-arguments';
import type { Machine } from '@n3x/core/runner/qemu-arguments';
import { PROGRAMS_FILE, programsText, writeRunner } from '@n3x/core/runner/runner-writer';
import type { Host } from '../../host.ts';
import { type Files, put, unitFiles } from '../../host-root.ts';
import { Lab } from '../../lab.ts';
import { type CommonFile, commonFile } from '../machine.ts';
import { guestImage } from './image.ts';
import { KVM_CPU, NESTED_QEMU } from './nesting.ts';
import { Shell, SLOW_MS } from './shell.ts';

/** What differs from a guest with BIOS, one processor, 256 MiB and the disk `root`. */
export interface Wanted {
  readonly spec?: object;
  readonly boot?: object;
  /** Names of further disks. */
  readonly disks?: readonly string[];
  /** Gives it a tap with the VM's name. */
  readonly hasTap?: boolean;
}

let lastCid = 100;

/** A VM as the cluster would describe it. */
export function machineOf(name: string, wanted: Wanted = {}): Machine {
  const spec = vmSpecSchema.parse({
    memoryMib: 256,
    ...wanted.spec,
    source: {
      kind: 'inline',
      boot: { firmware: 'bios', cloudInit: false, ...wanted.boot },
      volumes: ['root', ...(wanted.disks ?? [])].map((disk) => ({ name: disk, sizeMib: 64, fsType: 'none' })),
      interfaces: wanted.hasTap ? [{ type: 'tap' }] : [],
    },
  });
  const { source } = spec;
  if (source.kind !== 'inline' || source.boot === undefined) throw new Error(`${name} has no system of its own`);
  const allocation = { cid: ++lastCid, macs: ['02:00:00:00:02:01'], interfaceNames: [name], hostPorts: [] };
  return {
    name,
    spec,
    source,
    boot: source.boot,
    allocation,
    machineType: 'pc-q35-7.2',
    hardware: NEWEST_HARDWARE,
    instanceId: name,
  };
}

/** n3x's runner, and the files that n3xd adds before a start on a host that lacks nothing. */
export function runnerOf(machine: Machine): Files {
  const isSecure = machine.boot.firmware === 'secure';
  const { name, source } = machine;
  const runner = writeRunner(machine);
  const support = { kvm: true, volumes: source.volumes.map((volume) => ({ name: volume.name, pool: 'default' })) };
  const { words } = ioArguments({ ...machine, uid: name }, source, runner['bin/microvm-run'] ?? '', support);
  return {
    ...runner,
    [START_ARGUMENTS]: words.join(' '),
    [PROGRAMS_FILE]: programsText({
      qemu: NESTED_QEMU,
      swtpm: '/usr/bin/swtpm',
      firmware: `/usr/share/OVMF/OVMF_CODE_4M${isSecure ? '.secboot' : ''}.fd`,
      variables: `/usr/share/OVMF/OVMF_VARS_4M${isSecure ? '.ms' : ''}.fd`,
      accelerator: 'kvm',
    }),
  };
}

/** A lab of one such machine. A guest has its files in `/srv/NAME`, and QEMU's pid there in `pid`. */
export class BareMachine {
  readonly lab: Lab;
  readonly host: Host;
  #image: Promise<CommonFile> | undefined;

  constructor(lab: Lab) {
    this.lab = lab;
    this.host = lab.host('n1');
  }

  /** Boots it. The caller destroys its lab. */
  static async start(cpu = KVM_CPU): Promise<BareMachine> {
    // systemd takes an empty unit as masked.
    const files = { n1: unitFiles({ 'n3xd.service': '' }) };
    const bare = new BareMachine(await Lab.start({ hosts: 1, kind: 'machine', kvm: [cpu], files }));
    await bare.sh('systemctl start lab-kvm.service');
    return bare;
  }

  /** Runs a script that must succeed, as root, and returns its trimmed output. */
  async sh(script: string): Promise<string> {
    return (await this.host.must(['sh', '-ec', script], { timeoutMs: SLOW_MS })).trim();
  }

  /** Starts a runner as the user of its unit, on the disk of `image.sh`, and returns its console. `prepare` runs in its directory before. */
  async launch(name: string, runner: Files, prepare = ''): Promise<Shell> {
    this.#image ??= guestImage(this.lab);
    const home = join('/srv', name);
    const { outside, inside } = commonFile(this.lab.place, randomUUID());
    await put(outside, runner);
    await this.sh(`mkdir -p ${home}; cd ${home}; cp -r ${inside}/. .; cp ${(await this.#image).inside} root.img; truncate -s 4M n3x-efi.img n3x-tpm.img
      [ ! -e bin/tap-up ] || sh bin/tap-up
      ${prepare}
      chown -RL microvm:kvm .; sync`);
    const start = `cd ${home}; echo $$ >pid; exec setpriv --reuid microvm --regid kvm --clear-groups sh bin/microvm-run`;
    return new Shell(await this.host.enter(['sh', '-ec', start]));
  }

  /** Like {@link launch}, and waits for the guest's shell. */
  async boot(name: string, runner: Files, prepare = ''): Promise<Shell> {
    const guest = await this.launch(name, runner, prepare);
    await guest.prints(/n3x-guest-ready.*# /s);
    // Each character on the serial port takes milliseconds, so the shell gets no echo and no prompt.
    guest.type('stty -echo; dmesg -n 1; killall -q udhcpc; echo quiet$?; while read -r line; do eval "$line"; done');
    await guest.prints(/quiet\d/);
    return guest;
  }

  /** Ends a guest, and removes its files. */
  async remove(name: string): Promise<void> {
    await this.sh(`cd /srv/${name}; pid=$(cat pid); kill -KILL $pid || true
      while [ -e /proc/$pid ]; do sleep 0.2; done
      [ ! -e bin/tap-down ] || sh bin/tap-down
      rm -r /srv/${name}`);
  }
}
