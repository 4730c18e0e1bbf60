/**
 * Generates the firewall tables of carried networks, as input for `nft`.
 *
 * Guests expect their clients at the gateway's address. So each host connects to them from that address, with source ports of
 * its own. The guest sends its answers to the gateway's MAC, and its host turns them to the host with that port.
 */

import { VXLAN_MAX } from '@n3x/core/model/network/network-limits';
import type { Cable, CarriedBridge, Connections } from '@n3x/core/ports/needs';
import { ADMITTED_MARK } from '../network/cluster-ports.ts';
import { byAddress, quoted, TO_NAME_SERVER } from '../network/limit-rules.ts';
import { VXLAN_PORT } from '../network/links.ts';
import { PRIVATE_RANGES } from '../network/outside-rules.ts';
import { anyOf, chain } from '../network/rules.ts';
import { macOf, REACHING_PREFIX } from './carried-links.ts';

export const CARRIED_TABLE = 'n3x_carried';

/** By default, Linux chooses its own source ports below these. */
const PORTS = { first: 61_000, count: 4_536 };
/** In a packet of a VXLAN: its number, and the first bytes of the source MAC of its frame. */
const VNI = '@th,96,24';
const INNER_SOURCE = '@th,176,24';
const IS_REACHING = `& ff:ff:ff:00:00:00 == ${REACHING_PREFIX}:00:00:00`;
const FROM_REACHING_HOST = `ether saddr ${IS_REACHING}`;
/** The headers of IP and TCP, in bytes. */
const HEADERS = { ip: 40, ip6: 60 };

function portsOf({ hostIds }: Connections, hostId: number): string {
  const count = Math.floor(PORTS.count / hostIds.length);
  const first = PORTS.first + count * hostIds.indexOf(hostId);
  return `${first}-${first + count - 1}`;
}

/** `pathMtu` is the largest packet of a guest that reaches another host in one piece. */
function bridgeTable(wanted: Connections, pathMtu: number): string[] {
  const here = wanted.cables.filter(({ hasGuest }) => hasGuest);
  const reached = here.filter(({ gateway }) => gateway !== undefined);
  // Other hosts connect from the gateway's address. In a stand-in's own bridge, its reverse path filter would drop that with
  // br_netfilter. So their packets cross that bridge with the guest's address as their source.
  const inOwnBridge = reached.filter(({ bridge }) => !wanted.bridges.some(({ name }) => name === bridge));
  const turn = (field: string) =>
    wanted.hostIds.map(
      (id) => `${field} ${portsOf(wanted, id)} meta pkttype set host ether daddr set ${macOf(REACHING_PREFIX, id)}`,
    );
  const clamp = (side: string) =>
    Object.entries(HEADERS).flatMap(([type, bytes]) =>
      anyOf(
        side,
        quoted(here.filter(({ remote }) => remote !== undefined).map(({ name }) => name)),
        `ether type ${type} tcp flags syn tcp option maxseg size set ${pathMtu - bytes}`,
      ),
    );
  const flags = 'flags dynamic, timeout; timeout 3m; size 65536;';
  return [
    // The gateway's own name server and its pings may use any number, so these sets tell them from other hosts.
    `  set asked { typeof ip saddr . udp sport . udp dport; ${flags} }`,
    `  set pinged { typeof ip saddr . icmp id; ${flags} }`,
    // The gateway's own connections with such a port. Connections of other hosts need no entry, so they outlive a new table.
    '  set kept { typeof ip saddr . tcp sport . tcp dport; flags dynamic, timeout; timeout 1d; size 262144; }',
    ...chain('by_port', turn('th dport')),
    ...chain('by_id', turn('icmp id')),
    ...chain('answers', [
      'tcp flags & (syn | ack) == syn accept',
      'ip saddr . tcp sport . tcp dport @kept accept',
      `tcp dport >= ${PORTS.first} goto by_port`,
      'ip saddr . udp sport . udp dport @asked goto by_port',
      'icmp type echo-reply ip saddr . icmp id @pinged goto by_id',
    ]),
    ...chain(
      'from',
      reached.map(({ tap, gateway }) => `iifname "${tap}" ip daddr ${gateway} goto answers`),
      'filter hook prerouting priority -190',
    ),
    // With br_netfilter, the host would take the gateway's packets for its own if it has that address too, and translate them.
    ...chain(
      'passing',
      [
        ...anyOf(
          `ether daddr != ${macOf(REACHING_PREFIX, wanted.hostId)} iifname`,
          quoted(here.flatMap(({ name, tap, hasGateway }) => (hasGateway ? [] : [name, tap]))),
          'notrack',
        ),
        ...inOwnBridge.flatMap(({ name, tap, gateway }) => [
          `iifname "${name}" ${FROM_REACHING_HOST} ip saddr ${gateway} ip saddr set ip daddr notrack`,
          `iifname "${tap}" ether daddr ${IS_REACHING} notrack`,
        ]),
      ],
      'filter hook prerouting priority -180',
    ),
    ...chain('questions', [
      'tcp flags syn delete @kept { ip daddr . tcp dport . tcp sport }',
      'meta l4proto udp update @asked { ip daddr . udp dport . udp sport }',
      'icmp type echo-request update @pinged { ip daddr . icmp id }',
    ]),
    ...chain(
      'to',
      [
        ...inOwnBridge.map(({ tap, gateway }) => `oifname "${tap}" ${FROM_REACHING_HOST} ip saddr set ${gateway}`),
        ...anyOf(`${FROM_REACHING_HOST} oifname`, quoted(reached.map(({ tap }) => tap)), 'goto questions'),
        ...reached.map(
          ({ tap, gateway }) =>
            `oifname "${tap}" ip saddr ${gateway} tcp sport >= ${PORTS.first} update @kept { ip daddr . tcp dport . tcp sport }`,
        ),
      ],
      'filter hook postrouting priority 0',
    ),
    ...chain('across', [...clamp('iifname'), ...clamp('oifname')], 'filter hook forward priority -10'),
  ];
}

