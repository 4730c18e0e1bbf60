/**
 * Schemas of a network: subnets that VMs get addresses from, and what their guests need to know. Each address belongs
 * to one VM at a time. When that VM is deleted, the address is held back for a while. Addresses that were released
 * first are reused first.
 *
 * A network does not list its addresses. Addresses in use are stored with the VMs, and each released one is a record of
 * its own, so the cost of a request does not depend on their number.
 */

import { z } from 'zod';
import { collectionMarkSchema } from '../collection/collection.ts';
import { annotationsSchema, nameSchema } from '../names.ts';
import { since } from '../since.ts';
import { vmNameSchema } from '../vm/vm-name.ts';
import { bridgeNameSchema } from './bridge.ts';
import { contains, FAMILIES, type Family, formatAddress, only, parseAddress, parseRange, parseSubnet } from './ip.ts';
import { addressSchema, rangeSchema, subnetSchema } from './ip-schema.ts';
import {
  DEFAULT_MTU,
  DEFAULT_VLAN_MTU,
  MTU_RANGE,
  TAGGED_VLANS_MAX,
  UNTAGGED_VLAN,
  VLAN_MAX,
  VXLAN_MAX,
} from './network-limits.ts';
import { type NetworkRule, networkRuleSchema, networkRulesSchema } from './network-rule.ts';

/** Maximum number of networks of a cluster. */
export const NETWORK_LIMIT = 1024;
/** Longest hold time of a released address, in s: 30 days. */
export const HOLD_SECONDS_MAX = 30 * 86_400;
/** Default hold time of a released address, in s. By then other machines have forgotten who had it. */
export const DEFAULT_HOLD_SECONDS = 600;
/** Shortest and longest prefix of a network's subnets. */
export const PREFIX_RANGE: Readonly<Record<Family, readonly [number, number]>> = { ipv4: [8, 30], ipv6: [32, 126] };

/** The subnet of one IP version. */
export const networkSubnetSchema = z.strictObject({
  /** `ADDRESS/PREFIX`. */
  subnet: subnetSchema,
  /** Default gateway of the guests. No VM gets this address. */
  gateway: addressSchema.optional(),
  /** Addresses that no VM gets: `FIRST-LAST`, or a single one. */
  exclude: z.array(rangeSchema).max(64).optional(),
});
/** The subnet of one IP version. */
export type NetworkSubnet = z.infer<typeof networkSubnetSchema>;

function checkSubnet(family: Family, spec: NetworkSubnet, context: z.RefinementCtx): void {
  const fail = (field: keyof NetworkSubnet, message: string): void => {
    context.addIssue({ code: 'custom', path: [family, field], message });
  };
  const name = family === 'ipv4' ? 'IPv4' : 'IPv6';
  const subnet = parseSubnet(spec.subnet);
  // An invalid subnet has already been reported.
  if (subnet === undefined) return;
  const [shortest, longest] = PREFIX_RANGE[family];
  if (subnet.family !== family) {
    fail('subnet', `${spec.subnet} is not an ${name} subnet`);
    return;
  }
  if (subnet.prefix < shortest || subnet.prefix > longest) {
    fail('subnet', `the prefix of an ${name} subnet must be /${shortest} to /${longest}`);
    return;
  }
  const gateway = parseAddress(spec.gateway ?? '');
  if (gateway !== undefined && !contains(subnet, only(gateway))) {
    fail('gateway', `gateway ${spec.gateway} is not in ${spec.subnet}`);
  } else if (gateway !== undefined && (gateway.value === subnet.first || gateway.value === subnet.last)) {
    fail(
      'gateway',
      `gateway ${spec.gateway} must not be the ${gateway.value === subnet.first ? 'first' : 'last'} address of its subnet`,
    );
  }
  for (const text of spec.exclude ?? []) {
    const range = parseRange(text);
    if (range !== undefined && !contains(subnet, range)) fail('exclude', `${text} is not in ${spec.subnet}`);
  }
}

const vlanSchema = z.int().min(1).max(VLAN_MAX);
const mtuSchema = z.int().min(MTU_RANGE[0]).max(MTU_RANGE[1]);
const taggedVlansSchema = z.array(vlanSchema).min(1).max(TAGGED_VLANS_MAX);

