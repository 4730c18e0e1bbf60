/**
 * Where a NixOS host keeps its systems, and where n3xd keeps the record of a change, which is one switch to another
 * system.
 */

import { join } from 'node:path';
import { readFile, realpath } from '../../base/disk.ts';
import { commandPath } from '../../base/exec.ts';
import { exists } from '../../base/files.ts';

/** The paths of a host's directories, links and programs. Tests use other paths. */
export interface SystemPlaces {
  /** Directory for builds and for the record. */
  readonly directory: string;
  /** Link to the running system. */
  readonly current: string;
  /** Link to the system that the host has booted. */
  readonly booted: string;
  /** Directory with Nix's profiles. The next boot starts the profile `system`. */
  readonly profiles: string;
  readonly gcroots: string;
  /** Directory of the boot loader's files. */
  readonly boot: string;
  /** Directory of the firmware's variables. */
  readonly efiVariables: string;
  /** Exists while systemd is the init. */
  readonly systemd: string;
  /** Value of `PATH` for the programs of the host. */
  readonly path: string;
}

export function hostPlaces(dataDir: string): SystemPlaces {
  return {
    directory: join(dataDir, 'rollout'),
    current: '/run/current-system',
    booted: '/run/booted-system',
    profiles: '/nix/var/nix/profiles',
    gcroots: '/nix/var/nix/gcroots',
    boot: '/boot',
    efiVariables: '/sys/firmware/efi/efivars',
    systemd: '/run/systemd/system',
    path: commandPath(),
  };
}

/** The program in a system that activates it and installs the boot loader's entries. */
export function switcherOf(system: string): string {
  return join(system, 'bin', 'switch-to-configuration');
}

/** Whether a system boots from the network. `nix/provision/netboot-host.nix` marks it. */
export function netboots(system: string): Promise<boolean> {
  return exists(join(system, 'n3x-netboot'));
}

/** Whether n3x can change the system of this host: it is NixOS under systemd, and n3xd is root. */
export async function canChangeSystem({ current, profiles, systemd }: SystemPlaces): Promise<boolean> {
  if (process.getuid?.() !== 0) return false;
  for (const path of [switcherOf(current), join(profiles, 'system'), systemd]) if (!(await exists(path))) return false;
  return true;
}

/** The running system, and the system of the next boot. */
export async function systemsOf({ current, profiles }: SystemPlaces): Promise<{ running: string; next: string }> {
  return { running: await realpath(current), next: await realpath(join(profiles, 'system')) };
}

/** The content of a file; undefined when it does not exist. */
export async function textOf(path: string): Promise<string | undefined> {
  return (await exists(path)) ? await readFile(path, 'utf8') : undefined;
}

/**
 * The identifier that all lines of a rollout have in the journal. `createdIndex` is the Raft index that created the
 * rollout.
 */
export function journalName(createdIndex: number): string {
  return `n3x-rollout-${createdIndex}`;
}
