/**
 * Compares the links (network interfaces) of a host's networks with the wanted ones, and returns commands for the
 * difference. Each network has a bridge with the taps of its guests, and an uplink to the other hosts: a VXLAN or a
 * VLAN. n3xd sets the alias of its links to a "mark" that identifies it, and touches no other links.
 */

import { existsSync } from 'node:fs';
import { overlaps, parseSubnet } from '@n3x/core/model/network/ip';
import { TRUNK_VLANS_MAX, type Trunk } from '@n3x/core/model/network/trunk';
import type { HostNetwork, HostNetworks, Underlay } from '@n3x/core/ports/networks';
import { z } from 'zod';
import { familyOf, sharedAddresses } from './addresses.ts';

/** UDP port of the VXLANs. It is not the usual one, so that a host may have others. */
export const VXLAN_PORT = 7421;
/** All names of links that n3xd makes begin like this. */
export const LINK_PREFIX = 'n3-';
/** The aliases of the links that carry the networks of guests (../needs) begin like this. */
export const CARRIED_MARK = 'n3x-carried:';
/** The setting for a link that needs no IPv6 address. A kernel without IPv6 would refuse it. */
export const WITHOUT_ADDRESS = existsSync('/proc/sys/net/ipv6') ? ' addrgenmode none' : '';
/**
 * The MAC for ports of a bridge: the highest possible. A bridge without a fixed MAC adopts the lowest MAC of its ports,
 * and the host would then lose its DHCP lease.
 */
export const PORT_MAC = 'fe:ff:ff:ff:ff:ff';
/** The MAC of the forwarding entries to which a VXLAN floods broadcasts and unknown frames. */
const FLOOD_MAC = '00:00:00:00:00:00';

const UNSPECIFIED = { ipv4: '0.0.0.0', ipv6: '::' } as const;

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
export const forwardingEntriesSchema = z.array(
  z.looseObject({ mac: z.string(), ifname: z.string().optional(), dst: z.string().optional() }),
);

/** A network interface, as `ip -json address show` describes it. */
export type Link = z.infer<typeof linksSchema>[number];

/** The links of a host by name, the peers to which each VXLAN floods frames, and where it has learned MACs to be. */
export interface FoundLinks {
  readonly links: ReadonlyMap<string, Link>;
  readonly peers: ReadonlyMap<string, ReadonlySet<string>>;
  readonly learned: ReadonlyMap<string, readonly { readonly mac: string; readonly dst: string }[]>;
}

/** Parses the JSON output of `ip` and `bridge`. Throws if it has an unexpected form. */
export function parseLinks(links: string, forwards: string): FoundLinks {
  const peers = new Map<string, Set<string>>();
  const learned = new Map<string, { mac: string; dst: string }[]>();
  for (const { mac, ifname = '', dst } of forwardingEntriesSchema.parse(JSON.parse(forwards || '[]'))) {
    if (dst === undefined) continue;
    if (mac === FLOOD_MAC) peers.set(ifname, (peers.get(ifname) ?? new Set()).add(dst));
    else learned.getOrInsert(ifname, []).push({ mac, dst });
  }
  const all = linksSchema.parse(JSON.parse(links || '[]'));
  return { links: new Map(all.map((link) => [link.ifname ?? '', link])), peers, learned };
}

/** The end of the names of a network's links and firewall chains: `42` for a VXLAN, `v20` for a VLAN. */
export function suffixOf({ carrier }: Pick<HostNetwork, 'carrier'>): string {
  return `${carrier.kind === 'vlan' ? 'v' : ''}${carrier.id}`;
}

/** Names of a network's links. */
export function namesOf(network: Pick<HostNetwork, 'carrier'>): { readonly bridge: string; readonly uplink: string } {
  return { bridge: `${LINK_PREFIX}br${suffixOf(network)}`, uplink: `${LINK_PREFIX}up${suffixOf(network)}` };
}

/**
 * Describes the trunk that the host's configuration names: its state, its MTU, and the VLAN links that others have made
 * on it. The configuration may use one of the link's alternative names.
 */
export function trunkOf(found: FoundLinks, configuredName: string, { mark }: LinkOwner): Trunk {
  const all = [...found.links.values()];
  const trunk = found.links.get(configuredName) ?? all.find(({ altnames }) => altnames?.includes(configuredName));
  if (trunk === undefined) return { name: configuredName, state: 'missing', mtu: 0, vlans: [] };
  const { ifname: name = configuredName, mtu = 0 } = trunk;
  const vlans = all
    .filter(
      ({ link, linkinfo, ifalias }) => link === name && linkinfo?.info_data?.protocol === '802.1Q' && ifalias !== mark,
    )
    .map(({ ifname = '', linkinfo }) => ({ id: linkinfo?.info_data?.id ?? 0, name: ifname }));
  const isWorking = isUp(trunk) && trunk.flags?.includes('NO-CARRIER') !== true;
  return { name, state: isWorking ? 'up' : 'down', mtu, vlans: vlans.slice(0, TRUNK_VLANS_MAX) };
}

