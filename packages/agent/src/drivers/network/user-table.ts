/**
 * Generates the firewall table for guests with user networking. Their hypervisor opens their connections as a program of
 * the host, so the table filters the host's output by the control group of each socket.
 */
import { createHash } from 'node:crypto';
import { OWN_PORTS } from '@n3x/core/model/network/own-ports';
import { projectOf } from '@n3x/core/model/vm/vm-name';
import { type HostNetworks, NO_LIMITS } from '@n3x/core/ports/networks';
import { ofFamily } from './addresses.ts';
import type { GroupMatch } from './control-groups.ts';
import {
  ACCEPT_OPEN_TCP,
  acceptTo,
  byAddress,
  closedLanRules,
  closedNetworkRules,
  ownPortRules,
  quoted,
  TO_NAME_SERVER,
  TUNNEL_MARK,
} from './limit-rules.ts';
import { VXLAN_PORT } from './links.ts';
import { bridgeAddresses, placeViews, userNameServer } from './name-views.ts';
import { anyOf, chain } from './rules.ts';
import { removalScript } from './saved-tables.ts';
import type { Surroundings } from './surroundings.ts';

const LOOPBACK = ['127.0.0.0/8', '::1'];
/** The addresses of systemd-resolved, which knows the names of all VMs. */
const RESOLVED = ['127.0.0.53', '127.0.0.54'];
const FLANNEL_PORT = 8472;
const REFUSE = 'goto refuse';

/** A guest whose hypervisor runs, or is about to. */
export interface FilteredGuest {
  readonly name: string;
  readonly uid: string;
  readonly group: GroupMatch;
}

export interface UserTableInput {
  readonly table: string;
  readonly wanted: HostNetworks;
  readonly surroundings: Surroundings;
  readonly guests: readonly FilteredGuest[];
  /** The user id of all hypervisors. Undefined if they run as n3xd's user. */
  readonly owner: number | undefined;
}

export interface UserTable {
  /** An unused chain that is named after a hash of the table. It shows whether the host has exactly this one. */
  readonly chain: string;
  /** Replaces the table. It fails once one of its control groups is gone. */
  readonly text: string;
  /** A stand-in that names no control group, and so always loads. It limits every process of the hypervisors' user. */
  readonly standIn: string;
}

/** The chains for what no guest may reach. */
function commonChains({ wanted, surroundings }: UserTableInput): string[] {
  const withPorts = { ...wanted, limits: wanted.limits ?? { ...NO_LIMITS, ports: OWN_PORTS } };
  return [
    ...chain('refuse', ['meta l4proto tcp reject with tcp reset', 'drop']),
    ...chain('host', [
      // The hypervisor asks the host's name server for its guest, wherever that is.
      ...byAddress('daddr', LOOPBACK, `${TO_NAME_SERVER} accept`),
      ...byAddress('daddr', surroundings.resolvers, `${TO_NAME_SERVER} accept`),
      ...byAddress('daddr', [...LOOPBACK, ...bridgeAddresses(wanted.networks)], REFUSE),
      // A guest can send from the socket of a published port.
      `udp sport < 1024 ${REFUSE}`,
      ...closedNetworkRules({ ...surroundings, resolvers: [] }, REFUSE),
      ...ownPortRules(withPorts, ['fib daddr type { local, broadcast, multicast }'], REFUSE),
    ]),
    ...chain('rest', [`oifname "n3-br*" ${REFUSE}`, ...closedLanRules(wanted, REFUSE), 'accept']),
    ...chain('stranger', ['jump host', 'goto rest']),
  ];
}

/** Rules that send a packet of each guest to the chain that `targetOf` names. */
function byGroup(map: string, guests: readonly FilteredGuest[], targetOf: (guest: FilteredGuest) => string) {
  const elements = guests.map((guest) => `"${guest.group.path}" : goto ${targetOf(guest)}`);
  const levels = new Set(guests.flatMap(({ group }) => group.levels));
  return {
    lines: anyOf(`  map ${map} { type cgroupsv2 : verdict; elements =`, elements, '}'),
    rules: [...levels].map((level) => `socket cgroupv2 level ${level} vmap @${map}`),
  };
}

