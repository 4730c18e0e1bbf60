/**
 * The links of a host's networks: a bridge with the taps of the guests, and a VXLAN or VLAN to the other hosts. Compares what the
 * host has with what it must have. Links that n3xd made have its mark as their alias, and no others are touched.
 */

import { existsSync } from 'node:fs';
import { overlaps, parseSubnet } from '@n3x/core/model/network/ip';
import { TRUNK_VLANS_MAX, type Trunk } from '@n3x/core/model/network/trunk';
import type { HostNetwork, HostNetworks } from '@n3x/core/ports/networks';
import { z } from 'zod';
import { sharedOf } from './addresses.ts';

/** UDP port of the VXLANs. It is not the usual one, so that a host may have others. */
export const VXLAN_PORT = 7421;
/** All names of links that n3xd makes begin like this. */
export const LINK_PREFIX = 'n3-';
/** The setting for a link that needs no IPv6 address. A kernel without IPv6 would refuse it. */
export const WITHOUT_ADDRESS = existsSync('/proc/sys/net/ipv6') ? ' addrgenmode none' : '';
/** A bridge without a fixed MAC takes the lowest of its ports, and the host would lose its lease. This is the highest. */
export const PORT_MAC = 'fe:ff:ff:ff:ff:ff';
const EVERYONE = '00:00:00:00:00:00';

/** The parts of `ip -json -details address show` that matter. */
export const linksSchema = z.array(
  z.looseObject({
    ifindex: z.number().optional(),
    ifname: z.string().optional(),
    ifalias: z.string().optional(),
    address: z.string().optional(),
    mtu: z.number().optional(),
    altnames: z.array(z.string()).optional(),
    /** The link that carries this one. */
    link: z.string().nullish(),
    qdisc: z.string().optional(),
    master: z.string().optional(),
    flags: z.array(z.string()).optional(),
    linkinfo: z
      .looseObject({
        info_kind: z.string().optional(),
        info_data: z
          .looseObject({
            id: z.number().optional(),
            local: z.string().optional(),
            local6: z.string().optional(),
            port: z.unknown().optional(),
            protocol: z.unknown().optional(),
            vlan_filtering: z.number().optional(),
            vlan_protocol: z.string().optional(),
            vlan_default_pvid: z.number().optional(),
          })
          .optional(),
      })
      .optional(),
    addr_info: z
      .array(
        z.looseObject({ local: z.string().optional(), prefixlen: z.number().optional(), scope: z.string().optional() }),
      )
      .optional(),
  }),
);
/** The parts of `bridge -json fdb show` that matter. */
export const forwardsSchema = z.array(
  z.looseObject({ mac: z.string(), ifname: z.string().optional(), dst: z.string().optional() }),
);

/** A network interface, as `ip -json address show` describes it. */
export type Link = z.infer<typeof linksSchema>[number];

/** The links of a host by name, and where each VXLAN sends frames for everyone. */
export interface FoundLinks {
  readonly links: ReadonlyMap<string, Link>;
  readonly peers: ReadonlyMap<string, ReadonlySet<string>>;
}

/** Reads what `ip` and `bridge` printed. Throws when that is not what they print. */
export function parseLinks(links: string, forwards: string): FoundLinks {
  const peers = new Map<string, Set<string>>();
  for (const { mac, ifname = '', dst } of forwardsSchema.parse(JSON.parse(forwards || '[]'))) {
    if (mac !== EVERYONE || dst === undefined) continue;
    peers.set(ifname, (peers.get(ifname) ?? new Set()).add(dst));
  }
  const all = linksSchema.parse(JSON.parse(links || '[]'));
  return { links: new Map(all.map((link) => [link.ifname ?? '', link])), peers };
}

/** The end of the names of a network's links and firewall chains: `42` for a VXLAN, `v20` for a VLAN. */
export function suffixOf({ carrier }: Pick<HostNetwork, 'carrier'>): string {
  return `${carrier.kind === 'vlan' ? 'v' : ''}${carrier.id}`;
}

/** Names of a network's links. */
export function namesOf(network: Pick<HostNetwork, 'carrier'>): { readonly bridge: string; readonly uplink: string } {
  return { bridge: `${LINK_PREFIX}br${suffixOf(network)}`, uplink: `${LINK_PREFIX}up${suffixOf(network)}` };
}

