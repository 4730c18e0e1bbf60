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
export const PRIVATE_RANGES =
  '{ 0.0.0.0/8, 10.0.0.0/8, 100.64.0.0/10, 127.0.0.0/8, 169.254.0.0/16, 172.16.0.0/12, 192.168.0.0/16, 224.0.0.0/3 }';
/** How long a guest may answer after the last packet of a client. */
const ANSWER_TIMEOUTS = [
  ['tcp', '3h'],
  ['udp', '3m'],
] as const;

/**
 * Where a packet names the guest's peer: as its destination (`d`), or as its source (`s`). It is the first letter of
 * nft's `daddr`, `saddr`, `dport` and `sport`.
 */
type PeerSide = 'd' | 's';

/**
 * Rules that accept one kind of permitted traffic. `to` is `any`, a range of addresses, or else stands for the
 * internet.
 */
function acceptOutside({ to, ports }: OutsideTraffic, end: PeerSide): string[] {
  const range = parseRange(to);
  const addressCondition =
    range === undefined
      ? `ip ${end}addr != ${PRIVATE_RANGES}`
      : `${HEADER[range.family]} ${end}addr ${formatRange(range)}`;
  return portMatches(ports, `${end}port`).map((port) => `${to === 'any' ? '' : addressCondition} ${port} accept`);
}

/** Rules that accept traffic with peers inside the network. Other chains filter that traffic. */
function acceptInside(network: HostNetwork | HostLan, end: PeerSide): string[] {
  if ('bridge' in network) return anyOf(`ether ${end}addr`, network.members ?? [], 'accept');
  const { external, subnets, own } = network;
  const all =
    external === undefined ? subnets : [...external.members, ...own, ...sharedAddresses(network)].map(withoutPrefix);
  return FAMILIES.flatMap((family) => anyOf(`${HEADER[family]} ${end}addr`, ofFamily(all, family), 'accept'));
}

/** Sets and chains for the table of bridges. */
export function outsideRules(wanted: HostNetworks): string[] {
  const limitedGuests = allNetworks(wanted).flatMap((network) =>
    network.guests.flatMap(({ tap, outside }) => {
      if (outside === undefined) return [];
      const lines = (end: PeerSide) => [
        ...acceptInside(network, end),
        ...outside.flatMap((one) => acceptOutside(one, end)),
      ];
      return { tap: `"${tap}"`, lines };
    }),
  );
  if (limitedGuests.length === 0) return [];
  // For each IP version and protocol: the set of clients, the rule that records a client, and the rule that accepts an
  // answer to one.
  const sets = FAMILIES.flatMap((family) =>
    ANSWER_TIMEOUTS.map(([protocol, timeout]) => {
      const name = `clients_${protocol}_${family}`;
      const ip = HEADER[family];
      return {
        set: `  set ${name} { type ifname . ${family}_addr . inet_service . inet_service; flags dynamic, timeout; timeout ${timeout}; size 262144; }`,
        note: `update @${name} { oifname . ${ip} saddr . ${protocol} sport . ${protocol} dport }`,
        answer: `iifname . ${ip} daddr . ${protocol} dport . ${protocol} sport @${name} accept`,
      };
    }),
  );
  const tapJumps = (name: string) => limitedGuests.map(({ tap }, at) => `${tap} : goto ${name}${at}`);
  return [
    ...sets.map(({ set }) => set),
    // What every limited guest may send: control packets, DHCP, router solicitations, and answers to recorded clients.
    // A new TCP connection is never an answer.
    ...chain('needed', [
      ...CONTROL_PACKETS,
      `ip daddr ${PRIVATE_RANGES} udp sport 68 udp dport 67 accept`,
      'ip6 daddr ff02::1:2 udp dport 547 accept',
      'icmpv6 type nd-router-solicit accept',
      'tcp flags & (syn | ack) == syn return',
      ...sets.map(({ answer }) => answer),
    ]),
    ...limitedGuests.flatMap(({ lines }, at) => chain(`outside${at}`, [...lines('d'), 'jump needed', 'drop'])),
    ...chain('limits', anyOf('iifname vmap', tapJumps('outside'), ''), 'filter hook prerouting priority -198'),
    // Peers that a guest may reach anyway are not recorded. Otherwise one busy guest would fill the sets, which all
    // guests share.
    ...limitedGuests.flatMap(({ lines }, at) =>
      chain(`clients${at}`, [...lines('s'), ...sets.map(({ note }) => note)]),
    ),
    ...chain('clients', anyOf('oifname vmap', tapJumps('clients'), ''), 'filter hook postrouting priority 1'),
  ];
}
