/**
 * Builds and runs the commands that put taps into bridges that n3xd has not made. No command here changes such a bridge
 * or its other ports. A LAN is a network on such a bridge.
 */
import { BRIDGES_MAX, bridgeNameSchema } from '@n3x/core/model/network/bridge';
import type { GuestLink, HostLan, HostNetworks } from '@n3x/core/ports/networks';
import type { Exec } from '../../base/exec.ts';
import { arping } from './arping.ts';
import {
  type FoundLinks,
  isTap,
  isUp,
  LINK_PREFIX,
  type Link,
  type LinkOwner,
  linksSchema,
  PORT_MAC,
  WITHOUT_ADDRESS,
} from './links.ts';
import { batch, call } from './programs.ts';
import { isSwitchLink, masterOf, vlanCommands } from './vlan-switch.ts';

/** The names of the short-lived ports that announce a guest begin like this. */
export const ANNOUNCER_PREFIX = `${LINK_PREFIX}say`;
/** The dummy address of RFC 7600, which no machine has. */
const DUMMY_ADDRESS = '192.0.0.8';

/** The host's bridges that n3xd has not made. Undefined if `ip` is missing or fails. */
export async function listBridges(exec: Exec): Promise<string[] | undefined> {
  const { code, stdout } = await call(exec, ['ip', '-json', 'link', 'show', 'type', 'bridge']);
  if (code !== 0) return undefined;
  const names = linksSchema.parse(JSON.parse(stdout || '[]')).flatMap(({ ifname }) => ifname ?? []);
  return names
    .filter((name) => bridgeNameSchema.safeParse(name).success)
    .sort()
    .slice(0, BRIDGES_MAX);
}

/** The bridge of a network, or why guests cannot use it. */
export function bridgeOf(found: FoundLinks, { bridge }: HostLan): Link | string {
  const link = found.links.get(bridge);
  if (link?.linkinfo?.info_kind !== 'bridge') return `it has no bridge ${bridge}: make it, or move its VMs`;
  return isUp(link) ? link : `its bridge ${bridge} is down: bring it up`;
}

/**
 * Returns the LAN with more addresses in `hosts`: those that this host has on the bridge and on its VLAN links. The
 * cluster may know the host only by other addresses.
 */
export function withOwnAddresses(found: FoundLinks, lan: HostLan): HostLan {
  const own = [...found.links.values()]
    .filter(({ ifname, link, linkinfo }) => (linkinfo?.info_kind === 'vlan' ? link : ifname) === lan.bridge)
    .flatMap(({ addr_info = [] }) => addr_info.flatMap(({ local }) => local ?? []));
  return { ...lan, hosts: [...new Set([...lan.hosts, ...own])] };
}

/** Returns the guests whose taps exist, but are down or have the wrong bridge, MAC or MTU. */
export function unconnectedGuests(found: FoundLinks, { guests }: HostLan, bridge: Link, maker: LinkOwner): GuestLink[] {
  return guests.filter(({ tap }) => {
    const link = found.links.get(tap);
    if (!isTap(link, maker)) return false;
    return link.master !== bridge.ifname || link.address !== PORT_MAC || link.mtu !== bridge.mtu || !isUp(link);
  });
}

/**
 * Commands for `ip -batch` that make a link a port of a bridge. They set the link's MTU first, because the bridge would
 * adopt a lower one.
 */
export function portCommands(name: string, { ifname, mtu }: Link, { mark }: LinkOwner): string[] {
  return [
    `link set dev ${name} address ${PORT_MAC} mtu ${mtu} alias ${mark}`,
    `link set dev ${name} master ${ifname} up`,
  ];
}

/**
 * Commands that remove the bridge ports of n3xd which no longer belong to a guest. No firewall rule would restrict
 * them.
 */
export function leftoverCommands(found: FoundLinks, { lans = [] }: HostNetworks, maker: LinkOwner): string[] {
  return [...found.links].flatMap(([name, link]) => {
    if (name.startsWith(ANNOUNCER_PREFIX)) return `link delete dev ${name}`;
    const { master = LINK_PREFIX, ifalias } = link;
    // Consider only taps that this n3xd has marked. A "switch" is the bridge that n3xd puts between tagged guests and
    // the host's bridge.
    if (!isTap(link, maker) || ifalias !== maker.mark || isSwitchLink(name)) return [];
    // Skip taps without a bridge, and those on the bridge of one of n3x's own networks.
    if (master.startsWith(LINK_PREFIX) && !isSwitchLink(master)) return [];
    const isWanted = lans.some((lan) => masterOf(lan) === master && lan.guests.some(({ tap }) => tap === name));
    return isWanted ? [] : `link set dev ${name} nomaster`;
  });
}

/**
 * The MAC of a guest, and the bridge with its tap. `vlan` is the VLAN on which to announce it. It is absent if a new
 * port of that bridge gets the right one by default.
 */
export interface Announcement {
  readonly bridge: Link;
  readonly mac: string;
  readonly vlan?: number;
}

/**
 * Sends a broadcast with the MAC of a guest, so that switches learn its new port even if the guest is silent. It is
 * sent from a temporary port, so that the host's bridge also forgets the old port. `slot` gives concurrent calls
 * different link names.
 */
export async function announce(
  exec: Exec,
  { bridge, mac, vlan }: Announcement,
  slot: number,
  maker: LinkOwner,
): Promise<void> {
  const port = `${ANNOUNCER_PREFIX}${slot}`;
  const sender = `${LINK_PREFIX}as${slot}`;
  try {
    await batch(
      exec,
      ['ip'],
      [
        // udev gives a MAC to a link that is made without one, and may overwrite a MAC that is set just afterwards.
        `link add name ${port} address ${PORT_MAC} type veth peer name ${sender} address ${mac}`,
        `link set dev ${sender}${WITHOUT_ADDRESS}`,
        ...portCommands(port, bridge, maker),
        `link set dev ${sender} up`,
      ],
    );
    await batch(exec, ['bridge'], vlanCommands(port, [], { untagged: vlan, tagged: [] }));
    // The bridge may take a second to see the carrier of a new port.
    await arping(exec, ['-D', '-c', '2', '-I', sender, DUMMY_ADDRESS]);
  } finally {
    await call(exec, ['ip', 'link', 'delete', 'dev', port]);
  }
}
