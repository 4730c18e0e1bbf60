/**
 * Lets a host route IPv4 for its guests, and for nobody else.
 *
 * n3xd leaves `net.ipv4.ip_forward` to the admin, and switches single links instead. It gives them the value 2, which
 * the kernel treats like 1. So the kernel itself records which links forward only for n3x, and the firewall guards just
 * those. When the admin or Docker sets `ip_forward`, the kernel writes 1 to all links, and the guard ends.
 */

import { join } from 'node:path';
import type { HostNetworks } from '@n3x/core/ports/networks';
import { writeFile } from '../../base/disk.ts';
import type { Exec } from '../../base/exec.ts';
import { namesIn, readIfThere, unlessMissing } from '../../base/files.ts';
import { ofFamily } from './addresses.ts';
import type { GuardedLink } from './limit-rules.ts';
import { CARRIED_MARK, type FoundLinks, LINK_PREFIX, type Link, namesOf } from './links.ts';
import { call } from './programs.ts';
import { TABLE } from './tables.ts';

const OFF = '0';
const FOR_GUESTS = '2';
/** Stands for `net.ipv4.ip_forward`. */
const ALL = 'all';
const REDIRECTS = '/proc/sys/net/ipv4/conf/all/accept_redirects';
/** Where admins configure forwarding: the files and folders of sysctl.d(5) and systemd.network(5). */
const SETTINGS = {
  files: ['/etc/sysctl.conf', '/etc/systemd/networkd.conf'],
  folders: ['/etc', '/run', '/usr/lib', '/usr/local/lib']
    .map((root) => `${root}/sysctl.d`)
    .concat('/etc/systemd/network', '/run/systemd/network'),
};
const ASKS_FOR_FORWARDING =
  /^\s*(?:-?net[./]ipv4[./](?:ip_forward|conf[./]\S+[./]forwarding)|IP(?:v4Forwarding|Forward|Masquerade))\s*=\s*(?:[1-9]|yes|true|on|ipv4|both)/m;

function fileOf(link: string): string {
  return `/proc/sys/net/ipv4/conf/${link}/forwarding`;
}

/** The setting of a link. Undefined if the link is gone. */
async function settingOf(link: string): Promise<string | undefined> {
  return (await readIfThere(fileOf(link)))?.trim();
}

/** Whether the host is a gateway or forwards ports. */
function needsForwarding({ networks, ports, clusterPorts = [], standIns }: HostNetworks): boolean {
  const isGateway = networks.some(({ gateways }) => ofFamily(gateways, 'ipv4').length > 0);
  return isGateway || standIns !== undefined || ports.length + clusterPorts.length > 0;
}

function isTap({ linkinfo }: Link): boolean {
  return linkinfo?.info_kind === 'tun' && linkinfo.info_data?.['type'] === 'tap';
}

/** Whether a link is the routed tap of a guest. The tap of a VPN has a subnet, and does not belong to microvm.nix. */
function isRoutedTap(link: Link): boolean {
  const isOfGuest = link.linkinfo?.info_data?.['user'] === 'microvm' || link.addr_info?.[0]?.prefixlen === 32;
  return isTap(link) && link.master === undefined && isOfGuest;
}

/** The routed taps of guests, also of those that n3x does not manage. */
export function routedTaps({ links }: FoundLinks): string[] {
  return [...links].flatMap(([name, link]) => (isRoutedTap(link) && !name.startsWith(LINK_PREFIX) ? name : []));
}

/** The host's own links on which it may get packets to route. */
function routingLinks({ links }: FoundLinks): GuardedLink[] {
  const hasOnlyTaps = (bridge: string) => {
    const ports = [...links.values()].filter(({ master }) => master === bridge);
    return ports.length > 0 && ports.every((one) => isTap(one) || one.ifalias?.startsWith(CARRIED_MARK));
  };
  return [...links]
    .filter(([name, { addr_info = [] }]) => {
      const hasIpv4 = addr_info.some(({ local }) => local?.includes('.'));
      return hasIpv4 && name !== 'lo' && !name.startsWith(LINK_PREFIX);
    })
    .map(([name, link]) => {
      const isBridge = link.linkinfo?.info_kind === 'bridge';
      return { name, isBridge, hasOnlyGuests: isBridge ? hasOnlyTaps(name) : isRoutedTap(link) };
    });
}

