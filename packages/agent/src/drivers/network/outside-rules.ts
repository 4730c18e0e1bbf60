/**
 * Firewall rules that limit what guests reach outside their network. The rules sit at the tap, so they hold whether the
 * host bridges or routes the packet. A set records the peers that have sent to a guest, and the guest may answer those.
 */
import { FAMILIES, formatRange, parseRange } from '@n3x/core/model/network/ip';
import {
  allNetworks,
  type HostLan,
  type HostNetwork,
  type HostNetworks,
  type OutsideTraffic,
} from '@n3x/core/ports/networks';
import { ofFamily, sharedAddresses, withoutPrefix } from './addresses.ts';
import { anyOf, CONTROL_PACKETS, chain, HEADER, portMatches } from './rules.ts';

/** IPv4 addresses that are not on the internet. Machines at home have public IPv6 addresses, so IPv6 has no such list. */
const PRIVATE =
  '{ 0.0.0.0/8, 10.0.0.0/8, 100.64.0.0/10, 127.0.0.0/8, 169.254.0.0/16, 172.16.0.0/12, 192.168.0.0/16, 224.0.0.0/3 }';
/** How long a guest may answer after the last packet of a client. */
const ANSWERS = [
  ['tcp', '3h'],
  ['udp', '3m'],
] as const;

/** Where a packet names the guest's peer: as its destination, or as its source. */
type End = 'd' | 's';

function linesOf({ to, ports }: OutsideTraffic, end: End): string[] {
  const range = parseRange(to);
  const named =
    range === undefined ? `ip ${end}addr != ${PRIVATE}` : `${HEADER[range.family]} ${end}addr ${formatRange(range)}`;
  return portMatches(ports, `${end}port`).map((port) => `${to === 'any' ? '' : named} ${port} accept`);
}

/** Rules that accept traffic with peers inside the network. Other chains filter that traffic. */
function acceptInside(network: HostNetwork | HostLan, end: End): string[] {
  if ('bridge' in network) return anyOf(`ether ${end}addr`, network.members ?? [], 'accept');
  const { external, subnets, own } = network;
  const all =
    external === undefined ? subnets : [...external.members, ...own, ...sharedAddresses(network)].map(withoutPrefix);
  return FAMILIES.flatMap((family) => anyOf(`${HEADER[family]} ${end}addr`, ofFamily(all, family), 'accept'));
}

/** Sets and chains for the table of bridges. */
export function outsideRules(wanted: HostNetworks): string[] {
  const limited = allNetworks(wanted).flatMap((network) =>
    network.guests.flatMap(({ tap, outside }) => {
      if (outside === undefined) return [];
      const lines = (end: End) => [...acceptInside(network, end), ...outside.flatMap((one) => linesOf(one, end))];
      return { tap: `"${tap}"`, lines };
    }),
  );
  if (limited.length === 0) return [];
  const sets = FAMILIES.flatMap((family) =>
    ANSWERS.map(([protocol, timeout]) => {
      const name = `clients_${protocol}_${family}`;
      const ip = HEADER[family];
      return {
        set: `  set ${name} { type ifname . ${family}_addr . inet_service . inet_service; flags dynamic, timeout; timeout ${timeout}; size 262144; }`,
        note: `update @${name} { oifname . ${ip} saddr . ${protocol} sport . ${protocol} dport }`,
        answer: `iifname . ${ip} daddr . ${protocol} dport . ${protocol} sport @${name} accept`,
      };
    }),
  );
  const tapJumps = (name: string) => limited.map(({ tap }, at) => `${tap} : goto ${name}${at}`);
  return [
    ...sets.map(({ set }) => set),
    ...chain('needed', [
      ...CONTROL_PACKETS,
      `ip daddr ${PRIVATE} udp sport 68 udp dport 67 accept`,
      'ip6 daddr ff02::1:2 udp dport 547 accept',
      'icmpv6 type nd-router-solicit accept',
      'tcp flags & (syn | ack) == syn return',
      ...sets.map(({ answer }) => answer),
    ]),
    ...limited.flatMap(({ lines }, at) => chain(`outside${at}`, [...lines('d'), 'jump needed', 'drop'])),
    ...chain('limits', anyOf('iifname vmap', tapJumps('outside'), ''), 'filter hook prerouting priority -198'),
    // Peers that a guest may reach anyway are not recorded. Otherwise one busy guest would fill the sets, which all
    // guests share.
    ...limited.flatMap(({ lines }, at) => chain(`clients${at}`, [...lines('s'), ...sets.map(({ note }) => note)])),
    ...chain('clients', anyOf('oifname vmap', tapJumps('clients'), ''), 'filter hook postrouting priority 1'),
  ];
}
