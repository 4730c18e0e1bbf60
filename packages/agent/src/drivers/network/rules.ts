/**
 * Generates the firewall rules that decide who may connect to whom on a network that restricts its traffic (`allowed`).
 * Not every kernel has connection tracking on a bridge. So only the first packet of a TCP connection needs a rule, and
 * a set records which UDP answers are expected.
 */
import { FAMILIES, type Family, parseAddress } from '@n3x/core/model/network/ip';
import { type AllowedTraffic, allNetworks, type HostNetwork, type HostNetworks } from '@n3x/core/ports/networks';
import { ofFamily, sharedAddresses, withoutPrefix } from './addresses.ts';
import { namesOf, suffixOf, VXLAN_PORT } from './links.ts';

/** nft's name for the header of each IP version. */
export const HEADER: Readonly<Record<Family, string>> = { ipv4: 'ip', ipv6: 'ip6' };

/**
 * The address that IPv6 neighbour discovery is about (RFC 4861), and the address in a DHCP offer (RFC 2131). `@th,a,b`
 * in nft means b bits at bit offset a of the transport header.
 */
export const ND_TARGET_ADDRESS = '@th,64,128';
export const DHCP_OFFERED_ADDRESS = '@th,192,32';

/** Matches a TCP packet that opens no connection. */
export const OPENS_NOTHING = 'tcp flags & (syn | ack) != syn';

/** Matches the ICMP errors of each IP version. Without them, a connection stalls on a path with a smaller MTU. */
const ICMP_ERRORS: Readonly<Record<Family, string>> = {
  ipv4: 'icmp type { destination-unreachable, time-exceeded, parameter-problem }',
  ipv6: 'icmpv6 type { destination-unreachable, packet-too-big, time-exceeded, parameter-problem }',
};
const ACCEPT_ICMP_ERRORS = FAMILIES.map((family) => `${ICMP_ERRORS[family]} accept`);

/**
 * Rules that accept control packets, such as ARP and ICMP errors. They open no connection, but connections need them.
 */
export const CONTROL_PACKETS = [
  'ether type arp accept',
  'icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } accept',
  // Without these, bridges and switches forget where to send multicast, such as neighbour discovery.
  'ip protocol igmp ip daddr 224.0.0.0/4 accept',
  'icmpv6 type { mld-listener-query, mld-listener-report, mld-listener-done, mld2-listener-report } accept',
  'icmp type echo-reply accept',
  'icmpv6 type echo-reply accept',
  ...ACCEPT_ICMP_ERRORS,
  // Only the first fragment of a packet has its ports. The other fragments are useless without it.
  'ip frag-off & 0x1fff != 0 accept',
  'ether type ip6 frag frag-off != 0 accept',
];

/** An address for a comparison with raw bits. */
export function addressAsHex(address: string): string {
  return `0x${parseAddress(address)?.value.toString(16)}`;
}

/**
 * Returns a rule that matches a field against these values. Returns no rule without values, since nft refuses an empty
 * list.
 */
export function anyOf(field: string, values: readonly string[], rest: string): string[] {
  return values.length === 0 ? [] : [`${field} { ${[...new Set(values)].join(', ')} } ${rest}`];
}

/**
 * Returns one condition for each range of ports. Without `ports`, returns a single empty condition, which matches
 * everything.
 */
export function portMatches(ports: AllowedTraffic['ports'], field: 'dport' | 'sport' = 'dport'): string[] {
  return (
    ports?.map(
      ({ protocol, first, last }) => `${protocol} ${field} ${first === last ? first : `${first}-${last}`}`,
    ) ?? ['']
  );
}

/**
 * Returns the conditions for the source and the destination of a packet. Undefined if either end has no address of this
 * IP version.
 */
function addressMatch(family: Family, { from, to }: AllowedTraffic): string | undefined {
  const parts = [`ether type ${HEADER[family]}`];
  for (const [field, list] of [
    ['saddr', from],
    ['daddr', to],
  ] as const) {
    const familyAddresses = list && ofFamily(list, family);
    if (familyAddresses?.length === 0) return undefined;
    if (familyAddresses !== undefined) parts.push(`${HEADER[family]} ${field} { ${familyAddresses.join(', ')} }`);
  }
  return parts.join(' ');
}

