/**
 * The record of an install: the installation of NixOS on a machine that has booted an installer from the network. It
 * permits that one installer, identified by its key, to partition the disks of its machine and to join the cluster
 * under one name.
 */

import { z } from 'zod';
import { macsSchema } from '../host/hardware.ts';
import { hostRoleSchema } from '../host/host.ts';
import { flakeRefSchema, nameSchema, nixSystemSchema } from '../names.ts';
import { systemPathSchema } from '../rollout/rollout-host.ts';
import { vmNameSchema } from '../vm/vm-name.ts';

/** Maximum number of installs in a cluster. An install ends when its host joins. */
export const INSTALLS_MAX = 256;
/** Time in ms after which a silent installer counts as gone. */
export const INSTALLER_SILENCE_MS = 60_000;

const diskName = z.string().regex(/^[a-z][\w-]{0,23}$/i, 'a disk of a layout has a name like "main"');
const nameListSchema = z.array(z.string().max(96)).max(64);
const path = z
  .string()
  .max(256)
  .regex(/^(?:\/(?!\.\.?(?:\/|$))[\w.@+-]+)+$/, 'write an absolute path, like /etc/ssh/ssh_host_ed25519_key');
const hasAtMostKeys = (maxKeys: number) => (record: object) => Object.keys(record).length <= maxKeys;

/** What an install must know of a configuration: `system.build.n3xLayout`, from `nix/provision/class.nix`. */
export const diskLayoutSchema = z.object({
  system: nixSystemSchema,
  /** The kinds of firmware that can start it. */
  firmware: z.array(z.enum(['bios', 'uefi', 'other'])).max(3),
  /** Whether the host always boots from the network. */
  netboots: z.boolean(),
  dataDir: path,
  /** The name that the configuration gives n3xd. */
  name: z.string().max(63).nullable(),
  /** The labels of the partitions, by disk. */
  disks: z.record(diskName, nameListSchema).refine(hasAtMostKeys(16), 'at most 16 disks'),
  /** The pools on these disks, in the form in which a machine's disks report them, such as `zfs:POOL`. */
  pools: nameListSchema,
  /** The mount points that lie on these disks. */
  mounts: nameListSchema,
});
/** What an install must know of a configuration. */
export type DiskLayout = z.infer<typeof diskLayoutSchema>;

/**
 * The content of `system.build.n3xInstall`: the store paths of the system, and of disko's two scripts, which partition
 * (`wipe`) and mount the disks.
 */
export const builtInstallSchema = z.object({
  toplevel: systemPathSchema,
  wipe: systemPathSchema,
  mount: systemPathSchema,
});
/** What a boot server has built for an install. */
export type BuiltInstall = z.infer<typeof builtInstallSchema>;

/** The fields of an install that `n3xctl host accept` decides. */
export const installFields = {
  name: nameSchema,
  /** The peer id of the installer's key. That key lasts for one boot. */
  peerId: z.string().min(1).max(128),
  /** The boot server that builds the system, and talks to the installer. */
  hostId: z.int().min(1),
  /** The flake, pinned to a revision. */
  flake: flakeRefSchema,
  class: nameSchema.optional(),
  role: hostRoleSchema,
  layout: diskLayoutSchema,
  /** The serial numbers of the disks to erase, by their name in the layout. Without any, the layout is only mounted. */
  wipe: z.record(diskName, z.string().min(1).max(96)).refine(hasAtMostKeys(16), 'at most 16 disks'),
  /** Names of secrets, by their path on the new host. */
  files: z.record(path, vmNameSchema).refine(hasAtMostKeys(8), 'at most 8 files'),
};

export const installSchema = z.strictObject({
  kind: z.literal('install'),
  ...installFields,
  macs: macsSchema,
  createdAtMs: z.number(),
  /** The log index of the `host accept` that created it. */
  createdIndex: z.int(),
  modifiedIndex: z.int(),
  /**
   * `building`: the boot server builds the system. No disk is touched before `writing`. `installed`: the machine
   * reboots, and joins.
   */
  step: z.enum(['building', 'ready', 'writing', 'installed', 'failed']),
  /** Why it has failed. */
  message: z.string().max(1200),
  built: builtInstallSchema.optional(),
  /** Set from the step `writing` on: the disks may have changed. */
  hasWritten: z.literal(true).optional(),
});
export type Install = z.infer<typeof installSchema>;

/** Whether its installer has work left. */
export function isInstalling({ step }: Install): boolean {
  return step !== 'installed' && step !== 'failed';
}

/** The NixOS configurations for a host. It takes the first that its flake has. */
export function configurationsOf(name: string, className: string | undefined): string[] {
  return className ? [name, className] : [name];
}