/** Only the other end sends into a cable, so a host that is behind cannot answer as the gateway too. */
function cableRules({ peers }: Connections, { vni, remote, hasGuest }: Cable): string[] {
  const ofCable = `udp dport ${VXLAN_PORT} ${VNI} ${vni}`;
  const isReaching = `${INNER_SOURCE} 0x${REACHING_PREFIX.replaceAll(':', '')}`;
  // A user without networks of n3x has had no reason to open the port.
  const admit = `meta mark set ${ADMITTED_MARK} accept`;
  return [
    ...byAddress('saddr', remote === undefined ? [] : [remote], `${ofCable} ${admit}`),
    ...byAddress('saddr', hasGuest ? peers : [], `${ofCable} ${isReaching} ${admit}`),
    `${ofCable} drop`,
  ];
}

/** What a stand-in routes for the guests on one bridge: no more than their origin did. */
function standInRules({ name, gateway }: CarriedBridge): string[] {
  const from = `iifname "${name}"`;
  const limits = {
    none: [`${from} reject`],
    internet: [`${from} ${TO_NAME_SERVER} accept`, `${from} ip daddr ${PRIVATE_RANGES} reject`],
    any: [],
  };
  return [
    ...anyOf(`${from} oifname`, quoted(gateway?.routesTo ?? []), 'accept'),
    `${from} oifname "n3-*" reject`,
    `${from} meta nfproto ipv6 reject`,
    ...limits[gateway?.outside ?? 'none'],
  ];
}

