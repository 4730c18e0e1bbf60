/** A kernel with its initrd, which boot servers send to machines: an installer, or the system of a netboot host. */

import { z } from 'zod';
import { macsSchema } from '../host/hardware.ts';
import { flakeRefSchema, nameSchema, nixSystemSchema } from '../names.ts';
import { systemPathSchema } from '../rollout/rollout-host.ts';

/** The capability of a host with `netboot.interface`. */
export const NETBOOT = 'netboot';
/** The label that names the NixOS configuration of a host, unless a configuration has the host's name. */
export const CLASS_LABEL = 'class';
/** Maximum number of installers in a cluster. */
export const INSTALLERS_MAX = 8;
/** Longest time in ms for which unknown machines get an installer. */
export const DISCOVERY_MS_MAX = 7 * 86_400_000;

const sha256 = z.string().regex(/^[0-9a-f]{64}$/);

/** A folder in the store with the files `kernel` and `initrd`. Its `image.json` has the other fields. */
export const builtImageSchema = z.object({
  path: systemPathSchema,
  system: nixSystemSchema,
  /** The store path of the NixOS system that it boots. */
  toplevel: systemPathSchema,
  /** The kernel's command line. */
  params: z.string().regex(/^[ -~]{0,2048}$/),
  sha256: z.object({ kernel: sha256, initrd: sha256 }),
});
/** An image in the store of a boot server. */
export type BuiltImage = z.infer<typeof builtImageSchema>;

/** A boot server's report about an image. The server serves the image if the report has both `built` and `url`. */
export const imageHolderSchema = z.strictObject({
  hostId: z.int().min(1),
  built: builtImageSchema.optional(),
  url: z
    .string()
    .regex(/^http:\/\/[\d.]{7,15}:\d{1,5}$/)
    .optional(),
  problem: z.string().max(1024).optional(),
});
/** A boot server's report about an image. */
export type ImageHolder = z.infer<typeof imageHolderSchema>;

/** An image that all boot servers build. */
export const bootImageSchema = z.strictObject({
  kind: z.literal('bootimage'),
  /** The configuration of an installer, or `system-HASH`. */
  name: nameSchema,
  createdAtMs: z.number(),
  modifiedIndex: z.int(),
  /** Index of the latest request to build it. */
  askedIndex: z.int(),
  /** The flake, pinned to a revision. */
  flake: flakeRefSchema,
  /** Candidate NixOS configurations. The first one that the flake has is built. */
  configurations: z.array(z.string().max(63)).min(1).max(2),
  /** For a host that always boots from the network: the store path of the NixOS system that it must boot. */
  toplevel: systemPathSchema.optional(),
  /**
   * For an installer: the flake as the user named it, and the period in which unknown machines get the installer. That
   * period lasts `forMs`, and begins after the first build, which sets `untilMs`.
   */
  discovery: z.strictObject({ flake: flakeRefSchema, forMs: z.int(), untilMs: z.number().optional() }).optional(),
  /** The reports of the boot servers. */
  holders: z.array(imageHolderSchema),
});
/** An image that all boot servers build. */
export type BootImage = z.infer<typeof bootImageSchema>;

/** What boot servers send to a host that always boots from the network. */
export const hostNetbootSchema = z.strictObject({
  /** The MACs from the host's install. The MACs in its facts count too. */
  macs: macsSchema,
  /** The system that the host boots by default. */
  toplevel: systemPathSchema,
  /** The previous default system. Its image is kept, so that a finished rollout can be reverted. */
  previous: systemPathSchema.optional(),
  /**
   * Set when the host has asked for one trial boot of the new system, during its turn in a rollout. `token` identifies
   * that turn.
   */
  trial: z.strictObject({ token: z.int(), isUsed: z.boolean() }).optional(),
});

/** The hash in a store path. */
export function storeHashOf(path: string): string {
  return path.slice('/nix/store/'.length).slice(0, 32);
}

/** The name of the image that boots a system. */
export function bootImageName(toplevel: string): string {
  return `system-${storeHashOf(toplevel)}`;
}
