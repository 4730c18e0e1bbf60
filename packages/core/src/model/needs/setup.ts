/**
 * A guest with its own Nix code relies on the configuration of its host: for where its interfaces lead, and for overrides
 * of its unit. That host is its "origin". It records this "setup", so that other hosts can give the guest the same.
 */

import { z } from 'zod';
import { parseAddress, parseSubnet } from '../network/ip.ts';
import { VLAN_MAX } from '../network/network-limits.ts';

/** Maximum number of attachments of a guest, of its overrides, and of the addresses, routes or VLANs of an attachment. */
export const SETUP_MAX = 16;

// These texts go into commands of `ip` and `nft`.
const linkNameSchema = z.string().regex(/^(?!n3-)\w[\w.-]{0,14}$/);
const prefixSchema = z.string().refine((text) => parseSubnet(text) !== undefined);

/** Where an interface of a guest leads on its origin. */
export const attachmentSchema = z.strictObject({
  /**
   * - `lan`: its tap is in a bridge that leads to other machines.
   * - `private`: its tap is in a bridge that has only guests, behind NAT or host-only.
   * - `routed`: its tap is in no bridge, and the host has addresses or routes on it.
   * - `parent`: its configuration names a link of the host, for a macvtap or for QEMU's bridge helper.
   */
  type: z.enum(['lan', 'private', 'routed', 'parent']),
  /** The tap, or the link that the configuration names. */
  link: linkNameSchema,
  bridge: linkNameSchema.optional(),
  /** Set if the guest's `tap-up` names that bridge, and so fails on a host where no link has its name. */
  isNamed: z.literal(true).optional(),
  /** For `private` and `routed`: the host's addresses there, with their prefixes. Otherwise its IPv4 subnets there. */
  addresses: z.array(prefixSchema).max(SETUP_MAX),
  /** The destinations that the host routes into the tap. */
  routes: z.array(prefixSchema).max(SETUP_MAX).optional(),
  /** The VLAN of the link that leads out of the host. */
  vlan: z.int().min(1).max(VLAN_MAX).optional(),
  /** The VLANs of the tap, in a bridge that filters them. */
  portVlans: z
    .array(z.strictObject({ id: z.int().min(1).max(VLAN_MAX), isPvid: z.boolean(), isUntagged: z.boolean() }))
    .max(SETUP_MAX)
    .optional(),
  /** Set if the bridge keeps the tap from its other isolated ports. */
  isIsolated: z.literal(true).optional(),
  /** Set for a `parent` that is a bridge of nothing but guests. */
  isPrivate: z.literal(true).optional(),
  mtu: z.int().min(68).max(65_535).optional(),
  /** Set if the host routes what the guest sends. */
  forwards: z.literal(true).optional(),
  /** Set if the host has NAT for the guest: `internet` if its firewall also filters what it routes. */
  outside: z.enum(['internet', 'any']).optional(),
  /** The IPv4 address that a guest without a static one was last seen with. */
  leased: z
    .string()
    .refine((text) => parseAddress(text)?.family === 'ipv4')
    .optional(),
});
export type Attachment = z.infer<typeof attachmentSchema>;

/** A setting in a drop-in of a guest's unit. Values may be secret, so only a `LoadCredential` has its `NAME:PATH`. */
export const overrideSchema = z.strictObject({
  unit: z.enum(['microvm', 'microvm-virtiofsd']),
  key: z.string().regex(/^\w{1,32}$/),
  credential: z
    .string()
    .regex(/^[\w.@-]{1,64}:\/[!-~]{1,254}$/)
    .optional(),
});
export type Override = z.infer<typeof overrideSchema>;

export const setupSchema = z.strictObject({
  /** The origin. */
  hostId: z.int().min(1),
  attachments: z.array(attachmentSchema).max(SETUP_MAX),
  overrides: z.array(overrideSchema).max(SETUP_MAX),
});
export type Setup = z.infer<typeof setupSchema>;

/** Maximum number of VMs in each list of a host's report, and of the things that it names for one VM. */
export const UNMET_VMS_MAX = 128;
export const LACKS_MAX = 4;
export const LACK_TEXT_MAX = 400;

/** Something that a guest needs and a host lacks. `why` follows the host's name, and `wayOut` precedes "on HOST". */
export const lackSchema = z.strictObject({
  why: z.string().max(LACK_TEXT_MAX),
  wayOut: z.string().max(LACK_TEXT_MAX),
  /** The line for the host's configuration that adds it. */
  nix: z.string().max(LACK_TEXT_MAX).optional(),
});
export type Lack = z.infer<typeof lackSchema>;

/** What a host cannot give to guests, by the uids of their VMs. */
export const unmetNeedsSchema = z.strictObject({
  vms: z
    .array(z.strictObject({ uid: z.string().max(128), lacks: z.array(lackSchema).max(LACKS_MAX) }))
    .max(UNMET_VMS_MAX),
  /** The taps that lead nowhere, or that the host fails to connect. */
  taps: z
    .array(z.strictObject({ uid: z.string().max(128), message: z.string().max(LACK_TEXT_MAX) }))
    .max(UNMET_VMS_MAX),
});
export type UnmetNeeds = z.infer<typeof unmetNeedsSchema>;