/** How hosts connect the guests of a network to each other. */
export const networkLinkSchema = z
  .strictObject({
    /** Number of the VXLAN between the hosts. `auto`: a number that no other network of the cluster has. */
    vxlan: z.union([z.literal('auto'), z.int().min(1).max(VXLAN_MAX)]).optional(),
    /** Number of the VLAN, in place of a VXLAN: on `bridge`, or else on the hosts' trunks. Guests see no tags. */
    vlan: vlanSchema.optional(),
    /** A bridge that the hosts already have. n3x only adds its own ports to it. */
    bridge: bridgeNameSchema.optional(),
    /**
     * Only with `bridge`, where it is the default: a DHCP server behind the bridge gives the guests their addresses.
     */
    dhcp: z.literal('external').optional(),
    /** With `bridge`: the VLANs that guests send and receive with tags. Such guests may be routers, so n3x does not filter them. */
    trunk: taggedVlansSchema.optional(),
    /** With `trunk`, in place of `vlan`: guests are also on the untagged network of the bridge. */
    untagged: z.literal(true).optional(),
    /** `external`: a router on the VLAN has the gateway's address. Absent: every host is the gateway of its guests. */
    gateway: z.literal('external').optional(),
    /** Largest packet of the guests, in bytes. Absent: on a VXLAN it follows the paths between the hosts. */
    mtu: mtuSchema.optional(),
  })
  .refine(
    ({ vxlan, vlan, bridge }) => (vxlan === undefined) !== ((vlan ?? bridge) === undefined),
    'give either a VXLAN, a VLAN or a bridge',
  )
  .refine(({ bridge, dhcp }) => dhcp === undefined || bridge !== undefined, 'only a bridge can have external DHCP')
  .refine(({ bridge, mtu }) => bridge === undefined || mtu === undefined, 'a bridge has its own MTU')
  .refine(
    ({ vlan, bridge, gateway }) => gateway === undefined || (vlan !== undefined && bridge === undefined),
    'only a VLAN without a bridge can have an external gateway',
  )
  .superRefine(({ bridge, vlan, trunk, untagged }, context) => {
    const fail = (field: string, message: string) => context.addIssue({ code: 'custom', path: [field], message });
    const untaggedText = `VLAN ${UNTAGGED_VLAN} stands for the untagged network of the bridge`;
    if (bridge !== undefined && vlan === UNTAGGED_VLAN) fail('vlan', `${untaggedText}: leave the VLAN out`);
    if (trunk === undefined) {
      if (untagged) fail('untagged', 'only a trunk needs this: leave it out');
    } else if (bridge === undefined) fail('trunk', 'only a network on a bridge can be a trunk');
    else if (trunk.includes(UNTAGGED_VLAN)) fail('trunk', `${untaggedText}: write untagged instead`);
    else if (new Set(trunk).size < trunk.length) fail('trunk', 'a VLAN is named twice');
    else if (vlan !== undefined && trunk.includes(vlan)) fail('trunk', `VLAN ${vlan} cannot be tagged and untagged`);
    else if (vlan !== undefined && untagged) fail('trunk', `untagged frames belong to VLAN ${vlan}: leave one out`);
  });
/** How hosts connect the guests of a network to each other. */
export type NetworkLink = z.infer<typeof networkLinkSchema>;

const dnsSchema = z.array(addressSchema).max(8);
const holdSchema = z.int().min(0).max(HOLD_SECONDS_MAX);