/** The trunk that the host's configuration names. It may use one of the link's alternative names. */
export function trunkOf(found: FoundLinks, named: string, { mark }: Maker): Trunk {
  const all = [...found.links.values()];
  const trunk = found.links.get(named) ?? all.find(({ altnames }) => altnames?.includes(named));
  if (trunk === undefined) return { name: named, state: 'missing', mtu: 0, vlans: [] };
  const { ifname: name = named, mtu = 0 } = trunk;
  const vlans = all
    .filter(
      ({ link, linkinfo, ifalias }) => link === name && linkinfo?.info_data?.protocol === '802.1Q' && ifalias !== mark,
    )
    .map(({ ifname = '', linkinfo }) => ({ id: linkinfo?.info_data?.id ?? 0, name: ifname }));
  const isWorking = isUp(trunk) && trunk.flags?.includes('NO-CARRIER') !== true;
  return { name, state: isWorking ? 'up' : 'down', mtu, vlans: vlans.slice(0, TRUNK_VLANS_MAX) };
}

/** Who makes the links. */
export interface Maker {
  /** Alias of its links. */
  readonly mark: string;
  /** MAC of the host on its bridges. A bridge without a fixed MAC changes it with its ports. */
  readonly mac: string;
  /** Kinds of links that guests may have; taps by default. */
  readonly guestKinds?: readonly string[];
}

/** Whether a link is switched on. */
export function isUp(link: Link): boolean {
  return link.flags?.includes('UP') === true;
}

/**
 * The host's addresses. Its own come first, because Linux uses the first one as the source for guests. With the gateway
 * as the source, a guest elsewhere would answer to its own host.
 */
function addressCommands(bridge: string, link: Link | undefined, network: HostNetwork): string[] {
  const { own, external } = network;
  const wanted = [...own, ...sharedOf(network)];
  const has = (link?.addr_info ?? [])
    .filter(({ scope }) => scope !== 'link')
    .map(({ local, prefixlen }) => `${local}/${prefixlen}`);
  const ofVersion = (list: readonly string[], isIpv6: boolean) => list.filter((one) => one.includes(':') === isIpv6);
  return [false, true].flatMap((isIpv6) => {
    const now = ofVersion(has, isIpv6);
    const next = ofVersion(wanted, isIpv6);
    // Linux lists IPv6 addresses in another order, and chooses by other rules.
    const isSame = isIpv6 ? now.toSorted().join() === next.toSorted().join() : now.join() === next.join();
    if (isSame) return [];
    const flags = `${isIpv6 ? ' nodad' : ''}${external === undefined ? '' : ' noprefixroute'}`;
    return [
      // When the first one goes, Linux removes the others of its subnet too.
      ...now.toReversed().map((address) => `address delete ${address} dev ${bridge}`),
      ...next.map(
        (address) => `address add ${address} dev ${bridge}${flags}${own.includes(address) ? '' : ' preferred_lft 0'}`,
      ),
    ];
  });
}

function bridgeCommands(found: FoundLinks, network: HostNetwork, maker: Maker): string[] {
  const { bridge } = namesOf(network);
  const { mtu } = network;
  const link = found.links.get(bridge);
  const commands: string[] = [];
  if (link === undefined) {
    commands.push(
      `link add name ${bridge} address ${maker.mac} mtu ${mtu} type bridge stp_state 0 forward_delay 0`,
      `link set dev ${bridge} alias ${maker.mark}`,
    );
  } else if (link.mtu !== mtu) commands.push(`link set dev ${bridge} mtu ${mtu}`);
  if (link === undefined || !isUp(link)) commands.push(`link set dev ${bridge} up`);
  return [...commands, ...addressCommands(bridge, link, network)];
}

function uplinkCommands(found: FoundLinks, network: HostNetwork, over: string, maker: Maker): string[] {
  const { bridge, uplink } = namesOf(network);
  const { mtu, carrier } = network;
  const link = found.links.get(uplink);
  const data = link?.linkinfo?.info_data;
  const isOver =
    carrier.kind === 'vlan' ? link?.link === over : data?.port === VXLAN_PORT && (data.local ?? data.local6) === over;
  const isRight = data?.id === carrier.id && isOver;
  const commands: string[] = [];
  if (link !== undefined && !isRight) commands.push(`link delete dev ${uplink}`);
  if (!isRight) {
    commands.push(
      carrier.kind === 'vlan'
        ? `link add link ${over} name ${uplink} mtu ${mtu} type vlan id ${carrier.id}`
        : `link add name ${uplink} mtu ${mtu} type vxlan id ${carrier.id} dstport ${VXLAN_PORT} local ${over}`,
      `link set dev ${uplink} alias ${maker.mark}${WITHOUT_ADDRESS}`,
    );
  } else if (link?.mtu !== mtu) commands.push(`link set dev ${uplink} mtu ${mtu}`);
  if (!isRight || link?.master !== bridge) commands.push(`link set dev ${uplink} master ${bridge}`);
  if (!isRight || link === undefined || !isUp(link)) commands.push(`link set dev ${uplink} up`);
  return commands;
}

