/**
 * Finds firewall tables of other software, such as Docker, that drop what the host forwards. n3x cannot accept a packet
 * that another table drops, so it can only tell the user.
 */

import { networkInterfaces } from 'node:os';
import type { HostLan, HostNetworks } from '@n3x/core/ports/networks';
import { readFile } from '../../base/disk.ts';
import type { Exec } from '../../base/exec.ts';
import { exists } from '../../base/files.ts';
import { ofFamily } from './addresses.ts';
import { listBridges } from './lan-links.ts';
import { call } from './programs.ts';

/** With the module br_netfilter and these settings, the host's IP firewall also judges packets that only cross a bridge. */
export const BRIDGE_SYSCTLS = {
  ip: 'net.bridge.bridge-nf-call-iptables',
  ip6: 'net.bridge.bridge-nf-call-ip6tables',
} as const;
const TABLE_HEADER = /^table (\S+) (\S+) \{$/;
const FORWARD_POLICY_DROP = /type filter hook forward .*policy drop;/;
const LOOSE_FILTER = /fib saddr (?:\. mark )?(?:oif|check)|rpfilter .*loose/;

/**
 * Returns the tables whose forward chain drops by default, from the output of `nft list chains`. Each is `FAMILY NAME`,
 * as `nft list table` takes it.
 */
export function droppingTables(chains: string): string[] {
  const found = new Set<string>();
  let table = '';
  for (const line of chains.split('\n')) {
    const [, family, name] = TABLE_HEADER.exec(line) ?? [];
    if (family !== undefined) table = `${family} ${name}`;
    else if (FORWARD_POLICY_DROP.test(line)) found.add(table);
  }
  return [...found];
}

/** The text of each chain of a table, by its name. */
export function chainsOf(table: string): Map<string, string> {
  return new Map(table.split(/^\s*chain /m).map((text) => [text.split(' ', 1)[0] ?? '', text]));
}

/** The text of those chains of a table that forwarded packets pass, without the `ignored` ones. */
export function forwardRules(table: string, ignored?: RegExp): string {
  const chains = chainsOf(table);
  const passed = new Set([...chains].flatMap(([name, text]) => (text.includes('hook forward') ? name : [])));
  for (const name of passed)
    for (const [, next = ''] of chains.get(name)?.matchAll(/\b(?:jump|goto) ([\w.-]+)/g) ?? [])
      if (ignored?.test(next) !== true) passed.add(next);
  return [...passed].map((name) => chains.get(name)).join('\n');
}

/** Describes how another firewall blocks guests, for a user. `table` drops the packets, as in `ip filter`. */
interface Hindrance {
  readonly message: string;
  readonly table?: string;
  /** The packets that it must accept. By default, the packets of n3x's links. */
  readonly match?: string;
  /** The sysctl that must be 0, if that is the fix. */
  readonly setting?: string;
  /** Set if turning that sysctl off would break Kubernetes on this host. */
  readonly isNeeded?: true;
}

/** Describes a problem that br_netfilter causes, with its fix. */
function sysctlHindrance(harm: string, setting: string, chains: string): Hindrance {
  if (!/^\s*chain KUBE-/m.test(chains)) return { setting, message: `${harm}: set ${setting} to 0` };
  return { isNeeded: true, message: `${harm}: Kubernetes needs it on this host, so run these VMs on another one` };
}

export async function isSysctlOn(setting: string): Promise<boolean> {
  const file = `/proc/sys/${setting.replaceAll('.', '/')}`;
  return (await exists(file)) && (await readFile(file, 'utf8')).trim() === '1';
}

/** Whether the host forwards a port to a guest on this bridge. */
function hasPorts({ guests }: HostLan, { ports }: HostNetworks): boolean {
  return guests.some(({ addresses }) => ports.some(({ address }) => addresses.includes(address)));
}

/** What br_netfilter does to the host's own bridges; undefined if it does no harm. */
async function harmOnBridges(
  exec: Exec,
  chains: string,
  wanted: HostNetworks,
  family: string,
): Promise<string | undefined> {
  const { lans = [], clusterPorts = [], local, peers } = wanted;
  const lanWithGuests = lans.find(({ guests }) => guests.length > 0);
  const table = droppingTables(chains).find((one) => one.startsWith(`${family} `) || one.startsWith('inet '));
  if (lanWithGuests !== undefined && table !== undefined)
    return `lets table ${table} drop packets of VMs on ${lanWithGuests.bridge}`;
  if (family !== 'ip') return undefined;
  // With br_netfilter, a LAN's rules see the client of a published port as the source, and not the host.
  const restrictedLan = lans.find((lan) => lan.allowed !== undefined && hasPorts(lan, wanted));
  if (restrictedLan !== undefined)
    return `lets the rules of network ${restrictedLan.name} drop packets of published ports`;
  if (clusterPorts.length === 0 || peers.length === 0) return undefined;
  // br_netfilter bridges a packet after its destination is translated. A bridge sends nothing back through the port
  // that it came from, so the packet cannot go on to another host.
  const links = networkInterfaces();
  const bridge = (await listBridges(exec))?.find((name) => links[name]?.some(({ address }) => address === local));
  return bridge && `keeps the ports of the cluster's virtual IP on ${bridge} from reaching other hosts`;
}

/**
 * NixOS drops packets that do not come from where the host would send the answer. With br_netfilter, that hits what a
 * router or another host has routed to a guest. n3x's module makes an exception.
 */
async function reversePathHindrance(
  exec: Exec,
  chains: string,
  { networks, peers }: HostNetworks,
): Promise<Hindrance | undefined> {
  const hasRouter = networks.some(({ external }) => external !== undefined);
  if (!hasRouter && (networks.length < 2 || peers.length === 0)) return undefined;
  for (const part of chains.split(/^(?=table )/m).filter((one) => /chain \S*rpfilter /.test(one))) {
    const [, family = '', name = ''] = TABLE_HEADER.exec(part.split('\n', 1)[0] ?? '') ?? [];
    const { stdout } = await call(exec, ['nft', '--terse', 'list', 'table', family, name]);
    const filters = stdout.split(/^\s*(?=chain )/m).filter((one) => /^chain \S*rpfilter/.test(one));
    // A loose filter asks only for any route back, which a network of n3x has.
    const isHarmless = (rules: string) => rules.includes('n3-br') || (!hasRouter && LOOSE_FILTER.test(rules));
    if (family === 'ip6' || filters.length === 0 || filters.some(isHarmless)) continue;
    const harm = 'through br_netfilter, its reverse path filter may drop packets for VMs from other networks';
    return sysctlHindrance(harm, BRIDGE_SYSCTLS.ip, chains);
  }
  return undefined;
}

/**
 * Checks whether another firewall of the host blocks guests. `chains` is the output of `nft list chains`. Returns
 * undefined if none does.
 */
export async function findHindrance(exec: Exec, chains: string, wanted: HostNetworks): Promise<Hindrance | undefined> {
  const { networks, lans = [], clusterPorts = [] } = wanted;
  for (const [family, setting] of Object.entries(BRIDGE_SYSCTLS)) {
    const harm = (await isSysctlOn(setting)) ? await harmOnBridges(exec, chains, wanted, family) : undefined;
    if (harm !== undefined) return sysctlHindrance(`br_netfilter ${harm}`, setting, chains);
  }
  const filtersBridges = await isSysctlOn(BRIDGE_SYSCTLS.ip);
  const hasPublishedPorts = clusterPorts.length > 0 || lans.some((lan) => hasPorts(lan, wanted));
  for (const table of droppingTables(chains)) {
    if (table.startsWith('ip6 ') && !networks.some(({ subnets }) => ofFamily(subnets, 'ipv6').length > 0)) continue;
    // The table may be gone by now, and is then skipped.
    const { code, stdout } = await call(exec, ['nft', 'list', 'table', ...table.split(' ')]);
    if (code !== 0) continue;
    if (hasPublishedPorts && /^(?:ip|inet) /.test(table) && !/ct stat\w+ dnat/i.test(stdout)) {
      const message = `table ${table} drops packets for published ports: make it accept "ct status dnat"`;
      return { table, message, match: 'ct status dnat' };
    }
    // A table that names n3x's links is assumed to accept their packets. An IP table matters only if the host has
    // networks of n3x.
    if (forwardRules(stdout).includes('n3-') || (networks.length === 0 && !table.startsWith('bridge '))) continue;
    if (table.startsWith('bridge '))
      return { table, message: `table ${table} drops packets between VMs: make it accept those from and to n3-*` };
    const where = filtersBridges ? ', through br_netfilter also between them' : '';
    return {
      table,
      message: `table ${table} drops packets of VMs on networks${where}: make it accept those from and to n3-br*`,
    };
  }
  return filtersBridges ? await reversePathHindrance(exec, chains, wanted) : undefined;
}
