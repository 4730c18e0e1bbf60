/**
 * Checks whether the host's own NixOS configuration installs or starts a microVM, from the units of microvm.nix's host
 * module.
 */
import { join } from 'node:path';
import { stat } from '../../base/disk.ts';
import { readIfThere, unlessMissing } from '../../base/files.ts';

/** Directory of the units in the host's configuration. */
export const SYSTEM_UNITS = '/etc/systemd/system';

/**
 * Whether the host installs the VM at each boot and `nixos-rebuild switch`. `nix/adopted-vms.nix` masks or empties the unit
 * of a guest that it leaves to n3x.
 */
export async function isDeclarative(units: string, name: string): Promise<boolean> {
  const path = join(units, `install-microvm-${name}.service`);
  const unit = await unlessMissing(stat(path), 'ENAMETOOLONG');
  return unit?.isFile() === true && !/^X-LeftToN3x=true$/m.test((await readIfThere(path)) ?? '');
}

/** Whether that unit leaves the VM alone while n3x has it, as `nix/deploy-units.nix` makes it do. */
export async function yieldsToN3x(units: string, name: string): Promise<boolean> {
  return /^X-YieldsToN3x=true$/m.test((await readIfThere(join(units, `install-microvm-${name}.service`))) ?? '');
}

/** Whether the host starts the VM at each boot and `nixos-rebuild switch`, because it is in `microvm.autostart`. */
export async function isAutostarted(units: string, name: string): Promise<boolean> {
  const lines = (await readIfThere(join(units, 'microvms.target')))?.split('\n') ?? [];
  return lines.some((line) => line.startsWith('Wants=') && line.split(/[=\s]/).includes(`microvm@${name}.service`));
}

/** Whether the host's configuration has settings for the VM's unit, as it has for each name in `services.n3x.adoptedVms`. */
export async function hasUnitSettings(units: string, name: string): Promise<boolean> {
  return (await unlessMissing(stat(join(units, `microvm@${name}.service.d`)), 'ENAMETOOLONG')) !== undefined;
}

/**
 * The file that a guest leaves in its directory when it moves away from the host that has its block. It makes `current`
 * a folder, which microvm.nix's `ln -sTf RUNNER current` cannot replace, and without a runner its unit does not start.
 * So no generation of the host starts a second guest, not even one without n3x.
 */
export const MOVED_MARK = 'current/moved-by-n3x';

/** The content of {@link MOVED_MARK}. */
export function movedText(name: string): string {
  return `n3x runs ${name} on another host. This folder keeps microvm.nix from starting a second guest here, with empty disks.\nRemove it if the VM no longer exists.\n`;
}

/** The file in a VM's directory that keeps microvm.nix's units from starting it: see `n3x-only.ts`. */
export const N3X_ONLY_FILE = 'n3x-only';

/** The content of {@link N3X_ONLY_FILE}. */
export function n3xOnlyText(name: string): string {
  return `Only n3xd starts ${name}, because its data here may be old or incomplete.\n\`n3xctl vm release ${name}\` gives it back to microvm.nix.\n`;
}

/** Returns the instruction that tells a user how to make the host's configuration leave a VM to n3x. */
export function handOverText(name: string): string {
  return `add \`services.n3x.adoptedVms = [ "${name}" ];\` to the host's configuration and switch to it, which leaves the guest running`;
}
