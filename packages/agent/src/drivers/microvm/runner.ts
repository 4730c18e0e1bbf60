/** Reads a built runner's `share/microvm`, and checks whether it can run on this host. */

import { join } from 'node:path';
import { SYSTEM_LINK, TEMPLATE_LINK } from '@n3x/core/guest/fill-template';
import type { RunnerFiles } from '@n3x/core/guest/runner-difference';
import { NOTES_FILE, type RunnerNotes, runnerNotesSchema } from '@n3x/core/guest/runner-modules';
import type { NixSystem } from '@n3x/core/model/names';
import type { Forward } from '@n3x/core/model/vm/vm';
import { open, readdir, readFile, readlink, stat } from '../../base/disk.ts';
import { DriverFailure } from '../../base/failure.ts';
import { exists, isMissing, unlessMissing } from '../../base/files.ts';
import { readStored } from '../../base/guarded-files.ts';

/** Facts in a runner package (microvm.nix lib/runner.nix). */
export interface RunnerFacts {
  readonly hypervisor?: string;
  readonly vsockCid?: number;
  /** Names of the network interfaces that the runner creates on the host. */
  readonly interfaces: readonly string[];
  readonly macs: readonly string[];
  readonly pciDevices: readonly string[];
}

/** The facts of runners in the Nix store, which never change. One start asks for them many times. */
const knownFacts = new Map<string, RunnerFacts>();
const KNOWN_MAX = 1024;

/** Reads a runner's facts. Missing files count as empty. */
export async function readRunner(runner: string): Promise<RunnerFacts> {
  const facts = knownFacts.get(runner) ?? (await readFacts(runner));
  if (knownFacts.size >= KNOWN_MAX) knownFacts.clear();
  // Without a hypervisor, the runner may only be missing for now.
  if (runner.startsWith('/nix/store/') && facts.hypervisor !== undefined) knownFacts.set(runner, facts);
  return facts;
}

async function readFacts(runner: string): Promise<RunnerFacts> {
  const lines = async (file: string): Promise<string[]> => {
    const text = await readStored(join(runner, 'share/microvm', file));
    return text.split('\n').filter((line) => line !== '');
  };
  const [hypervisor] = await lines('hypervisor');
  const [cid] = await lines('vsock-cid');
  // Fields of a line in macvtap-interfaces: id, MAC, link, mode.
  const macvtaps = (await lines('macvtap-interfaces')).map((line) => line.split(' '));
  return {
    ...(hypervisor === undefined ? {} : { hypervisor }),
    ...(cid === undefined || !/^\d+$/.test(cid) ? {} : { vsockCid: Number(cid) }),
    interfaces: [...(await lines('tap-interfaces')), ...macvtaps.flatMap(([id]) => id ?? [])],
    macs: macvtaps.flatMap(([, mac]) => mac?.toLowerCase() ?? []),
    pciDevices: await lines('pci-devices'),
  };
}

/** The scripts and facts of a runner, by their paths. Its links to the guest's system and to its template are left out. */
export async function readRunnerFiles(runner: string): Promise<RunnerFiles> {
  const files: Record<string, string> = {};
  const read = async (path: string): Promise<void> => {
    if (path === SYSTEM_LINK || path === TEMPLATE_LINK) return;
    if ((await stat(join(runner, path))).isFile()) files[path] = await readStored(join(runner, path));
    else for (const entry of await readdir(join(runner, path))) await read(`${path}/${entry}`);
  };
  for (const folder of ['bin', 'share/microvm']) await read(folder);
  return files;
}

/** What n3x has noted in a runner of a flake that it wrote. Undefined for any other runner. */
export async function readNotes(runner: string): Promise<RunnerNotes | undefined> {
  try {
    return runnerNotesSchema.safeParse(JSON.parse(await readFile(join(runner, NOTES_FILE), 'utf8'))).data;
  } catch (error) {
    if (isMissing(error) || error instanceof SyntaxError) return undefined;
    throw error;
  }
}

/**
 * The release of NixOS in the name of a runner's system, as in `nixos-system-web-26.05.20260701.1a2b3c4`. A guest that
 * sets no state version has this one.
 */
export async function releaseOf(runner: string): Promise<string | undefined> {
  const system = (await unlessMissing(readlink(join(runner, SYSTEM_LINK)), 'EINVAL')) ?? '';
  return /-nixos-system-[^.]*-(\d\d\.\d\d)(?!\d)/.exec(system)?.[1];
}

/** The field `e_machine` of a program for each system (elf(5)). */
const ELF_MACHINE: Readonly<Record<NixSystem, number>> = { 'x86_64-linux': 62, 'aarch64-linux': 183 };

/** Whether a runner was built on a host of another architecture. The shell of its start script shows that. */
export async function isForOtherSystem(runner: string, system: NixSystem): Promise<boolean> {
  const shell = /^#! *(\S+)/.exec(await readFile(join(runner, 'bin/microvm-run'), 'latin1'))?.[1];
  if (shell === undefined || !(await exists(shell))) return false;
  await using file = await open(shell);
  const { buffer } = await file.read(Buffer.alloc(20), 0, 20, 0);
  return buffer.toString('latin1', 1, 4) === 'ELF' && buffer.readUInt16LE(18) !== ELF_MACHINE[system];
}

/** A port of the host that a runner forwards to its guest. */
export interface RunnerForward {
  readonly protocol: Forward['protocol'];
  /** The address of the host on which QEMU listens. */
  readonly hostAddress: string;
  readonly hostPort: number;
  readonly guestPort: number;
}

/** An option of QEMU's user network (qemu(1), `-netdev user`), as in microvm.nix's lib/runners/qemu.nix. */
const HOSTFWD = /\bhostfwd=(tcp|udp)?:([^:,' ]*):(\d+)-[^:,' ]*:(\d+)/g;

/** The ports that a runner forwards, from its start script. Only QEMU forwards ports. */
export async function readForwards(runner: string): Promise<RunnerForward[]> {
  const script = await readStored(join(runner, 'bin/microvm-run'));
  return [...script.matchAll(HOSTFWD)].map(([, protocol, address, hostPort, guestPort]) => ({
    protocol: protocol === 'udp' ? 'udp' : 'tcp',
    // QEMU listens on all addresses of IPv4 if none is given.
    hostAddress: address === undefined || address === '' ? '0.0.0.0' : address,
    hostPort: Number(hostPort),
    guestPort: Number(guestPort),
  }));
}

/** Devices of the kernel's hypervisors. */
const HYPERVISOR_DEVICES = ['/dev/kvm', '/dev/mshv'];

/**
 * Refuses to start a VM on a host without a hypervisor in its kernel, unless its runner emulates the processor. Only
 * QEMU can, and microvm.nix's runner passes `-enable-kvm` to it unless `microvm.cpu` is set. Throws `KvmMissing`.
 */
export async function refuseWithoutKvm(name: string, runner: string, devices = HYPERVISOR_DEVICES): Promise<void> {
  for (const device of devices) if (await exists(device)) return;
  const { hypervisor = 'qemu' } = await readRunner(runner);
  const mayEmulate = hypervisor === 'qemu';
  if (mayEmulate && !(await readFile(join(runner, 'bin/microvm-run'), 'latin1')).includes('-enable-kvm')) return;
  const message = `${name} needs KVM, and this host has no ${devices[0]}: enable virtualization in its firmware, or run \`n3xctl vm migrate ${name}\``;
  throw new DriverFailure('KvmMissing', message, true);
}
