/** Modules that replace parts of microvm.nix and NixOS with the way n3x does them. */

import { z } from 'zod';
import { expression, type NixExpression, nixString } from '../base/nix-text.ts';
import { START_ARGUMENTS_SCRIPT } from '../model/move/live.ts';
import { stateVersionSchema } from '../model/vm/built.ts';
import { LIST_PLACES } from './data-places.ts';
import { STATIC_ADDRESSES } from './flake-guest.ts';
import { SECRETS_DISK } from './secrets.ts';
import { SETTINGS_DISK } from './settings.ts';

/** A file system that the guest finds by its label. */
export interface LabelledMount {
  readonly mountPoint: string;
  readonly label: string;
}

/**
 * Mounts volumes by their labels. microvm.nix can do it, but warns that somebody must label them by hand
 * (lib/volumes.nix): n3x has done that. The warning stays for volumes of the user's modules. A module can override the
 * device with `mkForce`.
 */
export function mountsByLabel(mounts: readonly LabelledMount[]): NixExpression {
  const lines = mounts.map(
    ({ mountPoint, label }) =>
      `fileSystems.${nixString(mountPoint)}.device = lib.mkOverride 90 ${nixString(`/dev/disk/by-label/${label}`)};`,
  );
  return expression(`({ lib, ... }: {
          ${lines.join('\n          ')}
        })`);
}

/** Adds commands to the runner's tap-up script. The unit that runs it has no iproute2 in its path. */
export function afterTapUp(commands: readonly string[]): NixExpression {
  const ip = `\${if pkgs ? iproute2 then "\${pkgs.iproute2}/bin/ip" else "ip"}`;
  return expression(`({ lib, pkgs, ... }: {
          microvm.binScripts.tap-up = lib.mkAfter ("ip=${ip}" + ${nixString(`\n${commands.join('\n')}\n`)});
        })`);
}

/** The file in a runner with {@link RunnerNotes}. A runner lacks it if a module replaces `microvm.declaredRunner`. */
export const NOTES_FILE = 'share/microvm/n3x.json';

/** What the evaluation of a guest has found, so that n3xd needs no second one. */
export const runnerNotesSchema = z.object({
  vcpu: z.int().min(1),
  mem: z.int().min(1),
  /** Volumes and directories of the host that it keeps data in. */
  disks: z.int().min(0),
  /** The result of {@link LIST_PLACES}. Runners of earlier versions lack it. */
  places: z.unknown().optional(),
  /** The static addresses that its modules set. Runners of earlier versions lack them. */
  addresses: z.array(z.string()).optional().catch(undefined),
  stateVersion: stateVersionSchema.optional().catch(undefined),
  /** A shell, and a search path with coreutils and iproute2. */
  shell: z.string(),
  path: z.string(),
});
/** What the evaluation of a guest has found. */
export type RunnerNotes = z.infer<typeof runnerNotesSchema>;

/** A Nix function that counts the disks with data in `config.microvm`: all but the store, the secrets and the settings. */
export const COUNT_DISKS = `microvm:
    builtins.length (builtins.filter (one: builtins.match "${SECRETS_DISK}|.*-${SETTINGS_DISK}" (one.image or "") == null) microvm.volumes)
    + builtins.length (builtins.filter (share: share.source != "/nix/store") microvm.shares)`;

/**
 * Adds the notes, and the link `share/microvm/system`, which `microvm -l` reads and without which it stops. microvm.nix
 * leaves the link out for a guest with a store disk, because it would keep the guest's packages on the host. This link
 * does not: Nix does not follow it.
 */
export const RUNNER_MODULE = `# Adds to the runner what n3x and the microvm command read from it.
{ config, lib, pkgs, ... }:
let
  inherit (config) microvm;
  host = microvm.vmHostPackages or pkgs;
  countDisks = ${COUNT_DISKS};
  listPlaces = ${LIST_PLACES};
  staticAddresses = ${STATIC_ADDRESSES};
  notes = builtins.toJSON {
    inherit (microvm) vcpu mem;
    inherit (config.system) stateVersion;
    disks = countDisks microvm;
    places = listPlaces microvm;
    addresses = staticAddresses config;
    shell = host.runtimeShell;
    path = lib.makeBinPath [ host.coreutils host.iproute2 ];
  };
in
{
  microvm.declaredRunner = lib.mkDefault (
    microvm.runner.\${microvm.hypervisor}.overrideAttrs (before: {
      buildCommand = before.buildCommand + ''
        printf '%s\\n' \${lib.escapeShellArg notes} >$out/${NOTES_FILE}
        [ -L $out/share/microvm/system ] ||
          ln -s \${builtins.unsafeDiscardStringContext config.system.build.toplevel} $out/share/microvm/system
      '';
    })
  );
}
`;

/** The text of `nix/guest-live.nix`, which users import into their own flakes. A test compares both. */
export const LIVE_MODULE = `# Lets n3x move this guest while it runs. n3xd writes the file before each start.
{ config, lib, ... }:
{
  microvm.extraArgsScript = lib.mkIf (config.microvm.hypervisor == "qemu") (
    lib.mkDefault "${START_ARGUMENTS_SCRIPT}"
  );
}
`;

/**
 * Takes the packages of the host. microvm.nix's manual compiles the guest with `crossSystem` instead, but no cache has
 * such packages. The CPU is not `max`, whose pointer authentication is costly to emulate.
 */
export const EMULATION_MODULE = `# Runs this guest for aarch64 on a host of another system.
host:
{ lib, ... }:
{
  microvm.cpu = lib.mkOverride 1200 "neoverse-n1";
  microvm.vmHostPackages = host;
  # microvm.nix overrides its QEMU, and each host would compile the result.
  microvm.qemu.package = lib.mkOverride 1200 (host.qemu // { override = _: host.qemu; });
}
`;