function routedTable(wanted: Connections): string[] {
  const { cables, bridges, peers, hostId } = wanted;
  const standIns = bridges.filter(({ gateway }) => gateway !== undefined);
  const standInNames = quoted(standIns.map(({ name }) => name));
  const reaching = cables.filter(({ reaches }) => reaches !== undefined);
  // No guest has a reason to address these links of the host.
  const quiet = quoted([
    ...bridges.filter(({ gateway }) => gateway === undefined).map(({ name }) => name),
    ...reaching.filter(({ bridge }) => bridge === undefined).map(({ name }) => name),
  ]);
  const hostOnly = quoted(standIns.filter(({ gateway }) => gateway?.outside === undefined).map(({ name }) => name));
  const confined = quoted(standIns.filter(({ gateway }) => gateway?.outside !== 'any').map(({ name }) => name));
  const isService = 'meta l4proto != { icmp, icmpv6 } th dport != { 53, 67 }';
  const established = 'ct state established,related accept';
  // `nix/module.nix` exempts these bridges from NixOS's reverse path filter. A forged packet may match a connection, so this
  // comes first. `fib` passes DHCP requests and IPv6's probes, which have no source yet.
  const checkSource = anyOf('iifname', quoted(bridges.map(({ name }) => name)), 'fib saddr . iif oif missing drop');
  return [
    ...chain(
      'from',
      [
        ...checkSource,
        // Only hosts send into a VXLAN, even if a guest's subnet has the address of one.
        `iifname "n3-br*" udp dport ${VXLAN_PORT} drop`,
        ...cables.flatMap((cable) => cableRules(wanted, cable)),
        established,
        ...anyOf('iifname', quiet, 'drop'),
        // The host's name server would lead outside.
        ...anyOf('iifname', hostOnly, `${TO_NAME_SERVER} reject`),
        // A guest that is kept from the LAN is kept from this host's services too.
        ...anyOf('iifname', confined, `${isService} reject`),
        ...anyOf('meta nfproto ipv6 iifname', standInNames, `${isService} reject`),
      ],
      'filter hook input priority -6',
    ),
    // The guest's packet inside would inherit the mark.
    ...chain(
      'admitted',
      [`udp dport ${VXLAN_PORT} meta mark ${ADMITTED_MARK} meta mark set 0`],
      'filter hook input priority 1000',
    ),
    ...chain(
      'routed',
      [
        // With br_netfilter, the packets that only cross a bridge come here too.
        ...anyOf(
          'iifname . oifname',
          bridges.map(({ name }) => `"${name}" . "${name}"`),
          'accept',
        ),
        // NAT would give a guest's packet the address of its host, and other hosts would take it for one of a cable.
        ...byAddress('daddr', peers, `udp dport ${VXLAN_PORT} ${VNI} > ${VXLAN_MAX >> 1} drop`),
        ...checkSource,
        established,
        ...anyOf('iifname', quiet, 'drop'),
        ...standIns.flatMap(standInRules),
        ...anyOf('ct status & dnat == 0 oifname', standInNames, 'drop'),
      ],
      'filter hook forward priority -6',
    ),
    ...chain(
      'out',
      [
        // With br_netfilter, what only crosses a bridge comes here too, without the link by which it came in.
        'meta iif 0 fib saddr type != local accept',
        ...reaching.map(
          ({ name, bridge = name, gateway }) =>
            `oifname "${bridge}" meta l4proto { tcp, udp, icmp } snat ip to ${gateway}:${portsOf(wanted, hostId)}`,
        ),
        // Servers such as NFS take a port below 1024 for the word of the host's root.
        ...anyOf('oifname != "n3-br*" iifname', standInNames, 'meta l4proto { tcp, udp } masquerade to :1024-65535'),
        ...anyOf('oifname != "n3-br*" iifname', standInNames, 'masquerade'),
      ],
      'nat hook postrouting priority 99',
    ),
  ];
}

export function carriedTables(wanted: Connections, pathMtu: number): string {
  const bodies = { bridge: bridgeTable(wanted, pathMtu), inet: routedTable(wanted) };
  return `${Object.entries(bodies)
    .flatMap(([family, lines]) => [`table ${family} ${CARRIED_TABLE} {`, ...lines, '}'])
    .join('\n')}\n`;
}
