/**
 * The firewall rules for guests on the host's own bridges (LANs). They filter only packets from and to the guests'
 * taps. They also record the guests' addresses in two sets, so n3xd needs no agent in the guest and reads none of its
 * packets.
 */
import { FAMILIES } from '@n3x/core/model/network/ip';
import type { HostLan } from '@n3x/core/ports/networks';
import { ofFamily } from './addresses.ts';
import { ANNOUNCER_PREFIX } from './lan-links.ts';
import { addressAsHex, anyOf, chain, DHCP_OFFERED_ADDRESS, HEADER, ND_TARGET_ADDRESS, portMatches } from './rules.ts';

/**
 * Names of the two sets of (tap, address) pairs. Leases come from the answers of DHCP servers, claims from the ARP
 * packets of guests.
 */
export const LEASES = 'leases';
export const CLAIMS = 'claims';
/**
 * The MAC of the client in a DHCP message (RFC 2131). `@th,a,b` in nft means b bits at bit offset a of the transport
 * header, and `@nh` the same for the network header.
 */
const DHCP_CLIENT_MAC = '@th,288,48';
/**
 * Excludes DHCP offers, because a second server's offer may come after the lease. The type of a message is usually its
 * first option (RFC 2132, 9.6).
 */
const IS_NOT_DHCP_OFFER = '@th,1984,24 != 0x350102';

/** Drops spanning tree and other messages to switches. */
const DROP_SWITCH_MESSAGES = 'ether daddr & ff:ff:ff:ff:ff:f0 == 01:80:c2:00:00:00 drop';
/** The sender's address in ARP (RFC 826), and the message of ICMPv6 that answers in neighbour discovery (RFC 4861). */
const ARP_SENDER = '@nh,112,32';
const NEIGHBOUR_ADVERT = 'meta l4proto 58 @th,0,8 136';

/** Rules that apply `verdict` to packets from the hosts' addresses, one for each IP version. */
function fromHosts({ hosts }: HostLan, verdict: string): string[] {
  return FAMILIES.flatMap((family) => anyOf(`${HEADER[family]} saddr`, ofFamily(hosts, family), verdict));
}

/**
 * Rules for packets from ordinary guests: they drop spoofed ones, and record the addresses that guests claim. Each tap
 * has its own rate limit, here and for leases, so that no guest can fill a set.
 */
function fromGuests(lan: HostLan): string[] {
  return [
    'iifname . ether saddr != @macs drop',
    'ether type { 8021q, 8021ad } drop',
    'ether type arp iifname . arp saddr ether != @macs drop',
    DROP_SWITCH_MESSAGES,
    'icmpv6 type { nd-router-advert, nd-redirect } drop',
    'udp sport { 67, 547 } drop',
    ...fromHosts(lan, 'drop'),
    ...anyOf('arp saddr ip', ofFamily(lan.hosts, 'ipv4'), 'drop'),
    ...ofFamily(lan.hosts, 'ipv6').map(
      (one) => `icmpv6 type nd-neighbor-advert ${ND_TARGET_ADDRESS} ${addressAsHex(one)} drop`,
    ),
    'ether type != arp accept',
    ...lan.guests.map(
      ({ tap }) =>
        `iifname "${tap}" arp saddr ip != 0.0.0.0 limit rate 30/minute update @${CLAIMS} { iifname . arp saddr ip }`,
    ),
  ];
}

/**
 * Rules for packets from guests on a trunk, which are routers. A router may serve DHCP, and forward packets with any
 * address. It still cannot take the address of a host.
 */
function fromRouters({ hosts }: HostLan): string[] {
  return [
    // Drop frames with two tags. n3xd's VLAN bridge checks only the outer tag, and may remove it.
    'vlan type { 8021q, 8021ad } drop',
    'ether type 8021ad drop',
    DROP_SWITCH_MESSAGES,
    // Raw offsets, because nft's names for these fields do not match behind a VLAN tag.
    ...anyOf(`meta protocol arp ${ARP_SENDER}`, ofFamily(hosts, 'ipv4').map(addressAsHex), 'drop'),
    ...ofFamily(hosts, 'ipv6').map((one) => `${NEIGHBOUR_ADVERT} ${ND_TARGET_ADDRESS} ${addressAsHex(one)} drop`),
  ];
}

