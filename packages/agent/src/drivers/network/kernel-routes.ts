/** Asks the kernel where it sends packets. */
import type { HostRoutes } from '@n3x/core/api/host-network-routes';
import { parseSubnet } from '@n3x/core/model/network/ip';
import { z } from 'zod';
import type { Exec } from '../../base/exec.ts';
import { LINK_PREFIX, type Link, parseLinks } from './links.ts';
import { call, run } from './programs.ts';

/** Kinds of links, and names, that belong to a VPN. Those of Tailscale, Nebula, OpenVPN and ZeroTier are `tun`. */
const TUNNEL_KINDS = new Set(['wireguard', 'tun', 'xfrm', 'vti', 'vti6', 'ovpn', 'ovpn-dco']);
const TUNNEL_NAMES = /^(?:wg|tailscale)/;
/** Maximum number of subnets in the result of {@link routedSubnets}. */
const SUBNETS_MAX = 4_096;
/** Routes with a shorter prefix stand for a default route, as the two halves that a VPN adds. */
const SHORTEST_PREFIX = 8;

const routesSchema = z.array(
  z.looseObject({
    type: z.string().optional(),
    dst: z.string().optional(),
    dev: z.string().optional(),
    gateway: z.string().optional(),
    via: z.unknown().optional(),
    prefsrc: z.string().optional(),
    nexthops: z.array(z.looseObject({ dev: z.string().optional() })).optional(),
    metrics: z.array(z.looseObject({ mtu: z.number().optional() })).optional(),
  }),
);

/** The route to one address. */
export interface Route {
  readonly link: string;
  readonly source: string;
  /** The MTU of the link or of the route, or a lower one that the kernel has learned. */
  readonly mtu: number;
  readonly hasGateway: boolean;
  readonly isTunnel: boolean;
}

/** Whether a link belongs to a VPN. */
export function isTunnel({ ifname = '', linkinfo }: Link): boolean {
  return TUNNEL_KINDS.has(linkinfo?.info_kind ?? '') || TUNNEL_NAMES.test(ifname);
}

/** The host's links with their addresses, by name. */
export async function readLinks(exec: Exec): Promise<ReadonlyMap<string, Link>> {
  return parseLinks(await run(exec, ['ip', '-json', '-details', 'address', 'show']), '').links;
}

/** Returns the routes to these IP addresses. It leaves out the host's own addresses, and those without a route. */
export async function routesTo(
  exec: Exec,
  links: ReadonlyMap<string, Link>,
  addresses: readonly string[],
): Promise<Map<string, Route>> {
  const routes = new Map<string, Route>();
  if (addresses.length === 0) return routes;
  const questions = [...new Set(addresses)].map((address) => `route get ${address}\n`).join('');
  // The exit code tells only that an address has no route.
  const { stdout } = await call(exec, ['ip', '-json', '-force', '-batch', '-'], questions);
  for (const line of stdout.split('\n').filter((one) => one.startsWith('[{'))) {
    const [{ type, dst, dev = '', gateway, via, prefsrc: source, metrics } = {}] = routesSchema.parse(JSON.parse(line));
    const link = links.get(dev);
    if (type !== undefined || dst === undefined || source === undefined || link?.mtu === undefined) continue;
    const mtu = Math.min(link.mtu, metrics?.[0]?.mtu ?? link.mtu);
    routes.set(dst, { link: dev, source, mtu, hasGateway: (gateway ?? via) !== undefined, isTunnel: isTunnel(link) });
  }
  return routes;
}

/** Returns the subnets that the host routes through other links than n3x's, in all tables. Tailscale has its own table. */
async function routedSubnets(exec: Exec): Promise<{ subnet: string; link: string }[]> {
  const text = await run(exec, ['ip', '-json', 'route', 'show', 'table', 'all']);
  return routesSchema
    .parse(JSON.parse(text || '[]'))
    .flatMap(({ type, dst = '', dev, nexthops }) => {
      const link = dev ?? nexthops?.[0]?.dev;
      const subnet = dst.includes('/') ? dst : `${dst}/${dst.includes(':') ? 128 : 32}`;
      const isSpecific = (parseSubnet(subnet)?.prefix ?? 0) >= SHORTEST_PREFIX;
      return type === undefined && isSpecific && link !== undefined && !link.startsWith(LINK_PREFIX)
        ? { subnet, link }
        : [];
    })
    .slice(0, SUBNETS_MAX);
}

/** Returns the subnets that the host routes, and its paths to `peers`. Without any, the link of its address `local`. */
export async function describeRoutes(
  exec: Exec,
  local: string | undefined,
  peers: readonly string[],
): Promise<Omit<HostRoutes, 'host'>> {
  const links = await readLinks(exec);
  const paths = [...(await routesTo(exec, links, peers))].map(([address, { link, mtu }]) => ({ address, link, mtu }));
  const own = [...links].flatMap(([link, { mtu = 0, addr_info = [] }]) =>
    local !== undefined && addr_info.some((one) => one.local === local) ? { address: local, link, mtu } : [],
  );
  return { subnets: await routedSubnets(exec), paths: paths.length > 0 ? paths : own };
}
