/**
 * Generates the two firewall tables of a host's networks (`bridge` and `inet`), as input for `nft`. They replace the
 * previous ones in one step. Guests can only use their own MACs and addresses, and cannot give addresses or routes to
 * others. Some addresses are the same on every host, so no ARP or neighbour request for them passes between hosts.
 */
import { createHash } from 'node:crypto';
import type { Family } from '@n3x/core/model/network/ip';
import type { HostNetwork, HostNetworks } from '@n3x/core/ports/networks';
import { familyOf, ofFamily, sharedAddresses, withoutPrefix } from './addresses.ts';
import { clusterPortRules } from './cluster-ports.ts';
import { ipv6Refusals } from './ipv6-routing.ts';
import { lanRules } from './lan-tables.ts';
import { exemptAddresses, type HostSituation, routedLimits, tapLimits } from './limit-rules.ts';
import { namesOf, VXLAN_PORT } from './links.ts';
import { viewRules } from './name-views.ts';
import { outsideRules } from './outside-rules.ts';
import {
  addressAsHex,
  anyOf,
  bridgeRules,
  chain,
  DHCP_OFFERED_ADDRESS,
  joinedChain,
  ND_TARGET_ADDRESS,
  routedRules,
} from './rules.ts';

/** Both tables have this name. */
export const TABLE = 'n3x';
/** The set of recent offers from other DHCP servers: link, server and offered address. */
export const OFFERS = 'offers';
/**
 * The sets of the `bridge` table that n3xd fills: the guests' taps, each tap with its MAC, and each tap with its MAC
 * and its IPv4 or IPv6 addresses. The kernel fills the other sets.
 */
export const GUEST_SETS = ['taps', 'macs', 'own4', 'own6'] as const;

/**
 * `text` defines both tables. `chain` is an unused chain in both, named after a hash of their content. It shows whether
 * the host has these exact tables.
 */
export interface Tables {
  readonly chain: string;
  readonly text: string;
}

function setDefinition(name: string, type: string, elements: readonly string[]): string {
  // nft refuses an empty list.
  const content = elements.length === 0 ? '' : ` elements = { ${[...elements].sort().join(', ')} };`;
  return `  set ${name} { type ${type};${content} }`;
}

/**
 * Rules that drop ARP and neighbour discovery for the addresses that all hosts share, in one direction of the uplinks
 * (the links to the other hosts).
 */
function hideSharedAddresses(networks: readonly HostNetwork[], direction: 'iifname' | 'oifname'): string[] {
  // `network check` may probe whether another machine has such an address. A probe has the source address 0.0.0.0 (RFC
  // 5227). These conditions let a probe out, and its answer in.
  const [unlessProbe, unlessProbeAnswer] =
    direction === 'oifname' ? [' arp saddr ip != 0.0.0.0', ''] : ['', ' arp daddr ip != 0.0.0.0'];
  return networks.flatMap((network) =>
    sharedAddresses(network)
      .map(withoutPrefix)
      .flatMap((address) => {
        const uplink = `${direction} "${namesOf(network).uplink}"`;
        const discovery = `${uplink} icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert }`;
        return familyOf(address) === 'ipv4'
          ? [
              `${uplink} arp saddr ip ${address}${unlessProbeAnswer} drop`,
              `${uplink} arp daddr ip ${address}${unlessProbe} drop`,
            ]
          : [
              `${discovery} ${ND_TARGET_ADDRESS} ${addressAsHex(address)} drop`,
              `${discovery} ip6 saddr ${address} drop`,
            ];
      }),
  );
}

/** The chain that filters what a host sends into VLANs. Other machines on a VLAN do not filter it on arrival. */
function vlanEgressChain(networks: readonly HostNetwork[]): string[] {
  const vlans = networks.filter(({ carrier }) => carrier.kind === 'vlan');
  if (vlans.length === 0) return [];
  // `network check` looks for other DHCP servers from these addresses.
  const hostAddresses = ofFamily(
    vlans.flatMap((one) => one.own),
    'ipv4',
  ).map(withoutPrefix);
  const rules = [
    'meta l4proto tcp accept',
    'oifname != "n3-upv*" accept',
    ...(hostAddresses.length === 0 ? [] : [`ip saddr { ${hostAddresses.join(', ')} } udp dport 67 accept`]),
    'udp dport { 67, 68, 546, 547 } drop',
    'meta l4proto udp accept',
    ...hideSharedAddresses(vlans, 'oifname'),
  ];
  return chain('vlans', rules, 'filter hook postrouting priority 0');
}

