/**
 * Generates the firewall rules that keep guests from acting as their host, and the projects apart. The rules in this
 * file are for guests with a tap. `user-table.ts` uses some of them for user networking.
 */
import { FAMILIES } from '@n3x/core/model/network/ip';
import {
  type AllowedTraffic,
  type GuestLimits,
  type GuestLink,
  type HostNetworks,
  NO_LIMITS,
} from '@n3x/core/ports/networks';
import { ofFamily, sharedAddresses, withoutPrefix } from './addresses.ts';
import type { Ipv6Reach } from './ipv6-routing.ts';
import { namesOf } from './links.ts';
import { anyOf, chain, HEADER, OPENS_NOTHING, portMatches } from './rules.ts';
import type { Surroundings } from './surroundings.ts';

/** Marks what a guest sends with its host's address. Closed LANs do not take such a packet for one of the host. */
const FROM_GUEST_MARK = '0x6e3367';
/**
 * Marks a packet that may enter a VXLAN. Its outer packet still belongs to the socket of the hypervisor, and only this
 * mark tells it from one that a guest has forged.
 */
export const TUNNEL_MARK = '0x6e3376';

/** Accepts a TCP packet that opens no connection. Nearly all traffic ends at this rule. */
export const ACCEPT_OPEN_TCP = `${OPENS_NOTHING} accept`;
const ACCEPT_ESTABLISHED = 'ct state established,related accept';
export const TO_NAME_SERVER = 'meta l4proto { tcp, udp } th dport 53';

/** One rule for each IP version that these addresses have. `field` is `saddr` or `daddr`. */
export function byAddress(field: string, addresses: readonly string[], rest: string): string[] {
  return FAMILIES.flatMap((family) => anyOf(`${HEADER[family]} ${field}`, ofFamily(addresses, family), rest));
}

export function quoted(names: readonly string[]): string[] {
  return names.map((name) => `"${name}"`);
}

/** Rules that accept this traffic by its destination alone. */
export function acceptTo(allowed: readonly AllowedTraffic[]): string[] {
  return allowed.flatMap(({ to = [], ports }) =>
    portMatches(ports).flatMap((port) => byAddress('daddr', to, `${port} accept`)),
  );
}

/** Rules that apply `verdict` to packets for n3x's ports. Each of `places` is a further condition. */
export function ownPortRules(wanted: HostNetworks, places: readonly string[], verdict: string): string[] {
  const { hosts, ports } = wanted.limits ?? NO_LIMITS;
  const ranges = ports.map(([first, last]) => (first === last ? `${first}` : `${first}-${last}`));
  const [rule] = anyOf('meta l4proto { tcp, udp } th dport', ranges, verdict);
  if (rule === undefined) return [];
  const claimed = (wanted.clusterPorts ?? [])
    .filter(({ port }) => ports.some(([first, last]) => port >= first && port <= last))
    .map(({ address, protocol, port }) => `ip daddr ${address} ${protocol} dport ${port} accept`);
  return [...claimed, ...byAddress('daddr', hosts, rule), ...places.map((place) => `${place} ${rule}`)];
}

/** Rules that apply `verdict` to packets for the storage network and a separate cluster network, except for DNS. */
export function closedNetworkRules({ closed, resolvers }: Surroundings, verdict: string): string[] {
  const rules = [...byAddress('daddr', closed.subnets, verdict), ...anyOf('oifname', quoted(closed.links), verdict)];
  return rules.length === 0 ? [] : [...byAddress('daddr', resolvers, `${TO_NAME_SERVER} accept`), ...rules];
}

/**
 * Rules that treat a guest behind its host's address like any other machine on a closed LAN. Not every guest there has
 * a known address, so the mark lets {@link tapLimits} judge the rest by their MACs.
 */
export function closedLanRules({ limits = NO_LIMITS, lans = [] }: HostNetworks, verdict: string): string[] {
  const { addresses, allowed } = limits.closedLans;
  const hasClosedLan = lans.some((lan) => lan.allowed !== undefined);
  return [
    ...acceptTo(allowed),
    ...byAddress('daddr', addresses, verdict),
    ...(hasClosedLan ? [`fib daddr type != local meta mark set ${FROM_GUEST_MARK}`] : []),
  ];
}

function isExempt({ exempt }: GuestLimits, { vm }: GuestLink): boolean {
  return exempt.some(({ name }) => name === vm);
}

/** The addresses of the guests on VXLANs and VLANs that may act as their host. */
export function exemptAddresses({ networks, limits = NO_LIMITS }: HostNetworks): string[] {
  return networks
    .flatMap(({ guests }) => guests.filter((one) => isExempt(limits, one)))
    .flatMap((one) => one.addresses);
}

/**
 * Chains for the table of bridges. n3x's ports are closed at the tap, because a guest reaches other hosts without any
 * routing. The guests of a trunk are routers, which carry the traffic of other machines.
 */