/** The links that forward, or are about to, only for n3x. The firewall must guard them before they are switched on. */
export async function linksToGuard(found: FoundLinks, wanted: HostNetworks): Promise<GuardedLink[]> {
  if (!needsForwarding(wanted)) return [];
  const guarded: GuardedLink[] = [];
  for (const link of routingLinks(found)) {
    if ([OFF, FOR_GUESTS].includes((await settingOf(link.name)) ?? '')) guarded.push(link);
  }
  return guarded;
}

async function change(links: readonly string[], from: string, to: string): Promise<void> {
  for (const link of links) if ((await settingOf(link)) === from) await unlessMissing(writeFile(fileOf(link), to));
}

/** Switches forwarding on for the `guarded` links and n3x's bridges, if the host needs it. */
export async function startForwarding(wanted: HostNetworks, guarded: readonly { name: string }[]): Promise<void> {
  if (!needsForwarding(wanted)) return;
  const bridges = wanted.networks.map((network) => namesOf(network).bridge);
  await change([...guarded.map(({ name }) => name), ...bridges], OFF, FOR_GUESTS);
}

/** Switches forwarding off where n3xd has switched it on, except on the `guarded` links and n3x's bridges. */
export async function endForwarding({ links }: FoundLinks, guarded: readonly { name: string }[]): Promise<void> {
  const others = [...links].filter(
    ([name, { master }]) =>
      master === undefined && !name.startsWith(LINK_PREFIX) && !guarded.some((one) => one.name === name),
  );
  await change(
    others.map(([name]) => name),
    FOR_GUESTS,
    OFF,
  );
}

/** Whether anything but n3x gives a sign that it needs the host to route. `ruleset` is from `nft list ruleset`. */
async function othersRoute(found: FoundLinks, ruleset: string): Promise<boolean> {
  const foreign = ruleset.split(/^(?=table )/m).filter((table) => !/^table \w+ n3x/.test(table));
  if (foreign.some((table) => /masquerade|snat|dnat to|hook forward.*policy accept;\s+[^\s}]/i.test(table)))
    return true;
  if ((await readIfThere('/proc/self/net/ip_tables_names'))?.includes('nat') === true) return true;
  // A VPN, or a guest with a routed tap or a container with a routed veth.
  const leadsElsewhere = [...found.links.values()].some(
    ({ master, linkinfo, addr_info = [] }) =>
      master === undefined &&
      (['tun', 'wireguard'].includes(linkinfo?.info_kind ?? '') ||
        (linkinfo?.info_kind === 'veth' && addr_info.length === 0)),
  );
  if (leadsElsewhere || routingLinks(found).some(({ hasOnlyGuests }) => hasOnlyGuests)) return true;
  const files = [...SETTINGS.files];
  for (const folder of SETTINGS.folders) {
    const names = (await namesIn(folder)).filter((name) => /\.(?:conf|network)$/.test(name));
    files.push(...names.map((name) => join(folder, name)));
  }
  for (const file of files) if (ASKS_FOR_FORWARDING.test((await readIfThere(file)) ?? '')) return true;
  return false;
}

/**
 * n3xd 0.5.0 and older set `ip_forward` itself. If the host still has their tables, and nothing else seems to need that
 * setting, this replaces it with the setting of single links. Returns whether it did. A reboot has the same effect.
 */
export async function takeBackForwarding(exec: Exec, found: FoundLinks, wanted: HostNetworks): Promise<boolean> {
  if (!needsForwarding(wanted) || (await settingOf(ALL)) === OFF) return false;
  const hasChain = async (name: string) =>
    (await call(exec, ['nft', '--terse', 'list', 'chain', 'inet', TABLE, name])).code === 0;
  // Their tables lack the chain `leaving`.
  if (!(await hasChain('routed')) || (await hasChain('leaving'))) return false;
  const ruleset = await call(exec, ['nft', '--terse', 'list', 'ruleset']);
  if (ruleset.code !== 0 || (await othersRoute(found, ruleset.stdout))) return false;
  const redirects = await readIfThere(REDIRECTS);
  await writeFile(fileOf(ALL), OFF);
  await startForwarding(wanted, routingLinks(found));
  // The kernel has switched this on, whatever the admin had chosen.
  if (redirects !== undefined) await writeFile(REDIRECTS, redirects);
  return true;
}