/** An address of another link of the host that is on the network's subnets: its bridge would cut that link off. */
export function overlapOf(found: FoundLinks, { subnets }: HostNetwork): string | undefined {
  const wanted = subnets.flatMap((text) => parseSubnet(text) ?? []);
  for (const link of found.links.values()) {
    const { ifname = '', addr_info = [] } = link;
    if (ifname.startsWith(LINK_PREFIX) || !isUp(link)) continue;
    for (const { local = '', prefixlen = 0, scope } of addr_info) {
      const own = scope === 'global' ? parseSubnet(`${local}/${prefixlen}`) : undefined;
      if (own !== undefined && wanted.some((subnet) => overlaps(subnet, own)))
        return `${local}/${prefixlen} of ${ifname}`;
    }
  }
  return undefined;
}

/** A link with a name of n3xd that somebody else made; undefined if no such link exists. */
export function foreignLink(found: FoundLinks, network: HostNetwork, { mark }: Maker): string | undefined {
  return Object.values(namesOf(network)).find((name) => {
    const link = found.links.get(name);
    return link !== undefined && link.ifalias !== mark;
  });
}

/**
 * Commands for `ip -batch` that give the host a network. Empty when it has all of it. `over` is the host's address for a
 * VXLAN, and its trunk for a VLAN.
 */
export function linkCommands(
  found: FoundLinks,
  network: HostNetwork,
  over: string | undefined,
  maker: Maker,
): string[] {
  const commands = bridgeCommands(found, network, maker);
  if (over !== undefined) commands.push(...uplinkCommands(found, network, over, maker));
  return commands;
}

/** Whether a guest can be behind this link. A flake may name anything, also the host's own network card. */
export function isTap(link: Link | undefined, { guestKinds = ['tun'] }: Maker): link is Link {
  return guestKinds.includes(link?.linkinfo?.info_kind ?? '');
}

/** Commands for `ip -batch` that connect the taps of guests. A tap may disappear at any time, so each command may fail. */
export function tapCommands(found: FoundLinks, network: HostNetwork, maker: Maker): string[] {
  const { bridge } = namesOf(network);
  return network.guests.flatMap(({ tap }) => {
    const link = found.links.get(tap);
    // The tap of a VM that does not run does not exist.
    if (!isTap(link, maker) || (link.master === bridge && link.mtu === network.mtu && isUp(link))) return [];
    return [`link set dev ${tap} mtu ${network.mtu} master ${bridge} up`];
  });
}

/** The same to disconnect taps that belong to no guest any more. No firewall rule would hold them back. */
export function strayCommands(found: FoundLinks, { networks }: HostNetworks, maker: Maker): string[] {
  const taps = new Set(networks.flatMap(({ guests }) => guests.map(({ tap }) => tap)));
  return [...found.links]
    .filter(
      ([name, link]) =>
        isTap(link, maker) && !taps.has(name) && found.links.get(link.master ?? '')?.ifalias === maker.mark,
    )
    .filter(([, { master }]) => master?.startsWith(`${LINK_PREFIX}br`))
    .map(([name]) => `link set dev ${name} nomaster`);
}

/** Commands for `bridge -batch` that send frames for everyone to all other hosts, and to nobody else. */
export function peerCommands(found: FoundLinks, network: HostNetwork, peers: readonly string[]): string[] {
  const { uplink } = namesOf(network);
  const has = found.peers.get(uplink) ?? new Set();
  return [
    ...peers.filter((peer) => !has.has(peer)).map((peer) => `fdb append ${EVERYONE} dev ${uplink} dst ${peer}`),
    ...[...has]
      .filter((peer) => !peers.includes(peer))
      .map((peer) => `fdb delete ${EVERYONE} dev ${uplink} dst ${peer}`),
  ];
}

/** Commands for `ip -batch` that remove the links of networks which the host must not have any more. */
export function removalCommands(found: FoundLinks, { networks, local }: HostNetworks, { mark }: Maker): string[] {
  const wanted = new Set(
    networks.flatMap((network) => {
      const { bridge, uplink } = namesOf(network);
      return local === undefined && network.carrier.kind === 'vxlan' ? [bridge] : [bridge, uplink];
    }),
  );
  return [...found.links.values()]
    .filter(({ ifname = '', ifalias }) => /^n3-(?:br|up)/.test(ifname) && ifalias === mark && !wanted.has(ifname))
    .map(({ ifname }) => `link delete dev ${ifname}`);
}