function allowRules(traffic: AllowedTraffic): string[] {
  return FAMILIES.flatMap((family) => {
    const who = addressMatch(family, traffic);
    if (who === undefined) return [];
    return portMatches(traffic.ports).map((port) => `${who} ${port} goto allowed`);
  });
}

/**
 * The chain that accepts the connections which rules allow between two networks. Their two directions lead through
 * different hosts, so an answer is recognised only by its ports, and for TCP by its flags.
 */
export function joinedChain({ limits }: HostNetworks): string[] {
  const rules = (limits?.joins ?? []).flatMap(({ from = [], to = [], ports }) =>
    FAMILIES.flatMap((family) => {
      const [clients, servers] = [from, to].map((all) => ofFamily(all, family).join(', '));
      if (clients === '' || servers === '') return [];
      const ip = HEADER[family];
      const forth = `${ip} saddr { ${clients} } ${ip} daddr { ${servers} }`;
      const back = `${ip} saddr { ${servers} } ${ip} daddr { ${clients} }`;
      const answers = ports === undefined ? ['meta l4proto tcp', 'meta l4proto != tcp'] : portMatches(ports, 'sport');
      return [
        ...portMatches(ports).map((port) => `${forth} ${port} accept`),
        ...[forth, back].map((way) => `${way} ${ICMP_ERRORS[family]} accept`),
        ...answers.map(
          (one) => `${back} ${one}${/^(?:meta l4proto )?tcp/.test(one) ? ` ${OPENS_NOTHING}` : ''} accept`,
        ),
      ];
    }),
  );
  return chain('joined', rules);
}

/**
 * Rules that allow connections to machines outside the cluster, which a network's rules never restrict. With an
 * external gateway, those connections cross the bridge.
 */
function outboundRules(network: HostNetwork): string[] {
  return FAMILIES.flatMap((family) => {
    const members = ofFamily(network.external?.members ?? [], family);
    if (members.length === 0) return [];
    return [`oifname "${namesOf(network).uplink}" ${HEADER[family]} daddr != { ${members.join(', ')} } goto allowed`];
  });
}

/**
 * Rules that drop packets which are sent to the host's MAC, but addressed to a guest. The host would route them past
 * the network's rules.
 */
function antiBypassRules(restrictedNetworks: readonly HostNetwork[]): string[] {
  return FAMILIES.flatMap((family) => {
    const subnets = ofFamily(
      restrictedNetworks.flatMap((one) => one.subnets),
      family,
    );
    const own = ofFamily(
      restrictedNetworks.flatMap((one) => [...one.own, ...sharedAddresses(one)]),
      family,
    ).map(withoutPrefix);
    if (subnets.length === 0) return [];
    const to = `${HEADER[family]} daddr`;
    const others = own.length === 0 ? '' : ` ${to} != { ${own.join(', ')} }`;
    return ['iifname @taps', 'iifname "n3-up*"'].map(
      (from) => `meta pkttype host ${from} ${to} { ${subnets.join(', ')} }${others} drop`,
    );
  });
}

/** The lines of a chain. */
export function chain(name: string, rules: readonly string[], hook?: string): string[] {
  const head = hook === undefined ? [] : [`type ${hook}; policy accept;`];
  return [`  chain ${name} {`, ...[...head, ...rules].map((rule) => `    ${rule}`), '  }'];
}

