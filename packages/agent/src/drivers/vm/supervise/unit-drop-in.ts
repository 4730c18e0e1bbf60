/**
 * Writes and removes the drop-ins with n3x's changes to a VM's unit. They last until the host reboots. systemd must not
 * restart the VM, as microvm.nix's units would (`Restart=always`): n3x decides whether, when and on which host a VM
 * restarts. The drop-in also keeps the VM's console, makes systemd wait for the guest's notification only if the runner
 * forwards it, and lets the guest shut down when systemd stops the unit, as at a reboot of the host.
 */

import { hash } from 'node:crypto';
import { join } from 'node:path';
import { writeFileAtomically } from '../../../base/atomic-file.ts';
import { mkdir, rm, rmdir, writeFile } from '../../../base/disk.ts';
import { isMissing, readIfThere, unlessMissing } from '../../../base/files.ts';
import { inlineScript } from '../../../base/inline-script.ts';

const FILE = '50-n3x.conf';
/** Has the mounts of copies of secrets. It comes after the drop-ins of NixOS, whose `LoadCredential=` it replaces. */
const COPIES_FILE = 'zz-n3x-secrets.conf';
/** Exists while n3xd wants the unit to run. `nix/deploy-units.nix` checks for it, and systemd reads only files that end in `.conf`. */
const WANTED_FILE = 'n3x-wants-it';
const NO_RESTART_TEXT = '# Written by n3xd, which decides whether to restart this VM.\n[Service]\nRestart=no\n';

/** The command for `ExecStop=`, without the runner's own program. */
export const UNIT_STOP = inlineScript(new URL('unit-stop.sh', import.meta.url));

/** The time that microvm.nix gives a unit to stop, by default. */
const DEFAULT_STOP_SECONDS = 150;

/** The time that the unit of a VM with this `--stop-timeout` gets. */
export function unitStopSeconds(stopSeconds: number): number {
  return Math.max(stopSeconds, DEFAULT_STOP_SECONDS);
}

/** A command in the syntax of unit files: systemd.service(5), "Command lines". */
function commandLine(argv: readonly string[]): string {
  const quote = (text: string) =>
    `"${text.replaceAll('\\', '\\\\').replaceAll('"', '\\"').replaceAll('\n', '\\n').replaceAll('%', '%%').replaceAll('$', '$$$$')}"`;
  return argv.map(quote).join(' ');
}

export function dropInDirectory(units: string, unit: string): string {
  return join(units, `${unit}.d`);
}

/** How a unit is started. */
export interface UnitStart {
  /** A command that must succeed before the unit starts. */
  readonly gate?: readonly string[] | undefined;
  /** The command to run instead of microvm.nix's own. */
  readonly command?: readonly string[];
  /** The runner to boot, if it is not `current`. */
  readonly runner?: string | undefined;
  /** The runner's program that asks its guest to shut down. */
  readonly shutdown?: string;
  /** The time that its guest may take to shut down. */
  readonly stopSeconds?: number | undefined;
  /** Whether the runner forwards the guest's notifications to systemd (sd_notify(3)). */
  readonly notifies?: boolean;
  /** Variables for the runner, with plain words as values. */
  readonly environment?: Readonly<Record<string, string>> | undefined;
}

function dropInText({ gate, command, shutdown, stopSeconds = 0, notifies, environment = {} }: UnitStart): string {
  return [
    NO_RESTART_TEXT,
    ...Object.entries(environment).map(([name, value]) => `Environment=${name}=${value}\n`),
    // A unit with a gate is fenced, and must be stopped with SIGKILL. systemd follows any other signal with SIGCONT,
    // which would thaw a frozen guest: systemd.kill(5).
    ...(gate === undefined ? [] : [`ExecCondition=${commandLine(gate)}\nKillSignal=SIGKILL\n`]),
    ...(command === undefined ? [] : [`ExecStart=\nExecStart=${commandLine(command)}\n`]),
    ...(shutdown === undefined ? [] : [`ExecStop=\nExecStop=${commandLine([...UNIT_STOP, shutdown])}\n`]),
    ...(stopSeconds > DEFAULT_STOP_SECONDS ? [`TimeoutStopSec=${stopSeconds}\n`] : []),
    // The VM's spec limits the startup time, not systemd.
    ...(notifies === undefined ? [] : [notifies ? 'Type=notify\nTimeoutStartSec=infinity\n' : 'Type=simple\n']),
  ].join('');
}

