/** Addresses that a VM requests, and addresses that it was given. */
import { z } from 'zod';
import { nameSchema } from '../names.ts';
import type { Family } from './ip.ts';
import { addressSchema, ipv4Schema, ipv6Schema } from './ip-schema.ts';

/** A network, and optionally the addresses wanted on it. */
export const networkChoiceSchema = z.strictObject({
  network: nameSchema,
  ipv4: ipv4Schema.optional(),
  ipv6: ipv6Schema.optional(),
});
/** A network, and optionally the addresses wanted on it. */
export type NetworkChoice = z.infer<typeof networkChoiceSchema>;

/** An address with everything a guest needs to use it. */
export const allocatedIpSchema = z.strictObject({
  address: addressSchema,
  prefix: z.int().min(0).max(128),
  gateway: addressSchema.optional(),
});
/** An address with everything a guest needs to use it. */
export type AllocatedIp = z.infer<typeof allocatedIpSchema>;

/** Addresses of one interface, with the network's settings at that time. Kept while the interface stays on the network. */
export const allocatedAddressSchema = z.strictObject({
  /** Index of the interface. For a VM with its own flake: index in the spec's list of networks. */
  position: z.int().min(0),
  network: nameSchema,
  ipv4: allocatedIpSchema.optional(),
  ipv6: allocatedIpSchema.optional(),
  dns: z.array(addressSchema).optional(),
  /** Largest packet in bytes. Only on a VXLAN or VLAN. */
  mtu: z.int().optional(),
  /** The network's VLAN, unless it is on a bridge. Only hosts with a trunk can run the VM. */
  vlan: z.int().optional(),
  /** The network's bridge, if it has one. Only hosts with it can run the VM, and n3x gives out no address. */
  bridge: z.string().optional(),
});
/** Addresses of one interface. */
export type AllocatedAddress = z.infer<typeof allocatedAddressSchema>;

/** Maximum number of former addresses of one VM: all that its interfaces can have, twice. */
export const FORMER_ADDRESSES_MAX = 32;

/** An address that an update has taken from a VM. */
export const formerAddressSchema = z.strictObject({ network: nameSchema, address: addressSchema });
/** An address that an update has taken from a VM. */
export type FormerAddress = z.infer<typeof formerAddressSchema>;

/** Whether n3x connects the guests of this network: by a bridge, or by a VXLAN or VLAN, which alone have an `mtu`. */
export function isConnected({ mtu, bridge }: AllocatedAddress): boolean {
  return mtu !== undefined || bridge !== undefined;
}

/** The address of one interface on a network with a bridge, as its host last saw it. */
export const seenAddressSchema = z.strictObject({
  /** Index of the interface. */
  position: z.int().min(0),
  network: nameSchema,
  /** The address that a DHCP server has given to the interface's MAC. */
  leased: ipv4Schema.optional(),
  /** The address that the guest claims to use instead. For display only, because the guest could name any machine. */
  claimed: ipv4Schema.optional(),
});
/** The address of one interface on a network with a bridge. */
export type SeenAddress = z.infer<typeof seenAddressSchema>;

/** Addresses that one interface requests. */
export interface WantedAddress extends Readonly<Partial<Record<Family, string>>> {
  readonly position: number;
  readonly network: string;
}

/** An interface that may be on a network. */
interface MaybeOnNetwork {
  readonly type: string;
  readonly network?: string | undefined;
  readonly ipv4?: string | undefined;
  readonly ipv6?: string | undefined;
}

/** The parts of a spec that say which addresses are wanted. */
interface AddressSpec {
  readonly source:
    | { readonly kind: 'flake'; readonly networks?: readonly NetworkChoice[] | undefined }
    | { readonly kind: 'inline'; readonly interfaces: readonly MaybeOnNetwork[] };
}

/** The addresses that a spec requests, by position. */
export function wantedAddresses({ source }: AddressSpec): WantedAddress[] {
  const all: readonly Omit<MaybeOnNetwork, 'type'>[] =
    source.kind === 'flake' ? (source.networks ?? []) : source.interfaces;
  return all.flatMap(({ network, ipv4, ipv6 }, position) =>
    network === undefined
      ? []
      : [
          {
            position,
            network,
            ...(ipv4 === undefined ? {} : { ipv4 }),
            ...(ipv6 === undefined ? {} : { ipv6 }),
          },
        ],
  );
}
