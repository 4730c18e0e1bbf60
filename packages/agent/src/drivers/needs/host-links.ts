/** Reads the links, routes and neighbours that a host has without n3x. */

import { SETUP_MAX } from '@n3x/core/model/needs/setup';
import type { HostFirewall, HostLink, HostLinks, NeedsOrder } from '@n3x/core/ports/needs';
import { z } from 'zod';
import type { Exec } from '../../base/exec.ts';
import { readIfThere } from '../../base/files.ts';
import { type PortVlans, PVID, readPortVlans, UNTAGGED } from '../network/bridge-vlans.ts';
import { type FoundLinks, isUp, LINK_PREFIX, type Link, parseLinks } from '../network/links.ts';
import { call, run } from '../network/programs.ts';

/** The names that systemd-nspawn, Docker and others give to the host's ends of their veths. */
const CONTAINER_LINK = /^(?:veth|v[bez]-)/;

/** A DHCP client that gets no answer makes up an address there. */
const IPV4_LINK_LOCAL = '169.254.0.0/16';
/** OpenVPN covers all addresses with two halves. */
const DEFAULT_ROUTES = ['default', '0.0.0.0/1'];

const routesSchema = z.array(
  z.looseObject({
    dst: z.string(),
    dev: z.string().optional(),
    gateway: z.string().optional(),
    type: z.string().optional(),
    protocol: z.string().optional(),
    /** Absent for the main one. */
    table: z.string().optional(),
  }),
);
const neighboursSchema = z.array(z.looseObject({ dst: z.string(), dev: z.string(), lladdr: z.string().optional() }));
const portSchema = z.object({ isolated: z.boolean() });

export type Route = z.infer<typeof routesSchema>[number];

/** What the kernel says, with all links of n3x. */
export interface Kernel extends FoundLinks {
  readonly routes: readonly Route[];
  /** The links with a default route of IPv4, in any table. */
  readonly exits: ReadonlySet<string | undefined>;
  readonly neighbours: z.infer<typeof neighboursSchema>;
  readonly vlans: PortVlans;
}

function filtersVlans(link: Link | undefined): boolean {
  return link?.linkinfo?.info_data?.vlan_filtering === 1;
}

export function isIsolated(link: Link): boolean {
  return portSchema.safeParse(link.linkinfo?.['info_slave_data']).data?.isolated === true;
}

/** Rejects if a program fails. */
export async function readKernel(exec: Exec): Promise<Kernel> {
  const [links, routes4, routes6, neighbours] = await Promise.all([
    run(exec, ['ip', '-json', '-details', 'address', 'show']),
    run(exec, ['ip', '-json', '-4', 'route', 'show', 'table', 'all']),
    // A kernel may lack IPv6.
    call(exec, ['ip', '-json', '-6', 'route', 'show', 'table', 'all']).then(({ stdout }) => stdout),
    run(exec, ['ip', '-json', '-4', 'neighbour', 'show']),
  ]);
  const found = parseLinks(links, '');
  const parse = (text: string) => routesSchema.parse(JSON.parse(text || '[]')).filter(({ type }) => type === undefined);
  const withPrefix = (routes: readonly Route[], prefix: number) =>
    routes
      .filter(({ dst, protocol }) => dst !== 'default' && dst !== IPV4_LINK_LOCAL && protocol !== 'kernel')
      .map((route) => (route.dst.includes('/') ? route : { ...route, dst: `${route.dst}/${prefix}` }));
  const ipv4 = parse(routes4);
  return {
    ...found,
    routes: [...withPrefix(ipv4, 32), ...withPrefix(parse(routes6), 128)],
    exits: new Set(ipv4.filter(({ dst }) => DEFAULT_ROUTES.includes(dst)).map(({ dev }) => dev)),
    neighbours: neighboursSchema.parse(JSON.parse(neighbours || '[]')),
    vlans: [...found.links.values()].some(filtersVlans) ? await readPortVlans(exec) : new Map(),
  };
}

