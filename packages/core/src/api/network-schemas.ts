/** Requests and responses of the network routes. */
import { z } from 'zod';
import { nameSchema } from '../model/names.ts';
import { addressSchema } from '../model/network/ip-schema.ts';
import { networkSchema, networkSpecSchema, releasedAddressSchema } from '../model/network/network.ts';
import { vmNameSchema } from '../model/vm/vm-name.ts';
import { noteShape } from './note-schemas.ts';

const countSchema = z.int().min(0);

/** A network as clients see it. */
export const networkViewSchema = networkSchema.extend({
  /** The MTU that a new guest gets. Only on a VXLAN or VLAN. */
  mtu: z.int().optional(),
  /** Number of VM interfaces on the network. */
  uses: countSchema,
  /** Number of released addresses that are held back for a while before they are given out again. */
  held: countSchema,
  /** Free addresses by IP version, capped at 2^53 - 1. */
  free: z.object({ ipv4: countSchema.optional(), ipv6: countSchema.optional() }),
});
/** A network as clients see it. */
export type NetworkView = z.infer<typeof networkViewSchema>;

/** A network lists at most this many VMs, and as many released addresses. */
export const NETWORK_LIST_MAX = 1000;

/** One network with its VMs. */
export const networkDetailSchema = networkViewSchema.extend({
  /** The VMs on the network, sorted by name; at most 1000. */
  users: z.array(z.object({ vm: vmNameSchema, addresses: z.array(addressSchema) })),
  /** Positions of the network's firewall rules whose source or destination matches no VM. Absent without rules. */
  unmatchedRules: z.array(countSchema).optional(),
  /** Released addresses that no VM has taken since, oldest first; at most 1000. */
  releasedAddresses: z.array(
    releasedAddressSchema.pick({ address: true, vm: true, releasedAtMs: true }).extend({ held: z.boolean() }),
  ),
});
/** One network with its VMs. */
export type NetworkDetail = z.infer<typeof networkDetailSchema>;

/** Body of `POST /v1/networks`. */
export const networkCreateRequestSchema = z.strictObject({ name: nameSchema, spec: networkSpecSchema });

export const networkChangeResponseSchema = z.object({
  network: networkViewSchema,
  changed: z.boolean(),
  index: z.int(),
  ...noteShape,
});