/**
 * Rules for packets to the guests of a LAN that restricts traffic. They accept answers, DHCP, router advertisements,
 * packets from the hosts, and what the LAN's `allowed` rules permit. The chains `answers` and `allowed` are in
 * rules.ts.
 */
function toGuests(lan: HostLan): string[] {
  const allowed = (lan.allowed ?? []).flatMap(({ from, to, ports }) => {
    const taps = lan.guests.filter(({ mac }) => to?.includes(mac) ?? true).map(({ tap }) => `"${tap}"`);
    const lines = portMatches(ports).flatMap((port) => anyOf('oifname', taps, `${port} goto allowed`));
    return from === undefined ? lines : lines.flatMap((line) => anyOf('ether saddr', from, line));
  });
  return [
    'jump answers',
    'udp sport . udp dport { 67 . 68, 547 . 546 } accept',
    'icmpv6 type nd-router-advert accept',
    ...fromHosts(lan, 'accept'),
    ...allowed,
    'drop',
  ];
}

/** Sets and chains for the table of bridges. */
export function lanRules(lans: readonly HostLan[]): string[] {
  if (lans.length === 0) return [];
  const restricted = lans.filter(({ allowed }) => allowed !== undefined);
  // A rule that applies `verdict` to the taps of a LAN's guests. `side` is `iifname` or `oifname`.
  const atTaps = (side: string, { guests }: HostLan, verdict: string) =>
    anyOf(
      side,
      guests.map(({ tap }) => `"${tap}"`),
      verdict,
    );
  const restrictionRules = restricted.flatMap((lan) => [
    ...atTaps('oifname', lan, `goto to_lan${lans.indexOf(lan)}`),
    ...atTaps('iifname', lan, 'goto allowed'),
  ]);
  // Record the address that a DHCP server gives to each guest.
  const leases = lans
    .flatMap(({ guests }) => guests)
    .map(
      ({ tap, mac }) =>
        `oifname "${tap}" ${DHCP_CLIENT_MAC} 0x${mac.replaceAll(':', '')} limit rate 4/minute burst 20 packets update @${LEASES} { oifname . ${DHCP_OFFERED_ADDRESS} }`,
    );
  return [
    `  set ${LEASES} { typeof oifname . ${DHCP_OFFERED_ADDRESS}; flags dynamic, timeout; timeout 1h; size 65536; }`,
    `  set ${CLAIMS} { type ifname . ipv4_addr; flags dynamic, timeout; timeout 2m; size 65536; }`,
    ...lans.flatMap((lan) => chain(`from_lan${lans.indexOf(lan)}`, lan.trunk ? fromRouters(lan) : fromGuests(lan))),
    ...restricted.flatMap((lan) => chain(`to_lan${lans.indexOf(lan)}`, toGuests(lan))),
    ...chain('leased', leases),
    ...chain(
      'lans_in',
      lans.flatMap((lan) => atTaps('iifname', lan, `goto from_lan${lans.indexOf(lan)}`)),
      'filter hook prerouting priority -200',
    ),
    // Also filter what the host sends, or it would route packets past the rules.
    ...['forward', 'input', 'output'].flatMap((hook) =>
      chain(`lans_${hook}`, restrictionRules, `filter hook ${hook} priority 0`),
    ),
    ...chain(
      'lans_out',
      [
        // Send nothing to the ports that announce guests. The host would answer there, with the MAC of a guest.
        `oifname "${ANNOUNCER_PREFIX}*" drop`,
        // The bridge also floods the other VLANs of its uplink, and some guests ignore tags. Id 0 only gives a priority.
        ...lans.flatMap((lan) => (lan.trunk ? [] : atTaps('oifname', lan, 'vlan id != 0 drop'))),
        `ether type ip udp sport 67 udp dport 68 ${DHCP_OFFERED_ADDRESS} != 0 ${IS_NOT_DHCP_OFFER} goto leased`,
      ],
      'filter hook postrouting priority 0',
    ),
  ];
}