/** Sets and chains for the table of bridges. */
export function bridgeRules(wanted: HostNetworks): string[] {
  const restricted = wanted.networks.filter(({ allowed }) => allowed !== undefined);
  if (allNetworks(wanted).every(({ allowed }) => allowed === undefined)) return [];
  // Match by port, because not every kernel can match the name of the bridge.
  const ports = restricted.flatMap((one) =>
    [namesOf(one).uplink, ...one.guests.map(({ tap }) => tap)].map((name) => `"${name}" : goto rules${suffixOf(one)}`),
  );
  // Makes one line for each IP version, from its header name, the name of its set of UDP requests, and its address
  // type.
  const perFamily = (line: (ip: string, set: string, type: string) => string) =>
    FAMILIES.map((family) => line(HEADER[family], `asked_${family}`, `${family}_addr`));
  return [
    ...perFamily(
      (_, set, type) =>
        `  set ${set} { type ${type} . ${type} . inet_service . inet_service; flags dynamic, timeout; timeout 3m; size 262144; }`,
    ),
    // `allowed` accepts a packet, and records it if it is UDP. `answers` accepts all that opens no new connection.
    ...chain('allowed', [
      ...perFamily((ip, set) => `update @${set} { ${ip} saddr . ${ip} daddr . udp sport . udp dport }`),
      'accept',
    ]),
    ...chain('answers', [
      `${OPENS_NOTHING} accept`,
      ...perFamily((ip, set) => `${ip} daddr . ${ip} saddr . udp dport . udp sport @${set} accept`),
      ...CONTROL_PACKETS,
    ]),
    ...joinedChain(wanted),
    ...restricted.flatMap((one) =>
      chain(`rules${suffixOf(one)}`, [
        'jump answers',
        ...outboundRules(one),
        ...(one.allowed ?? []).flatMap(allowRules),
        'jump joined',
        'drop',
      ]),
    ),
    ...chain('between', anyOf('iifname vmap', ports, ''), 'filter hook forward priority 0'),
    ...chain(
      'detours',
      [
        // The VXLAN answers a packet that is too large for the path, and hands that answer over as one for the host.
        ...ACCEPT_ICMP_ERRORS.map((rule) => `meta pkttype host iifname "n3-up*" ${rule}`),
        'meta pkttype host jump joined',
        ...antiBypassRules(restricted),
      ],
      'filter hook prerouting priority -199',
    ),
  ];
}

/**
 * Rules for what a host routes:
 * - Other machines reach guests only through forwarded ports.
 * - A network with rules is isolated from other networks, except for the connections in {@link joinedChain}.
 * - The host does not route for a network that has its own router.
 *
 * `lastRules` judge the remaining packets.
 */
export function routedRules(networks: readonly HostNetwork[], lastRules: readonly string[]): string[] {
  const isolationRules = networks.flatMap((network) => {
    const { bridge } = namesOf(network);
    if (network.allowed === undefined && network.external === undefined) return [];
    // A network with rules is cut off only from n3x's other bridges. One with its own router is cut off from all links.
    const [from, to] = network.external === undefined ? ['iifname "n3-br*" ', 'oifname "n3-br*" '] : ['', ''];
    return [
      `oifname "${bridge}" ${from}iifname != "${bridge}" drop`,
      `iifname "${bridge}" ${to}oifname != "${bridge}" drop`,
    ];
  });
  const sameBridge = networks.map((network) => `"${namesOf(network).bridge}"`).map((name) => `${name} . ${name}`);
  const rules = [
    // Fast path: with br_netfilter, all that only crosses a bridge comes here too.
    ...anyOf('ct state untracked tcp flags & syn == 0 iifname . oifname', sameBridge, 'accept'),
    // NAT would give a guest's packet the address of its host, and other hosts would accept it as VXLAN traffic.
    `udp dport ${VXLAN_PORT} iifname "n3-br*" oifname != "n3-br*" drop`,
    // Windows ignores the MTU from DHCP, and many servers ignore the ICMP that would correct it.
    ...['iifname', 'oifname'].map((side) => `${side} "n3-br*" tcp flags syn tcp option maxseg size set rt mtu`),
    'ct status dnat accept',
    // Between two networks each host sees one direction. Its own firewall must not take that for an error.
    'iifname "n3-br*" oifname "n3-br*" ct state invalid notrack',
    'iifname != "n3-br*" oifname "n3-br*" ct state new drop',
    'iifname "n3-br*" oifname "n3-br*" jump joined',
    ...isolationRules,
    ...lastRules,
  ];
  return chain('routed', rules, 'filter hook forward priority -5');
}
