/** Compares the links of carried networks with the wanted ones, and returns commands for the difference. */

import type { Attachment } from '@n3x/core/model/needs/setup';
import { contains, parseSubnet } from '@n3x/core/model/network/ip';
import type { Cable, CarriedBridge, Connections, TapPlug } from '@n3x/core/ports/needs';
import { isUp, type Link, PORT_MAC, VXLAN_PORT, vxlanSource, WITHOUT_ADDRESS } from '../network/links.ts';
import { isIsolated, type Kernel, lastingAddresses, portVlansOf, type Route } from './host-links.ts';

/** The first bytes of the MACs with which hosts reach guests, and of those with which they are their gateways. */
export const REACHING_PREFIX = '02:6e:34';
const GATEWAY_PREFIX = '02:6e:35';
/** The subnet of a stand-in loses to a route of the host's own. */
const SUBNET_METRIC = 4096;

export function macOf(prefix: string, hostId: number): string {
  return [prefix, ...(hostId.toString(16).padStart(6, '0').slice(-6).match(/../g) ?? [])].join(':');
}

/** Commands for `ip -batch`, and then for `bridge -batch`, for one tap or link. */
export interface Step {
  readonly subject: string;
  readonly ip: readonly string[];
  readonly bridge?: readonly string[];
}

/** What a link must have on the level of IP. */
interface Routing {
  readonly addresses?: readonly string[];
  readonly routes?: readonly string[] | undefined;
  readonly reaches?: Cable['reaches'];
  readonly flags?: string;
}

function routeText({ dst, table }: Pick<Route, 'dst' | 'table'>): string {
  return table === undefined ? dst : `${dst} table ${table}`;
}

/** A route, and its copies in the tables that lead elsewhere. Tailscale's table comes before the main one. */
function inTables({ routes }: Kernel, name: string, dst: string): string[] {
  const range = parseSubnet(dst);
  const tables = routes.flatMap((other) => {
    const wider = other.table === undefined || other.dev === name ? undefined : parseSubnet(other.dst);
    // IPv6 has no order among equal routes.
    const isBeaten =
      range && wider && contains(wider, range) && (range.family === 'ipv4' || wider.prefix < range.prefix);
    return isBeaten ? [other.table] : [];
  });
  return [undefined, ...new Set(tables)].map((table) => routeText({ dst, table }));
}

function routingCommands(kernel: Kernel, name: string, link: Link | undefined, wanted: Routing): string[] {
  const { addresses = [], reaches, flags = '' } = wanted;
  // The host's own configuration may add more to a link that has a tap's name.
  const isOwn = name.startsWith('n3-');
  const reached = reaches?.addresses.map((one) => `${one}/32`) ?? [];
  const routes = [...(wanted.routes ?? []), ...reached].flatMap((one) => (isOwn ? inTables(kernel, name, one) : one));
  const has = link === undefined ? [] : lastingAddresses(link);
  const hasRoutes = link === undefined ? [] : kernel.routes.filter(({ dev }) => dev === name).map(routeText);
  const isKnown = (address: string) =>
    link !== undefined &&
    kernel.neighbours.some(({ dst, dev, lladdr }) => dst === address && dev === name && lladdr === reaches?.mac);
  return [
    ...hasRoutes.filter((one) => isOwn && !routes.includes(one)).map((one) => `route delete ${one} dev ${name}`),
    ...has.filter((one) => isOwn && !addresses.includes(one)).map((one) => `address delete ${one} dev ${name}`),
    ...addresses
      .filter((one) => !has.includes(one))
      .map((one) => `address replace ${one} dev ${name}${flags}${one.includes(':') ? ' nodad' : ''}`),
    ...routes
      .filter((one) => !hasRoutes.includes(one))
      .map((one) => `route ${one.includes(' table ') ? 'prepend' : 'replace'} ${one} dev ${name}`),
    ...(reaches?.addresses ?? [])
      .filter((one) => !isKnown(one))
      .map((one) => `neighbour replace ${one} lladdr ${reaches?.mac} dev ${name} nud permanent`),
  ];
}

function portCommands(
  kernel: Kernel,
  name: string,
  link: Link | undefined,
  wanted: Omit<TapPlug, 'tap'>,
): Omit<Step, 'subject'> {
  const isThere = link !== undefined && link.master === wanted.bridge;
  const has = isThere ? portVlansOf(kernel, link) : undefined;
  const isolation = wanted.isIsolated === true;
  return {
    ip: [
      ...(isThere ? [] : [`link set dev ${name} master ${wanted.bridge}`]),
      ...(isolation && !(isThere && isIsolated(link)) ? [`link set dev ${name} type bridge_slave isolated on`] : []),
    ],
    bridge: vlanCommands(name, has, wanted.portVlans),
  };
}

function vlanCommands(name: string, has: Attachment['portVlans'], wanted: Attachment['portVlans']): string[] {
  if (wanted === undefined || JSON.stringify(has) === JSON.stringify(wanted)) return [];
  // A new port is in the default VLAN of its bridge.
  return [
    `vlan delete dev ${name} vid 1-4094`,
    ...wanted.map(
      ({ id, isPvid, isUntagged }) =>
        `vlan add dev ${name} vid ${id}${isPvid ? ' pvid' : ''}${isUntagged ? ' untagged' : ''}`,
    ),
  ];
}

/** Plans the links of one host. `mark` is the alias of those that it makes. */
export class LinkPlan {
  readonly #kernel: Kernel;
  readonly #wanted: Connections;
  readonly #mark: string;