/**
 * Returns the drop-in that makes root create the link `booted`. Root runs scripts through this link, so the VMs' user
 * must not own it. microvm.nix's own unit creates it as that user, and removes the old link first, so that for a moment
 * the user could put anything there.
 */
function setBootedText({ runner }: UnitStart): string {
  const target = runner === undefined ? '"$(readlink current)"' : '"$0"';
  const script = `PATH=$PATH:/run/current-system/sw/bin; ln -sfT ${target} booted`;
  return `# Written by n3xd, so that only root can change the link.
[Service]
User=root
ExecStart=
ExecStart=${commandLine(['/bin/sh', '-c', script, ...(runner === undefined ? [] : [runner])])}
`;
}

function setBootedUnitOf(unit: string): string {
  return unit.replace('microvm@', 'microvm-set-booted@');
}

/** The drop-ins of a VM, as they are on disk. */
export interface ChangedUnit {
  readonly isChanged: boolean;
  /** For each unit, the variable that systemd shows in its `Environment` once it has read this very drop-in. */
  readonly stamps: ReadonlyMap<string, string>;
}

/** Writes the drop-ins if needed. Rejects with the system's error. */
export async function changeUnit(units: string, unit: string, start: UnitStart): Promise<ChangedUnit> {
  const stamps = new Map<string, string>();
  const write = (one: string, text: string): Promise<boolean> => {
    const stamp = `N3X_DROP_IN=${hash('sha256', text).slice(0, 16)}`;
    stamps.set(one, stamp);
    return writeDropIn(units, one, `${text}Environment=${stamp}\n`);
  };
  const isChanged = await write(unit, dropInText(start));
  return { isChanged: (await write(setBootedUnitOf(unit), setBootedText(start))) || isChanged, stamps };
}

/** Writes or removes the drop-ins with the lines of `unit-copies.ts`. Returns whether one has changed. */
export async function changeCopies(
  units: string,
  unit: string,
  { hypervisor, virtiofsd }: Readonly<Record<'hypervisor' | 'virtiofsd', readonly string[]>>,
): Promise<boolean> {
  const change = (one: string, lines: readonly string[]) =>
    lines.length === 0
      ? removeDropIn(units, one, COPIES_FILE)
      : writeDropIn(
          units,
          one,
          ['# Written by n3xd, for the secrets of this VM.', '[Service]', ...lines, ''].join('\n'),
          COPIES_FILE,
        );
  const isChanged = await change(unit, hypervisor);
  return (await change(unit.replace('microvm@', 'microvm-virtiofsd@'), virtiofsd)) || isChanged;
}

async function writeDropIn(units: string, unit: string, text: string, file = FILE): Promise<boolean> {
  const path = join(dropInDirectory(units, unit), file);
  if ((await readIfThere(path)) === text) return false;
  await mkdir(dropInDirectory(units, unit), { recursive: true });
  await writeFileAtomically(path, text, 0o644);
  return true;
}

/** Records whether n3xd wants the unit to run. */
export async function setWanted(units: string, unit: string, isWanted: boolean): Promise<void> {
  const directory = dropInDirectory(units, unit);
  if (!isWanted) return await unlessMissing(rm(join(directory, WANTED_FILE)), 'ENOTDIR');
  await mkdir(directory, { recursive: true });
  await writeFile(join(directory, WANTED_FILE), '');
}

/** Removes the drop-ins. Returns whether there was one. */
export async function restoreUnit(units: string, unit: string): Promise<boolean> {
  await setWanted(units, unit, false);
  const wasThere = await removeDropIn(units, setBootedUnitOf(unit));
  return (await removeDropIn(units, unit)) || wasThere;
}

async function removeDropIn(units: string, unit: string, file = FILE): Promise<boolean> {
  const directory = dropInDirectory(units, unit);
  try {
    await rm(join(directory, file));
  } catch (error) {
    if (isMissing(error)) return false;
    throw error;
  }
  // An admin's own drop-ins may be there too.
  await unlessMissing(rmdir(directory), 'ENOTEMPTY');
  return true;
}