/** What the user asked for. */
export const networkSpecSchema = z
  .strictObject({
    ipv4: networkSubnetSchema.optional(),
    ipv6: networkSubnetSchema.optional(),
    /** Name servers of the guests. */
    dns: dnsSchema.optional(),
    /** How long, in s, a released address is held back. */
    holdSeconds: holdSchema.default(DEFAULT_HOLD_SECONDS),
    /** Absent: somebody else connects the guests, for example with a bridge of the host. */
    link: networkLinkSchema.optional(),
    /** Who may open connections to whom. Absent: everybody to everybody. Only with `link`. */
    rules: networkRulesSchema.optional(),
    /** Set if the rules are kept but not enforced. */
    open: z.literal(true).optional(),
    /** The link profile with which the guests' traffic is shaped. Only with `link`. */
    shape: nameSchema.optional(),
  })
  .superRefine((spec, context) => {
    if (spec.link?.bridge !== undefined) {
      const message = 'on a bridge, your router gives out addresses and name servers: set them there';
      for (const field of ['ipv4', 'ipv6', 'dns'] as const) {
        if (spec[field] !== undefined) context.addIssue({ code: 'custom', path: [field], message });
      }
    } else if (spec.ipv4 === undefined && spec.ipv6 === undefined) {
      context.addIssue({
        code: 'custom',
        path: ['ipv4'],
        message: 'a network needs an IPv4 subnet, an IPv6 subnet or both',
      });
    }
    for (const field of ['rules', 'open', 'shape'] as const) {
      if (spec[field] === undefined || spec.link !== undefined) continue;
      const message = `only a network with --vxlan, --vlan or --bridge can ${field === 'shape' ? 'be shaped' : 'have rules'}`;
      context.addIssue({ code: 'custom', path: [field], message });
    }
    if (spec.link?.trunk !== undefined && spec.rules !== undefined) {
      const message = 'a trunk has no rules, because its VMs are routers: put them on the networks of its VLANs';
      context.addIssue({ code: 'custom', path: ['rules'], message });
    }
    for (const family of FAMILIES) {
      const subnet = spec[family];
      if (subnet !== undefined) checkSubnet(family, subnet, context);
    }
  });
/** What the user asked for. */
export type NetworkSpec = z.infer<typeof networkSpecSchema>;

/** Changes to a network. Each named field is replaced as a whole, all others stay. */
export const networkChangesSchema = z
  .strictObject({
    /** An address replaces the gateway of its IP version; null removes both gateways. */
    gateways: z.array(addressSchema).max(2).nullable().optional(),
    dns: dnsSchema.optional(),
    exclude: z.array(rangeSchema).max(128).optional(),
    holdSeconds: holdSchema.optional(),
    /** Null removes the rules: everything is allowed again. */
    rules: networkRulesSchema.nullable().optional(),
    addRule: networkRuleSchema.optional(),
    /** Without this, a new rule is refused if its `from` or its `to` matches no VM on the network. */
    force: z.literal(true).optional(),
    /**
     * Removes one rule. The network still blocks connections that no rule allows, even after its last rule is removed.
     */
    removeRule: networkRuleSchema.optional(),
    /** What happens to connections that no rule allows. */
    default: z.enum(['open', 'closed']).optional(),
    /**
     * Only on a bridge: the VLAN of the guests' untagged frames. Null puts them on the bridge's untagged network, or,
     * on a trunk, leaves them only the tagged VLANs.
     */
    vlan: vlanSchema.nullable().optional(),
    /** Only for a trunk: its tagged VLANs, and whether it also has the untagged network. */
    trunk: taggedVlansSchema.optional(),
    untagged: z.boolean().optional(),
    /** Only for a VXLAN or VLAN. Null restores the default. */
    mtu: since(9, 'refuse', mtuSchema.nullable().optional()),
    /** Null ends the shaping. */
    shape: nameSchema.nullable().optional(),
  })
  .refine((changes) => Object.keys(changes).length > 0, 'name at least one change');
export type NetworkChanges = z.infer<typeof networkChangesSchema>;

/** The addresses of a host on a network. Absent for an IP version in which none was free. */
export const hostAddressSchema = z.strictObject({
  id: z.int().min(1),
  ipv4: addressSchema.optional(),
  ipv6: addressSchema.optional(),
});
/** The addresses of a host on a network. */
export type HostAddress = z.infer<typeof hostAddressSchema>;

export const networkSchema = z.strictObject({
  kind: z.literal('network'),
  name: nameSchema,
  /** Raft index at which it was created. Distinguishes it from an earlier network of the same name. */
  createdIndex: z.int().min(1),
  /** Counts changes of the spec. */
  generation: z.int().min(1),
  modifiedIndex: z.int(),
  createdAtMs: z.number(),
  spec: networkSpecSchema,
  /**
   * The allocator's position in each IP version: every address up to this one has been given out or skipped before.
   * Absent at first.
   */
  last: z.strictObject({ ipv4: addressSchema.optional(), ipv6: addressSchema.optional() }),
  /** How many addresses were ever released. Each one gets the next number as its `sequence`. */
  released: z.int().min(0),
  /** Released addresses with a `sequence` up to this number are no longer held back. */
  freed: z.int().min(0),
  /** The addresses of the hosts, if n3x connects its guests. No VM gets one. */
  hosts: z.array(hostAddressSchema).optional(),
  /** With an external gateway: the addresses at which each host is the name server of its guests. No VM gets one. */
  nameServer: hostAddressSchema.omit({ id: true }).optional(),
  /** The largest MTU that it had before a change. Guests may still use that. */
  formerMtu: z.int().optional(),
  /** Absent when there are none. */
  annotations: annotationsSchema.optional(),
  /** Absent unless `n3xctl apply` manages it. */
  collection: collectionMarkSchema.optional(),
});
export type Network = z.infer<typeof networkSchema>;