  constructor(kernel: Kernel, wanted: Connections, mark: string) {
    this.#kernel = kernel;
    this.#wanted = wanted;
    this.#mark = mark;
  }

  /** The links that this host has made, and must remove or make anew. */
  get stale(): string[] {
    const { cables, bridges } = this.#wanted;
    return [...this.#kernel.links].flatMap(([name, link]) => {
      if (link.ifalias !== this.#mark) return [];
      const cable = cables.find((one) => one.name === name);
      const bridge = bridges.find((one) => one.name === name);
      const isRight =
        cable === undefined ? bridge && link.address === this.#bridgeMac(bridge) : this.#isRight(cable, link);
      return isRight ? [] : name;
    });
  }

  /** Call this once nothing is {@link stale}. */
  get steps(): Step[] {
    const { bridges, cables, plugs } = this.#wanted;
    return [
      ...bridges.map((one) => this.#bridgeStep(one)),
      ...cables.map((one) => this.#cableStep(one)),
      ...plugs.flatMap((one) => this.#plugStep(one) ?? []),
    ].filter(({ ip, bridge = [] }) => ip.length + bridge.length > 0);
  }

  #bridgeMac({ gateway }: CarriedBridge): string {
    return macOf(gateway === undefined ? REACHING_PREFIX : GATEWAY_PREFIX, this.#wanted.hostId);
  }

  #cableMac({ bridge, routed }: Cable): string {
    return bridge === undefined
      ? macOf(routed === undefined ? REACHING_PREFIX : GATEWAY_PREFIX, this.#wanted.hostId)
      : PORT_MAC;
  }

  /** A new link also forgets behind which host it has seen each MAC. */
  #isRight(cable: Cable, { linkinfo, address }: Link): boolean {
    const { id, local, local6, remote, remote6 } = linkinfo?.info_data ?? {};
    return (
      id === cable.vni &&
      (local ?? local6) === (this.#wanted.hasManySources ? undefined : this.#wanted.local) &&
      (remote ?? remote6) === cable.remote &&
      address === this.#cableMac(cable)
    );
  }

  /** A link that only reaches guests neither asks nor answers ARP, because the host lacks the gateway's address. */
  #newLink(name: string, mac: string, mtu: number, type: string): string[] {
    const isQuiet = mac.startsWith(REACHING_PREFIX);
    const hasOwnAddress = mac.startsWith(GATEWAY_PREFIX);
    return [
      `link add name ${name} address ${mac} mtu ${mtu} type ${type}`,
      `link set dev ${name} alias ${this.#mark}${isQuiet ? ' arp off' : ''}${hasOwnAddress ? '' : WITHOUT_ADDRESS}`,
    ];
  }

  #bridgeStep(bridge: CarriedBridge): Step {
    const { name, mtu, gateway } = bridge;
    const link = this.#kernel.links.get(name);
    const cable = this.#wanted.cables.find((one) => one.bridge === name);
    const routing =
      gateway === undefined ? { reaches: cable?.reaches } : { ...gateway, flags: ` metric ${SUBNET_METRIC}` };
    const type = 'bridge stp_state 0 forward_delay 0 mcast_snooping 0';
    return {
      subject: cable?.tap ?? name,
      ip: [
        ...(link === undefined ? this.#newLink(name, this.#bridgeMac(bridge), mtu, type) : []),
        ...(link !== undefined && isUp(link) ? [] : [`link set dev ${name} up`]),
        ...routingCommands(this.#kernel, name, link, routing),
      ],
    };
  }

  #cableStep(cable: Cable): Step {
    const { name, vni, mtu, remote, bridge, routed, reaches } = cable;
    const local = vxlanSource(this.#wanted);
    const link = this.#kernel.links.get(name);
    // The tap of a guest that has failed over keeps its name until this host has ended the frozen process.
    if (link !== undefined && link.ifalias !== this.#mark) return { subject: cable.tap, ip: [] };
    const ends = `${local === undefined ? '' : ` local ${local}`}${remote === undefined ? '' : ` remote ${remote}`}`;
    const port = bridge === undefined ? undefined : portCommands(this.#kernel, name, link, { ...cable, bridge });
    return {
      subject: cable.tap,
      ip: [
        ...(link === undefined
          ? this.#newLink(name, this.#cableMac(cable), mtu, `vxlan id ${vni} dstport ${VXLAN_PORT}${ends}`)
          : []),
        ...(port?.ip ?? []),
        ...(link !== undefined && isUp(link) ? [] : [`link set dev ${name} up`]),
        ...(port === undefined ? routingCommands(this.#kernel, name, link, routed ?? { reaches }) : []),
      ],
      bridge: port?.bridge ?? [],
    };
  }

  #plugStep(plug: TapPlug): Step | undefined {
    const { tap } = plug;
    const link = this.#kernel.links.get(tap);
    // A flake may name any link, even the host's own network card.
    if (link?.linkinfo?.info_kind !== 'tun') return undefined;
    const port = portCommands(this.#kernel, tap, link, plug);
    // A rule of this host may have taken the tap for one of its own. A step before may have replaced such a route.
    const leftovers = [
      ...this.#kernel.routes.filter(({ dev }) => dev === tap).map(({ dst }) => `route flush exact ${dst} dev ${tap}`),
      ...lastingAddresses(link).map((one) => `address delete ${one} dev ${tap}`),
    ];
    return {
      subject: tap,
      ip: [...leftovers, ...port.ip, ...(isUp(link) ? [] : [`link set dev ${tap} up`])],
      bridge: port.bridge ?? [],
    };
  }
}