/** The chains that lead queries for a server that knows all VMs to the name server of the guest's project. */
function nameChains({ wanted, surroundings, guests }: UserTableInput): string[] {
  const server = userNameServer(wanted);
  const views = placeViews(wanted);
  const portOf = ({ name }: FilteredGuest) => views.find(({ vms }) => vms.includes(name))?.port;
  const askers = guests.filter((guest) => portOf(guest) !== undefined);
  if (server === undefined || askers.length === 0) return [];
  const { lines, rules } = byGroup('askers', askers, (guest) => `view${portOf(guest)}`);
  const own = ofFamily(bridgeAddresses(wanted.networks), 'ipv4');
  const knowAll = [...RESOLVED, ...surroundings.resolvers.filter((one) => own.includes(one))];
  return [
    ...[...new Set(askers.map(portOf))].flatMap((port) =>
      chain(`view${port}`, [`meta l4proto { tcp, udp } dnat ip to ${server}:${port}`]),
    ),
    ...lines,
    ...chain('queries', rules),
    ...chain('names', anyOf('ip daddr', knowAll, `${TO_NAME_SERVER} goto queries`), 'nat hook output priority -101'),
  ];
}

/** The chain for all output of the host. It comes before NAT, so a published port is just a port of the host. */
function outputChain({ wanted: { networks }, surroundings }: UserTableInput, guestRules: readonly string[]): string[] {
  const tunnelRules = [
    `udp dport ${VXLAN_PORT} meta mark ${TUNNEL_MARK} accept`,
    `oifname "n3-br*" meta mark 0 meta mark set ${TUNNEL_MARK}`,
  ];
  const rules = [...(networks.length === 0 ? [] : tunnelRules), ACCEPT_OPEN_TCP, 'ct direction reply accept'];
  // Only after the NAT of Kubernetes is it known that a packet for a port of the host leads to a pod on another one.
  const toPods = anyOf('oifname', quoted(surroundings.flannelLinks), `meta mark set ${TUNNEL_MARK}`);
  if (toPods.length > 0) rules.unshift(`udp dport ${FLANNEL_PORT} meta mark ${TUNNEL_MARK} accept`);
  return [
    ...chain('from', [...rules, ...guestRules], 'filter hook output priority -150'),
    ...(toPods.length === 0 ? [] : chain('pods', toPods, 'filter hook postrouting priority 200')),
  ];
}

export function userTableOf(input: UserTableInput): UserTable {
  const { table, wanted, guests, owner } = input;
  const { projects, userGuests } = wanted.limits ?? NO_LIMITS;
  // Guests with the same rules share a chain.
  const chains = new Map<string, string>();
  const chainOf = ({ name, uid }: FilteredGuest) => {
    const open = projects.find((project) => project.name === projectOf(name))?.open ?? [];
    const allowed = userGuests.find((guest) => guest.uid === uid)?.allowed ?? [];
    const rules = ['jump host', ...byAddress('daddr', open, 'accept'), ...acceptTo(allowed), 'goto rest'].join('\n');
    const known = chains.get(rules) ?? `guests${chains.size}`;
    chains.set(rules, known);
    return known;
  };
  const { lines, rules } = byGroup('guests', guests, chainOf);
  const common = commonChains(input);
  const body = [
    ...common,
    ...[...chains].flatMap(([text, name]) => chain(name, text.split('\n'))),
    ...lines,
    ...outputChain(input, rules),
    ...nameChains(input),
  ];
  const content = JSON.stringify([body, guests.map(({ group }) => group.id)]);
  const hashChain = `made_${createHash('sha256').update(content).digest('hex').slice(0, 16)}`;
  const script = (all: readonly string[]) =>
    `${removalScript('inet', table)}table inet ${table} {\n${all.join('\n')}\n}\n`;
  const byOwner = owner === undefined ? [] : [`meta skuid ${owner} goto stranger`];
  return {
    chain: hashChain,
    text: script([...chain(hashChain, ['return']), ...body]),
    standIn: script([...common, ...outputChain(input, byOwner)]),
  };
}