/** The sets and chains of the `bridge` table. In these rules, UDP ports 67, 68, 546 and 547 are those of DHCP. */
function bridgeTable(wanted: HostNetworks): string[] {
  const { networks, lans = [] } = wanted;
  const guests = networks.flatMap((network) => network.guests);
  // Makes one line for each address of each guest.
  const perGuestAddress = (family: Family, text: (tap: string, mac: string, address: string) => string) =>
    guests.flatMap(({ tap, mac, addresses }) =>
      ofFamily(addresses, family).map((address) => text(`"${tap}"`, mac, address)),
    );
  const guestAddressElements = (family: Family) => perGuestAddress(family, (...parts) => parts.join(' . '));
  const offer = `iifname . ip saddr . ${DHCP_OFFERED_ADDRESS}`;
  return [
    setDefinition(
      'taps',
      'ifname',
      guests.map(({ tap }) => `"${tap}"`),
    ),
    setDefinition(
      'macs',
      'ifname . ether_addr',
      [...guests, ...lans.flatMap((lan) => lan.guests)].map(({ tap, mac }) => `"${tap}" . ${mac}`),
    ),
    setDefinition('own4', 'ifname . ether_addr . ipv4_addr', guestAddressElements('ipv4')),
    setDefinition('own6', 'ifname . ether_addr . ipv6_addr', guestAddressElements('ipv6')),
    `  set ${OFFERS} { typeof ${offer}; flags dynamic, timeout; timeout 10s; size 256; }`,
    ...chain('uplink', [
      'meta pkttype other notrack',
      'meta l4proto tcp accept',
      `udp sport 67 update @${OFFERS} { ${offer} }`,
      'udp dport { 67, 68, 546, 547 } drop',
      'meta l4proto udp accept',
      'icmpv6 type { nd-router-solicit, nd-router-advert } drop',
      ...hideSharedAddresses(networks, 'iifname'),
    ]),
    // A guest may announce its own IPv6 addresses, and link-local ones.
    ...chain('announces', [
      '@th,64,16 0xfe80 return',
      ...perGuestAddress(
        'ipv6',
        (tap, _, address) => `iifname ${tap} ${ND_TARGET_ADDRESS} ${addressAsHex(address)} return`,
      ),
      'drop',
    ]),
    ...chain('guest', [
      'iifname . ether saddr != @macs drop',
      // A tag would hide the packet from the next rules.
      'ether type { 8021q, 8021ad } drop',
      'meta pkttype other notrack',
      'icmpv6 type { nd-router-advert, nd-redirect } drop',
      'icmpv6 type nd-neighbor-advert jump announces',
      'udp sport { 67, 547 } drop',
      // Before a guest has an address, it asks for one, or whether somebody else has it.
      'ether type ip ip saddr 0.0.0.0 udp dport 67 accept',
      'arp saddr ip 0.0.0.0 accept',
      'ether type ip iifname . ether saddr . ip saddr != @own4 drop',
      'ether type arp iifname . arp saddr ether . arp saddr ip != @own4 drop',
      'ether type ip6 ip6 saddr { ::, fe80::/10 } accept',
      'ether type ip6 iifname . ether saddr . ip6 saddr != @own6 drop',
    ]),
    ...chain(
      'from',
      [
        'iifname "n3-up*" goto uplink',
        // Fast path for most packets: one lookup verifies their source. With br_netfilter the host would track them for
        // no purpose.
        'meta pkttype other ether type ip meta l4proto tcp iifname . ether saddr . ip saddr @own4 notrack accept',
        'iifname @taps goto guest',
      ],
      'filter hook prerouting priority -200',
    ),
    ...vlanEgressChain(networks),
    ...bridgeRules(wanted),
    ...lanRules(lans),
    ...outsideRules(wanted),
    ...tapLimits(wanted),
  ];
}

/**
 * The chains that forward ports of the host to guests, for incoming packets and for the host's own. The given rules for
 * the cluster's virtual IP come first.
 */
function portForwardingChains({ ports, networks }: HostNetworks, virtualIpRules: readonly string[]): string[] {
  if (ports.length + virtualIpRules.length === 0) return [];
  const shared = ofFamily(networks.flatMap(sharedAddresses), 'ipv4').map(withoutPrefix);
  const rules = [
    ...virtualIpRules,
    // A guest may publish port 53, as a name server for other machines. Queries that guests send to the host's name
    // server must still reach that.
    ...(shared.length === 0 ? [] : [`ip daddr { ${shared.join(', ')} } meta l4proto { tcp, udp } th dport 53 accept`]),
    ...ports.map(
      ({ protocol, hostPort, address, guestPort }) =>
        `fib daddr type local ${protocol} dport ${hostPort} dnat ip to ${address}:${guestPort}`,
    ),
  ];
  return [
    ...chain('to', rules, 'nat hook prerouting priority -100'),
    ...chain('own', ['ip daddr 127.0.0.0/8 accept', ...rules], 'nat hook output priority -100'),
  ];
}

