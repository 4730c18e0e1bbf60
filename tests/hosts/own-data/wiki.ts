/** The microVM `wiki` of a user of microvm.nix. Its guest counts its boots on an image and on a virtiofs share. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { VmView } from '@n3x/core/api/schemas';
import { until } from '../../e2e/until.ts';
import type { Host } from '../host.ts';
import { CHECKOUT, type Files } from '../host-root.ts';
import { Lab, type LabOptions } from '../lab.ts';
import { STATE_DIRECTORY } from '../microvm-units.ts';

/** Time limit in ms of a command or a boot. */
export const STEP_MS = 240_000;
/** The flake's directory, and the VM's. */
export const FLAKE = '/srv/wiki';
export const DIRECTORY = `${STATE_DIRECTORY}/wiki`;

/** The build step of `microvm -c` and `microvm -u`, in the VM's directory. */
const BUILD = 'nix build -o current "$(cat flake)#nixosConfigurations.wiki.config.microvm.declaredRunner"';

/** A container has no udev, so its host would lack these nodes. */
const LOOP_DEVICES = [
  'c /dev/loop-control 0600 - - - 10:237\n',
  ...Array.from({ length: 64 }, (_, number) => `b /dev/loop${number} 0600 - - - 7:${number}\n`),
].join('');

/** What the guest has printed at its boot. `version` is that of its configuration. */
export interface Boots {
  readonly image: number;
  readonly share: number;
  readonly version: number;
}

/** Runs a script that must succeed, and returns its output. */
export function sh(host: Host, script: string): Promise<string> {
  return host.must(['sh', '-ec', script], { timeoutMs: STEP_MS });
}

/** The same for n3xctl. */
export function ctl(host: Host, line: string): Promise<string> {
  return sh(host, `n3xctl --timeout 3m ${line}`);
}

/** The files of a folder, as those of the folder `target` on a host. */
export function filesOf(folder: string, target: string): Files {
  const entries = readdirSync(folder).map((name) => [
    join('.', target, name),
    readFileSync(join(folder, name), 'utf8'),
  ]);
  return Object.fromEntries(entries);
}

/** Gives a host the flake, and the devices with which n3x opens images. */
export async function giveFlake(host: Host): Promise<void> {
  await host.write(filesOf(join(CHECKOUT, 'examples/tiny-guest'), `${FLAKE}/tiny`));
  await host.write(filesOf(join(import.meta.dirname, 'flake'), FLAKE));
  await host.write({ 'etc/tmpfiles.d/loop.conf': LOOP_DEVICES });
  await sh(host, `mv ${FLAKE}/guest-init.sh ${FLAKE}/tiny; systemd-tmpfiles --create loop.conf`);
}

/** Starts a cluster, by default of three hosts. Each has the flake. */
export async function startLab(options: LabOptions = {}): Promise<Lab> {
  const lab = await Lab.start(options);
  try {
    for (const host of lab.hosts) await giveFlake(host);
    await lab.form();
    return lab;
  } catch (error) {
    await lab.destroy();
    throw error;
  }
}

/** Makes the microVM without n3x, as `microvm -c` leaves it, and starts its unit. */
export async function createMicrovm(host: Host): Promise<void> {
  const roots = '/nix/var/nix/gcroots/microvm';
  await sh(
    host,
    `mkdir -p ${DIRECTORY}/persist ${roots}
    cd ${DIRECTORY}
    printf path:${FLAKE} >flake
    ${BUILD}
    chown -R :kvm .
    chmod -R a+rX .
    chmod g+w .
    ln -s $PWD/current ${roots}/wiki
    ln -s $PWD/booted ${roots}/booted-wiki
    systemctl start microvm@wiki`,
  );
}

/** Changes the flake on all hosts, and builds it on one as `microvm -u` does. */
export async function updateMicrovm(lab: Lab, host: Host, version: number): Promise<void> {
  for (const one of lab.hosts) await sh(one, `sed -i 's/version=[0-9]*/version=${version}/' ${FLAKE}/wiki.nix`);
  await sh(host, `cd ${DIRECTORY}; ${BUILD}`);
}

/** The process of the unit on a host; 0 if there is none. */
export async function pidOn(host: Host, name = 'wiki'): Promise<number> {
  return Number((await host.unit(`microvm@${name}`, ['MainPID']))['MainPID']);
}

/** The console of the guest that runs on a host now, with or without n3x. Never that of an earlier process. */
export function consoleOn(host: Host, name = 'wiki'): Promise<string> {
  const script = `property() { systemctl show --value -p $1 microvm@${name}; }
    case $(readlink /proc/$(property MainPID)/fd/1) in
      socket:*) journalctl --all -o cat _SYSTEMD_INVOCATION_ID=$(property InvocationID) ;;
      */console.out) cat ${STATE_DIRECTORY}/${name}/console.log ;;
    esac`;
  return sh(host, script);
}

/** Waits for the counts of the guest that runs on a host now. */
export function bootsOn(host: Host, name = 'wiki'): Promise<Boots> {
  return until(`the guest on ${host.name} prints its counts`, STEP_MS, async () => {
    const found = [...(await consoleOn(host, name)).matchAll(/boots: image=(\d+) share=(\d+) version=(\d+)\./g)].at(-1);
    return found && { image: Number(found[1]), share: Number(found[2]), version: Number(found[3]) };
  });
}

/** Waits until n3x says that the VM is running and passes the test. `asked` is any host that is up. */
export function untilRunning(asked: Host, passes = (_vm: VmView) => true): Promise<VmView> {
  return until('wiki is running', STEP_MS, async () => {
    const vm = await asked.ask<VmView>('/v1/vms/wiki');
    return vm.phase === 'running' && passes(vm) ? vm : undefined;
  });
}
