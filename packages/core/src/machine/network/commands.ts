/**
 * Schemas of the log's commands for networks and traffic shaping. A link profile is a named set of settings for
 * shaping, and the field `shape` holds its name. `createdIndex` tells a network from a deleted one of the same name.
 */

import { z } from 'zod';
import { linkParamsSchema, SHAPE_FAILURE_MAX, shapeSecondsSchema } from '../../model/host/shaping.ts';
import { nameSchema } from '../../model/names.ts';
import { networkChangesSchema, networkSpecSchema } from '../../model/network/network.ts';
import { seenAddressSchema } from '../../model/network/vm-address.ts';
import { vmNameSchema } from '../../model/vm/vm-name.ts';
import { INTERFACES_MAX } from '../../model/vm/vm-source.ts';

/** One schema for each command type. */
export const NETWORK_COMMANDS = [
  /** Changes nothing if the network exists with the same spec. Refused when it overlaps another network. */
  z.strictObject({ type: z.literal('networkCreate'), name: nameSchema, spec: networkSpecSchema }),
  /** VMs that already have addresses keep them. */
  z.strictObject({ type: z.literal('networkSet'), name: nameSchema, changes: networkChangesSchema }),
  /** Refused while VMs are on it, or released addresses are held back. */
  z.strictObject({ type: z.literal('networkDelete'), name: nameSchema }),
  /** The leader has seen the hold time end for all released addresses up to sequence number `through`. */
  z.strictObject({
    type: z.literal('networkHoldEnd'),
    name: nameSchema,
    createdIndex: z.int().min(1),
    generation: z.int().min(1),
    through: z.int().min(1),
  }),
  /**
   * Every host gets an address on the network, and addresses of former hosts become free. Only for a network on a VXLAN
   * or VLAN.
   */
  z.strictObject({ type: z.literal('networkHosts'), name: nameSchema, createdIndex: z.int().min(1) }),
  /** Gives the links of a VM a profile. With null they follow their networks again. */
  z.strictObject({ type: z.literal('vmShape'), name: vmNameSchema, shape: nameSchema.nullable() }),
  /** Changes nothing if the profile exists with the same settings. */
  z.strictObject({ type: z.literal('linkProfileCreate'), name: nameSchema, links: linkParamsSchema }),
  /** Refused while it is in use. */
  z.strictObject({ type: z.literal('linkProfileDelete'), name: nameSchema }),
  /**
   * Gives the traffic between a host and the other hosts a profile for a time. Null ends that early. With
   * `acceptFreeze`, the user accepts that fenced VMs may be frozen.
   */
  z.strictObject({
    type: z.literal('hostShape'),
    name: nameSchema,
    shape: nameSchema.nullable(),
    seconds: shapeSecondsSchema,
    acceptFreeze: z.boolean(),
  }),
  /**
   * A host reports in `isOn` whether it shapes its traffic as the `hostShape` at log index `index` asked. After a
   * report of false, it never applies that command again.
   */
  z.strictObject({
    type: z.literal('hostShaped'),
    hostId: z.int().min(1),
    index: z.int().min(1),
    isOn: z.boolean(),
    failure: z.string().max(SHAPE_FAILURE_MAX).optional(),
  }),
  /**
   * The host of a VM reports the VM's addresses on networks with a bridge. Ignored if the VM has left that host since.
   */
  z.strictObject({
    type: z.literal('vmAddressesSeen'),
    hostId: z.int().min(1),
    name: vmNameSchema,
    uid: z.string().max(128),
    epoch: z.int().min(1),
    seen: z.array(seenAddressSchema).max(INTERFACES_MAX),
  }),
] as const;

type AnyNetworkCommand = z.infer<(typeof NETWORK_COMMANDS)[number]>;
/** Any of these commands, or the one with the given type. */
export type NetworkCommand<T extends AnyNetworkCommand['type'] = AnyNetworkCommand['type']> = Extract<
  AnyNetworkCommand,
  { type: T }
>;