/** The addresses of a link, without those that the kernel or a DHCP client makes up. The admin's link-local ones are short, like `fe80::1`. */
export function lastingAddresses({ addr_info = [] }: Link): string[] {
  return addr_info.flatMap(({ local = '', prefixlen, scope, dynamic }) => {
    const isMadeUp = local.includes(':')
      ? dynamic === true || (scope === 'link' && local.length > 10)
      : local.startsWith('169.254.') && prefixlen === 16;
    return local === '' || scope === 'host' || isMadeUp ? [] : `${local}/${prefixlen}`;
  });
}

/** The VLANs of a port or a bridge. Undefined unless that bridge filters them. */
export function portVlansOf({ links, vlans }: Kernel, link: Link): HostLink['portVlans'] {
  if (!filtersVlans(link) && !filtersVlans(links.get(link.master ?? ''))) return undefined;
  return (vlans.get(link.ifname ?? '') ?? [])
    .flatMap(({ vlan, vlanEnd = vlan, flags = [] }) =>
      Array.from({ length: Math.min(SETUP_MAX, vlanEnd - vlan + 1) }, (_, at) => ({
        id: vlan + at,
        isPvid: flags.includes(PVID),
        isUntagged: flags.includes(UNTAGGED),
      })),
    )
    .slice(0, SETUP_MAX);
}

function kindOf({ ifname = '', linkinfo }: Link): HostLink['kind'] {
  const kind = linkinfo?.info_kind ?? '';
  if (kind === 'bridge') return kind;
  // The tunnel of a VPN is a tun too.
  if (kind === 'tun' && linkinfo?.info_data?.['type'] !== 'tun') return 'tap';
  const isGuest = ['dummy', 'macvtap'].includes(kind) || (kind === 'veth' && CONTAINER_LINK.test(ifname));
  return isGuest ? 'guest' : 'uplink';
}

async function describeLink(kernel: Kernel, link: Link): Promise<HostLink> {
  const { ifname: name = '', mtu = 0, master, linkinfo } = link;
  const kind = kindOf(link);
  const vlan = linkinfo?.info_kind === 'vlan' ? linkinfo.info_data?.id : undefined;
  const portVlans = kind === 'uplink' ? undefined : portVlansOf(kernel, link);
  const forwarding = await readIfThere(`/proc/sys/net/ipv4/conf/${name}/forwarding`);
  return {
    name,
    kind,
    isUp: isUp(link),
    mtu,
    addresses: lastingAddresses(link),
    ...(link['link_type'] === 'none' && { isTunnel: true }),
    ...(kernel.exits.has(name) && { isExit: true }),
    ...(master && { master }),
    ...(vlan && { vlan }),
    ...(portVlans && { portVlans }),
    ...(isIsolated(link) && { isIsolated: true }),
    ...(forwarding !== undefined && Number(forwarding) > 0 && { forwards: true }),
  };
}

/** What the host has for an order. `mark` is the alias of the links that carry networks. */
export async function hostLinksOf(
  kernel: Kernel,
  order: NeedsOrder,
  mark: string,
): Promise<Omit<HostLinks, keyof HostFirewall>> {
  const own = [...kernel.links.values()].filter(
    ({ ifname = '', ifalias }) => !ifname.startsWith(LINK_PREFIX) && ifalias !== mark,
  );
  const names = new Set(own.map(({ ifname }) => ifname));
  const wanted = new Set(order.neighbours);
  return {
    links: await Promise.all(own.map((link) => describeLink(kernel, link))),
    routes: kernel.routes.flatMap(({ dst, dev = '', gateway }) =>
      names.has(dev) ? { to: dst, link: dev, ...(gateway && { via: gateway }) } : [],
    ),
    neighbours: kernel.neighbours
      .flatMap(({ dst, dev, lladdr }) =>
        lladdr !== undefined && names.has(dev) && (wanted.has(dst) || wanted.has(lladdr))
          ? { address: dst, mac: lladdr, link: dev }
          : [],
      )
      .sort((a, b) => (a.address < b.address ? -1 : 1)),
  };
}