/** A released address, until another VM gets it. */
export const releasedAddressSchema = z.strictObject({
  kind: z.literal('address'),
  network: nameSchema,
  address: addressSchema,
  /** Its number among the network's released addresses. It is held back while this is above the network's `freed`. */
  sequence: z.int().min(1),
  modifiedIndex: z.int(),
  /** The VM that had it, for display. */
  vm: vmNameSchema,
  /** Wall clock, for display. */
  releasedAtMs: z.number(),
});
export type ReleasedAddress = z.infer<typeof releasedAddressSchema>;

/**
 * The number of the network's VXLAN; undefined without one. `auto` derives it from the index that created the network.
 * The number is also part of the names of its links.
 */
export function vxlanOf({ spec, createdIndex }: Pick<Network, 'spec' | 'createdIndex'>): number | undefined {
  const { link } = spec;
  if (link === undefined) return undefined;
  return link.vxlan === 'auto' ? ((createdIndex - 1) % VXLAN_MAX) + 1 : link.vxlan;
}

/** What carries the packets of a network between hosts. */
export interface Carrier {
  readonly kind: 'vxlan' | 'vlan';
  readonly id: number;
}

/** The network's VXLAN or VLAN; undefined when it has neither, or is on a bridge. */
export function carrierOf(network: Pick<Network, 'spec' | 'createdIndex'>): Carrier | undefined {
  if (network.spec.link?.bridge !== undefined) return undefined;
  const vlan = network.spec.link?.vlan;
  if (vlan !== undefined) return { kind: 'vlan', id: vlan };
  const vxlan = vxlanOf(network);
  return vxlan === undefined ? undefined : { kind: 'vxlan', id: vxlan };
}

/** For example `VLAN 20`. */
export function carrierText({ kind, id }: Carrier): string {
  return `${kind.toUpperCase()} ${id}`;
}

/** The rules that hosts enforce; undefined when guests may do everything. */
export function enforcedRules({ rules, open }: NetworkSpec): readonly NetworkRule[] | undefined {
  return open === true ? undefined : rules;
}

/** Whether the user has excluded this address. */
export function isExcluded(spec: NetworkSpec, text: string): boolean {
  if (spec.ipv4?.exclude === undefined && spec.ipv6?.exclude === undefined) return false;
  const address = parseRange(text);
  if (address === undefined) return false;
  const ranges = (spec[address.family]?.exclude ?? []).flatMap((one) => parseRange(one) ?? []);
  return ranges.some((range) => contains(range, address));
}

/** Largest packet, in bytes, of guests on a network whose paths are wide enough; undefined without a link, and on a bridge. */
export function mtuOf({ link }: NetworkSpec): number | undefined {
  if (link === undefined || link.bridge !== undefined) return undefined;
  return link.mtu ?? (link.vlan === undefined ? DEFAULT_MTU : DEFAULT_VLAN_MTU);
}

/** How many released addresses of a network are held back. No VM gets one of them. */
export function heldCount({ released, freed }: Network): number {
  return released - freed;
}

/**
 * Returns the spec of a new network with its defaults filled in. On a VXLAN or VLAN, the gateway defaults to the first
 * usable address of each subnet. A bridge gets external DHCP, and its trunk's VLANs are sorted.
 */
export function withNetworkDefaults(spec: NetworkSpec): NetworkSpec {
  if (spec.link === undefined) return spec;
  if (spec.link.bridge !== undefined) {
    const trunk = spec.link.trunk?.toSorted((a, b) => a - b);
    return { ...spec, link: { ...spec.link, dhcp: 'external', ...(trunk && { trunk }) } };
  }
  const next = { ...spec };
  for (const family of FAMILIES) {
    const subnet = parseSubnet(spec[family]?.subnet ?? '');
    const given = spec[family];
    if (subnet === undefined || given === undefined) continue;
    next[family] = { gateway: formatAddress({ family, value: subnet.first + 1n }), ...given };
  }
  return next;
}