export function tapLimits(wanted: HostNetworks): string[] {
  const { networks, lans = [], limits = NO_LIMITS } = wanted;
  const tapsOf = (guests: readonly GuestLink[]) => quoted(guests.map(({ tap }) => tap));
  const guests = [...networks, ...lans.filter(({ trunk }) => trunk === undefined)].flatMap((one) => one.guests);
  const withUserNetworking = networks
    .flatMap((one) => one.guests)
    .filter(({ vm }) => limits.userGuests.some(({ name }) => name === vm));
  const localPlaces = [
    ...byAddress('daddr', [...networks.flatMap(sharedAddresses).map(withoutPrefix), 'fe80::/10'], ''),
    'meta pkttype { broadcast, multicast }',
  ];
  const strangerRules = lans.flatMap(({ allowed, members = [] }) => {
    if (allowed === undefined) return [];
    const open = allowed.filter(({ from }) => from === undefined);
    return [
      ...open.flatMap(({ to = members, ports }) =>
        portMatches(ports).flatMap((port) => anyOf('ether daddr', to, `${port} accept`)),
      ),
      ...anyOf('ether daddr', members, 'drop'),
    ];
  });
  return [
    ...chain('own_ports', ownPortRules(wanted, localPlaces, 'drop')),
    ...chain(
      'tap_limits',
      [
        ...anyOf('iifname', tapsOf(withUserNetworking), `meta mark set ${TUNNEL_MARK}`),
        ACCEPT_OPEN_TCP,
        ...anyOf('iifname', tapsOf(guests.filter((one) => !isExempt(limits, one))), 'goto own_ports'),
      ],
      'filter hook prerouting priority -197',
    ),
    ...(strangerRules.length === 0
      ? []
      : chain(
          'strangers',
          [`meta mark != ${FROM_GUEST_MARK} accept`, ...strangerRules],
          'filter hook output priority -1',
        )),
  ];
}

/** The sets and chains that drop what a host would route from a VM to one of another project on another network. */
function projectRules({ networks, limits = NO_LIMITS }: HostNetworks): { lines: string[]; rules: string[] } {
  const { projects } = limits;
  if (projects.length < 2 || networks.length < 2) return { lines: [], rules: [] };
  const all = projects.flatMap(({ addresses }) => addresses);
  const sameBridge = networks.map((network) => `"${namesOf(network).bridge}" . "${namesOf(network).bridge}"`);
  const jumps = FAMILIES.flatMap((family) => {
    const elements = projects.flatMap(({ addresses }, at) =>
      ofFamily(addresses, family).map((address) => `${address} : goto project${at}`),
    );
    return anyOf(`${HEADER[family]} saddr vmap`, elements, '');
  });
  return {
    lines: [
      ...chain('other_project', byAddress('daddr', all, 'drop')),
      ...projects.flatMap(({ addresses }, at) =>
        chain(`project${at}`, [...byAddress('daddr', addresses, 'accept'), 'goto other_project']),
      ),
      // With br_netfilter, the packets within one network come here too.
      ...chain('projects', [...anyOf('iifname . oifname', sameBridge, 'accept'), ...jumps]),
    ],
    rules: ['iifname "n3-br*" oifname "n3-br*" goto projects'],
  };
}

/** A link that forwards only for n3x. */
export interface GuardedLink {
  readonly name: string;
  readonly isBridge: boolean;
  /** Whether it is a routed tap, or a bridge of nothing but taps. The host is the gateway of such guests too. */
  readonly hasOnlyGuests: boolean;
}

/** What a host's tables need besides its networks. */
export interface HostSituation {
  readonly surroundings: Surroundings;
  readonly guardedLinks: readonly GuardedLink[];
  readonly routedTaps: readonly string[];
  readonly ipv6Reach: Ipv6Reach;
}

/** Rules that drop what the guarded links would route for other machines. n3xd switches only IPv4 on there. */
function guardRules({ guardedLinks, routedTaps }: HostSituation): string[] {
  if (guardedLinks.length === 0) return [];
  return [
    'meta nfproto ipv6 accept',
    'oifname "n3-br*" accept',
    ACCEPT_ESTABLISHED,
    ...anyOf('oifname', quoted(routedTaps), 'accept'),
    ...guardedLinks.map(({ name, isBridge, hasOnlyGuests }) => {
      // With br_netfilter, the packets that only cross a bridge come here too.
      const routed = isBridge ? `iifname "${name}" oifname != "${name}"` : `iifname "${name}"`;
      return `${routed} ${hasOnlyGuests ? 'goto leaving' : 'drop'}`;
    }),
  ];
}

/** Returns the `lines` of further chains for the `inet` table, and the `rules` that end its chain `routed`. */
export function routedLimits(wanted: HostNetworks, situation: HostSituation): { lines: string[]; rules: string[] } {
  const { surroundings } = situation;
  const passes = [ACCEPT_ESTABLISHED, ...byAddress('saddr', exemptAddresses(wanted), 'accept')];
  const resolvers = [...surroundings.resolvers, ...wanted.networks.flatMap(({ dns }) => dns)];
  const projects = projectRules(wanted);
  return {
    lines: [
      ...projects.lines,
      ...chain('leaving', [
        ...passes,
        ...closedNetworkRules({ ...surroundings, resolvers }, 'drop'),
        ...closedLanRules(wanted, 'drop'),
      ]),
      ...chain(
        'to_host',
        [
          'iifname != "n3-br*" accept',
          ...passes,
          // Kubernetes sets `route_localnet`, with which the kernel accepts these.
          'ip daddr 127.0.0.0/8 drop',
          ...byAddress('daddr', resolvers, `${TO_NAME_SERVER} accept`),
          ...byAddress('daddr', surroundings.closed.subnets, 'drop'),
        ],
        'filter hook input priority -4',
      ),
    ],
    rules: [...projects.rules, 'iifname "n3-br*" oifname != "n3-br*" goto leaving', ...guardRules(situation)],
  };
}