/** Returns the masquerading (source NAT) rules of a network. Only guests with an `exempt` address keep a low port. */
function masqueradeRules({ subnets, gateways, external }: HostNetwork, exempt: readonly string[]): string[] {
  return ofFamily(subnets, 'ipv4').flatMap((subnet) => {
    // The answer on a forwarded port must return through the host, and not through the router.
    if (external !== undefined) return [`ct status dnat ip daddr ${subnet} masquerade`];
    if (gateways.length === 0) return [];
    // Other machines have no route to these guests.
    const leaves = `ip saddr ${subnet} ip daddr != ${subnet} oifname != "n3-br*"`;
    return [
      ...anyOf(`${leaves} ip saddr`, exempt, 'masquerade'),
      // Servers such as NFS take a port below 1024 for the word of the host's root.
      `${leaves} meta l4proto { tcp, udp, udplite, sctp, dccp } masquerade to :1024-65535`,
      `${leaves} masquerade`,
    ];
  });
}

/** Returns the masquerading rules for published ports whose answers would not return through the host otherwise. */
function portMasqueradeRules({ networks, lans = [], ports }: HostNetworks): string[] {
  const onLans = new Set(lans.flatMap(({ guests }) => guests.flatMap(({ addresses }) => addresses)));
  const routedSubnets = networks.flatMap(({ subnets, external }) => (external ? [] : ofFamily(subnets, 'ipv4')));
  return [
    // A guest would answer its neighbour directly, and a closed network takes no answers from other networks.
    ...anyOf(
      'ct status dnat oifname "n3-br*" ip saddr',
      routedSubnets,
      'meta l4proto { tcp, udp } masquerade to :1024-65535',
    ),
    // A guest on a bridge of the host, or with another way out, would answer any client directly.
    ...anyOf(
      'ct status dnat ip daddr',
      ports.filter(({ address, hasOtherRoutes }) => hasOtherRoutes || onLans.has(address)).map((one) => one.address),
      'masquerade',
    ),
  ];
}

/** The sets and chains of the `inet` table, for packets that the host receives or routes. */
function routedTable(wanted: HostNetworks, situation: HostSituation): string[] {
  const { networks, peers } = wanted;
  const cluster = clusterPortRules(wanted);
  const limits = routedLimits(wanted, situation);
  const exempt = ofFamily(exemptAddresses(wanted), 'ipv4');
  return [
    setDefinition('peers4', 'ipv4_addr', ofFamily(peers, 'ipv4')),
    setDefinition('peers6', 'ipv6_addr', ofFamily(peers, 'ipv6')),
    // Accept VXLAN packets only from other hosts. Anybody who can reach this port could otherwise reach all guests.
    ...chain(
      'from',
      [
        `udp dport ${VXLAN_PORT} ip saddr != @peers4 drop`,
        `udp dport ${VXLAN_PORT} ip6 saddr != @peers6 drop`,
        ...cluster.input,
      ],
      'filter hook input priority -5',
    ),
    ...chain(
      'out',
      [
        ...cluster.out,
        ...portMasqueradeRules(wanted),
        ...networks.flatMap((network) => masqueradeRules(network, exempt)),
      ],
      'nat hook postrouting priority 100',
    ),
    ...portForwardingChains(wanted, cluster.to),
    ...joinedChain(wanted),
    ...limits.lines,
    ...routedRules(networks, limits.rules),
    ...viewRules(wanted),
    ...ipv6Refusals(wanted, situation.ipv6Reach),
  ];
}

/** The tables of a host. */
export function tablesOf(networks: HostNetworks, situation: HostSituation): Tables {
  const bodies = { bridge: bridgeTable(networks), inet: routedTable(networks, situation) };
  const hashChain = `made_${createHash('sha256').update(JSON.stringify(bodies)).digest('hex').slice(0, 16)}`;
  const text = Object.entries(bodies).flatMap(([family, lines]) => [
    `table ${family} ${TABLE} {`,
    ...chain(hashChain, ['return']),
    ...lines,
    '}',
  ]);
  return { chain: hashChain, text: `${text.join('\n')}\n` };
}