/** The identity under which this n3xd creates links. */
export interface LinkOwner {
  /** The alias that marks its links. */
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
 * Commands that give a bridge the host's addresses. The addresses of this host alone come before those that all hosts
 * share, because Linux uses the first one as the source for packets to guests. With the gateway as the source, a guest
 * on another host would answer to that host.
 */
function addressCommands(bridge: string, link: Link | undefined, network: HostNetwork): string[] {
  const { own, external } = network;
  const wanted = [...own, ...sharedAddresses(network)];
  const existing = (link?.addr_info ?? [])
    .filter(({ scope }) => scope !== 'link')
    .map(({ local, prefixlen }) => `${local}/${prefixlen}`);
  const ofVersion = (list: readonly string[], isIpv6: boolean) => list.filter((one) => one.includes(':') === isIpv6);
  return [false, true].flatMap((isIpv6) => {
    const current = ofVersion(existing, isIpv6);
    const next = ofVersion(wanted, isIpv6);
    // Order does not matter for IPv6: Linux lists those addresses in a different order, and chooses the source by other
    // rules.
    const isSame = isIpv6 ? current.toSorted().join() === next.toSorted().join() : current.join() === next.join();
    if (isSame) return [];
    // With an external router, the host has no route to the whole subnet; see routes.ts.
    const flags = `${isIpv6 ? ' nodad' : ''}${external === undefined ? '' : ' noprefixroute'}`;
    return [
      // Delete in reverse order: with the first address, Linux would also remove the others of its subnet.
      ...current.toReversed().map((address) => `address delete ${address} dev ${bridge}`),
      ...next.map(
        (address) => `address add ${address} dev ${bridge}${flags}${own.includes(address) ? '' : ' preferred_lft 0'}`,
      ),
    ];
  });
}

function portMtuOf({ mtu, portMtu = mtu }: HostNetwork): number {
  return portMtu;
}

function bridgeCommands(found: FoundLinks, network: HostNetwork, maker: LinkOwner): string[] {
  const { bridge } = namesOf(network);
  const { mtu } = network;
  const link = found.links.get(bridge);
  const commands: string[] = [];
  if (link === undefined) {
    commands.push(
      `link add name ${bridge} address ${maker.mac} type bridge stp_state 0 forward_delay 0`,
      // A bridge follows the MTU of its ports, unless its own was changed after its creation.
      `link set dev ${bridge} alias ${maker.mark} mtu ${mtu}`,
    );
  } else if (link.mtu !== mtu) commands.push(`link set dev ${bridge} mtu ${mtu}`);
  if (link === undefined || !isUp(link)) commands.push(`link set dev ${bridge} up`);
  return [...commands, ...addressCommands(bridge, link, network)];
}

/**
 * The argument `local` of the host's VXLANs, or undefined if it can have none. The unspecified address lets each route
 * choose. A VXLAN is bound to no link, because its peers may be behind several.
 */
export function vxlanSource({ local, hasManySources }: Underlay): string | undefined {
  return local === undefined || hasManySources !== true ? local : UNSPECIFIED[familyOf(local)];
}

/** Whether a VXLAN has n3x's port and this source. `ip` shows no unspecified source, but the peers show its IP version. */
function hasSource(found: FoundLinks, uplink: string, source: string): boolean {
  const data = found.links.get(uplink)?.linkinfo?.info_data;
  const [peer = source] = found.peers.get(uplink) ?? [];
  return data?.port === VXLAN_PORT && (data.local ?? data.local6 ?? UNSPECIFIED[familyOf(peer)]) === source;
}

/**
 * Commands that create or repair a network's uplink, and attach it to the bridge. `over` is the {@link vxlanSource} for
 * a VXLAN, and the host's trunk for a VLAN.
 */
function uplinkCommands(found: FoundLinks, network: HostNetwork, over: string, maker: LinkOwner): string[] {
  const { bridge, uplink } = namesOf(network);
  const { carrier } = network;
  // A VLAN cannot exceed its trunk, which may have become narrower.
  const mtu = carrier.kind === 'vlan' ? network.mtu : portMtuOf(network);
  const link = found.links.get(uplink);
  const isOnRightCarrier = carrier.kind === 'vlan' ? link?.link === over : hasSource(found, uplink, over);
  const isRight = link?.linkinfo?.info_data?.id === carrier.id && isOnRightCarrier;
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

/**
 * Returns an address of another link of the host that overlaps the network's subnets. The network's bridge would cut
 * that link off.
 */
export function findOverlappingAddress(found: FoundLinks, { subnets }: HostNetwork): string | undefined {
  const wanted = subnets.flatMap((text) => parseSubnet(text) ?? []);
  for (const link of found.links.values()) {
    const { ifname = '', addr_info = [] } = link;
    if (ifname.startsWith(LINK_PREFIX) || !isUp(link)) continue;
    for (const { local = '', prefixlen = 0, scope } of addr_info) {
      const linkSubnet = scope === 'global' ? parseSubnet(`${local}/${prefixlen}`) : undefined;
      if (linkSubnet !== undefined && wanted.some((subnet) => overlaps(subnet, linkSubnet)))
        return `${local}/${prefixlen} of ${ifname}`;
    }
  }
  return undefined;
}

/** Returns the name of a link that the network needs, if somebody else has already created a link of that name. */
export function foreignLink(found: FoundLinks, network: HostNetwork, { mark }: LinkOwner): string | undefined {
  return Object.values(namesOf(network)).find((name) => {
    const link = found.links.get(name);
    return link !== undefined && link.ifalias !== mark;
  });
}

/**
 * Commands for `ip -batch` that give the host a network. Empty when it has all of it. `over` is the
 * {@link vxlanSource} for a VXLAN, and the host's trunk for a VLAN.
 */
export function linkCommands(
  found: FoundLinks,
  network: HostNetwork,
  over: string | undefined,
  maker: LinkOwner,
): string[] {
  const commands = bridgeCommands(found, network, maker);
  if (over !== undefined) commands.push(...uplinkCommands(found, network, over, maker));
  return commands;
}

/** Whether a link is of a kind that a guest may use. A flake may name any link, even the host's own network card. */
export function isTap(link: Link | undefined, { guestKinds = ['tun'] }: LinkOwner): link is Link {
  return guestKinds.includes(link?.linkinfo?.info_kind ?? '');
}

/** Commands for `ip -batch` that connect the taps of guests. A tap may disappear at any time, so each command may fail. */
export function tapCommands(found: FoundLinks, network: HostNetwork, maker: LinkOwner): string[] {
  const { bridge } = namesOf(network);
  const mtu = portMtuOf(network);
  return network.guests.flatMap(({ tap }) => {
    const link = found.links.get(tap);
    // The tap of a VM that does not run does not exist.
    if (!isTap(link, maker) || (link.master === bridge && link.mtu === mtu && isUp(link))) return [];
    return [`link set dev ${tap} mtu ${mtu} master ${bridge} up`];
  });
}

/** Commands that disconnect taps which no longer belong to a guest. No firewall rule would restrict them. */
export function strayCommands(found: FoundLinks, { networks }: HostNetworks, maker: LinkOwner): string[] {
  const taps = new Set(networks.flatMap(({ guests }) => guests.map(({ tap }) => tap)));
  return [...found.links]
    .filter(
      ([name, link]) =>
        isTap(link, maker) && !taps.has(name) && found.links.get(link.master ?? '')?.ifalias === maker.mark,
    )
    .filter(([, { master }]) => master?.startsWith(`${LINK_PREFIX}br`))
    .map(([name]) => `link set dev ${name} nomaster`);
}

/** Commands for `bridge -batch` that make the VXLAN flood frames to all other hosts, and to nobody else. */
export function peerCommands(found: FoundLinks, network: HostNetwork, peers: readonly string[]): string[] {
  const { uplink } = namesOf(network);
  const currentPeers = found.peers.get(uplink) ?? new Set();
  return [
    ...peers
      .filter((peer) => !currentPeers.has(peer))
      .map((peer) => `fdb append ${FLOOD_MAC} dev ${uplink} dst ${peer}`),
    ...[...currentPeers]
      .filter((peer) => !peers.includes(peer))
      .map((peer) => `fdb delete ${FLOOD_MAC} dev ${uplink} dst ${peer}`),
  ];
}

/**
 * Commands for `bridge -batch` that make the VXLAN forget the MACs at addresses which are no peers any more. It would
 * send their frames there for minutes. An entry may expire at any time, so each command may fail.
 */
export function forgetCommands(found: FoundLinks, network: HostNetwork, peers: readonly string[]): string[] {
  const { uplink } = namesOf(network);
  return (found.learned.get(uplink) ?? [])
    .filter(({ dst }) => !peers.includes(dst))
    .map(({ mac, dst }) => `fdb delete ${mac} dev ${uplink} dst ${dst} self`);
}

/** Commands for `ip -batch` that remove the links of networks which the host must not have any more. */
export function removalCommands(found: FoundLinks, { networks, local }: HostNetworks, { mark }: LinkOwner): string[] {
  const wanted = new Set(
    networks.flatMap((network) => {
      const { bridge, uplink } = namesOf(network);
      // A host without an address for traffic between hosts (`local`) can have no VXLAN.
      return local === undefined && network.carrier.kind === 'vxlan' ? [bridge] : [bridge, uplink];
    }),
  );
  return [...found.links.values()]
    .filter(({ ifname = '', ifalias }) => /^n3-(?:br|up)/.test(ifname) && ifalias === mark && !wanted.has(ifname))
    .map(({ ifname }) => `link delete dev ${ifname}`);
}
