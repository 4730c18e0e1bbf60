/**
 * Chooses the addresses between which two hosts carry the traffic of guests and mirrors. That traffic is not encrypted,
 * so two hosts that have talked through a VPN keep to it, even while they find each other without it.
 */
import type { ClusterState } from '../../machine/state/state.ts';
import type { Host } from '../../model/host/host.ts';
import { type HostPaths, PATH_KINDS, PATHS_MAX, type ReportedPath } from '../../model/host/paths.ts';
import { FAMILIES, type Family, parseAddress } from '../../model/network/ip.ts';
import type { HostNetworks, Underlay } from '../../ports/networks.ts';

/** How one host reaches another. The other host has the same two addresses, swapped. */
export interface Path {
  readonly source: string;
  readonly address: string;
  /** The VPN's link on this host. The traffic must not leave through any other. */
  readonly tunnel?: string;
  /** Its largest packet in bytes, if a host has reported that. */
  readonly mtu?: number;
}

/** What the reports of all hosts say about the cluster. */
interface Layout {
  readonly spansVpn: boolean;
  /** Whether some hosts reach each other only over IPv6. A VXLAN has one IP version, so all hosts then use that. */
  readonly needsIpv6: boolean;
}

function familyOf(address: string): Family {
  return address.includes(':') ? 'ipv6' : 'ipv4';
}

/**
 * Returns the first IP address of a host by which others can reach it. Its `addresses` are texts such as
 * `/ip4/192.0.2.1/...`.
 */
export function addressOf({ addresses }: Host, family: Family): string | undefined {
  const protocol = family === 'ipv4' ? 'ip4' : 'ip6';
  for (const text of addresses) {
    const [, kind, address = ''] = text.split('/');
    const isLocalOnly = address.startsWith('127.') || address === '::1' || address.startsWith('fe80:');
    if (kind === protocol && !isLocalOnly && parseAddress(address)?.family === family) return address;
  }
  return undefined;
}

function announces({ addresses }: Host, address: string): boolean {
  return addresses.some((text) => text.split('/')[2] === address);
}

function reportsOf(host: Host): readonly ReportedPath[] {
  return host.facts?.paths?.peers ?? [];
}

/** The address from which a host talks with others outside of VPNs, or else its first one. */
function usualAddress(host: Host, family: Family): string | undefined {
  const used = reportsOf(host).find(
    ({ kind, source }) => kind !== 'tunnel' && familyOf(source) === family && announces(host, source),
  );
  return used?.source ?? addressOf(host, family);
}

/** A host's address on a VPN. One that it has used comes first, and is known even while the VPN is down. */
function tunnelOf(host: Host, family: Family): HostPaths['tunnels'][number] | undefined {
  const used = reportsOf(host).filter(({ kind }) => kind === 'tunnel');
  return [...used, ...(host.facts?.paths?.tunnels ?? [])].find(({ source }) => familyOf(source) === family);
}

function layoutOf(state: ClusterState): Layout {
  let spansVpn = false;
  let needsIpv6 = false;
  for (const host of state.hosts()) {
    for (const { hostId, kind, address } of reportsOf(host)) {
      if (state.host(hostId) === undefined) continue;
      spansVpn ||= kind === 'tunnel';
      needsIpv6 ||= kind !== 'lan' && familyOf(address) === 'ipv6';
    }
  }
  // One such pair must not cut off the hosts that have only IPv4.
  return {
    spansVpn,
    needsIpv6: needsIpv6 && [...state.hosts()].every((host) => addressOf(host, 'ipv6') !== undefined),
  };
}

/** The report of `by` about its path to `about`, unless an address has changed since. */
function reportOn(by: Host, about: Host): ReportedPath | undefined {
  const report = reportsOf(by).find(({ hostId }) => hostId === about.id);
  // Hosts do not announce their addresses on a VPN that is down.
  const isCurrent =
    report && (report.kind === 'tunnel' || (announces(by, report.source) && announces(about, report.address)));
  return isCurrent ? report : undefined;
}

/** Chooses between the reports of both ends, so that each end comes to the same result. */
function betterReport(from: Host, to: Host, own?: ReportedPath, theirs?: ReportedPath): ReportedPath | undefined {
  if (own === undefined || theirs === undefined) return own ?? theirs;
  const isPresent = (report: ReportedPath, by: Host, about: Host) =>
    announces(by, report.source) && announces(about, report.address);
  const preference =
    PATH_KINDS.indexOf(theirs.kind) - PATH_KINDS.indexOf(own.kind) ||
    Number(isPresent(own, from, to)) - Number(isPresent(theirs, to, from)) ||
    // A VXLAN without a fixed source takes that of the route. So prefer the pair that has the sources of both routes.
    Number(own.address === theirs.source) - Number(theirs.address === own.source) ||
    to.id - from.id;
  return preference > 0 ? own : theirs;
}

/** Returns the path for hosts that have not talked with each other, as two agents of a large cluster. */
function inferredPath(from: Host, to: Host, family: Family, prefersVpn: boolean): Path | undefined {
  const own = tunnelOf(from, family);
  const theirs = tunnelOf(to, family);
  if (prefersVpn && own !== undefined && theirs !== undefined)
    return { source: own.source, address: theirs.source, tunnel: own.link, mtu: Math.min(own.mtu, theirs.mtu) };
  // A new host may be behind that VPN. Wait for its report, because its first address may be a public one.
  if ((own ?? theirs) !== undefined && (reportsOf(from).length === 0 || reportsOf(to).length === 0)) return undefined;
  const source = usualAddress(from, family);
  const address = usualAddress(to, family);
  return source === undefined || address === undefined ? undefined : { source, address };
}

/** Returns the path in one IP version, or without `wanted` in the version in which the hosts talk. */
function findPath(from: Host, to: Host, { spansVpn }: Layout, wanted?: Family): Path | undefined {
  const own = reportOn(from, to);
  const theirs = reportOn(to, from);
  const best = betterReport(from, to, own, theirs);
  if (best === undefined) {
    const family = wanted ?? FAMILIES.find((one) => addressOf(from, one) && addressOf(to, one)) ?? 'ipv4';
    return inferredPath(from, to, family, spansVpn);
  }
  if (wanted !== undefined && familyOf(best.address) !== wanted) {
    const other = inferredPath(from, to, wanted, spansVpn);
    return best.kind === 'tunnel' && other?.tunnel === undefined ? undefined : other;
  }
  const [source, address] = best === own ? [best.source, best.address] : [best.address, best.source];
  const mtu = Math.min(...[own, theirs].flatMap((one) => (one?.kind === best.kind ? one.mtu : [])));
  if (best.kind !== 'tunnel') return { source, address, mtu };
  // A host that has not named its link yet could not keep the traffic on it.
  if (from.facts?.paths === undefined || to.facts?.paths === undefined) return undefined;
  const end = own?.kind === 'tunnel' ? own : from.facts?.paths?.tunnels.find((one) => one.source === source);
  return { source, address, mtu, ...(end && { tunnel: end.link }) };
}

function vxlanFamily(host: Host, { needsIpv6 }: Layout): Family {
  return needsIpv6 || addressOf(host, 'ipv4') === undefined ? 'ipv6' : 'ipv4';
}

/** Returns a function that finds the path from a host to another. Without a family, it takes any IP version. */
export function pathsFrom(state: ClusterState, from: Host): (to: Host, family?: Family) => Path | undefined {
  const layout = layoutOf(state);
  return (to, family) => findPath(from, to, layout, family);
}

/** The address at which the VXLANs of `from` reach `to`. Undefined while there is none that is safe to use. */
export function peerAddress(state: ClusterState, from: Host, to: Host): string | undefined {
  const layout = layoutOf(state);
  return findPath(from, to, layout, vxlanFamily(from, layout))?.address;
}

/** Returns a host's own address and those of its peers, for its VXLANs. */
export function underlayOf(state: ClusterState, self: Host): Underlay {
  const layout = layoutOf(state);
  const family = vxlanFamily(self, layout);
  const paths = [...state.hosts()].flatMap((to) =>
    to.id === self.id ? [] : (findPath(self, to, layout, family) ?? []),
  );
  const sources = new Set(paths.map(({ source }) => source));
  const pathMtu = Math.min(...paths.flatMap(({ mtu }) => mtu ?? []));
  return {
    local: sources.size === 1 ? paths[0]?.source : usualAddress(self, family),
    peers: paths.map(({ address }) => address).sort(),
    ...(sources.size > 1 && { hasManySources: true }),
    ...(Number.isFinite(pathMtu) && { pathMtu }),
  };
}

/** Returns the addresses of other hosts that this host must reach only through a VPN, each with the VPN's link. */
export function tunnelPeersOf(state: ClusterState, self: Host): NonNullable<HostNetworks['tunnelPeers']> {
  if (FAMILIES.every((family) => tunnelOf(self, family) === undefined)) return [];
  const pathTo = pathsFrom(state, self);
  return [...state.hosts()].flatMap((to) =>
    FAMILIES.flatMap((family) => {
      const path = to.id === self.id ? undefined : pathTo(to, family);
      return path?.tunnel === undefined ? [] : { address: path.address, link: path.tunnel };
    }),
  );
}

/**
 * Returns the paths that a host reports: those that it has `found`, and from its last report those to hosts that it
 * does not reach now. Only a LAN, a VPN or the setting `network.cluster` replaces a path through a VPN.
 */
export function keptPaths(state: ClusterState, host: Host, found: HostPaths | undefined): { paths?: HostPaths } {
  if (found === undefined) return host.facts?.paths === undefined ? {} : { paths: host.facts.paths };
  const isAllowed = ({ link }: ReportedPath) => (found.chosenLink ?? link) === link;
  const byHost = new Map(reportsOf(host).flatMap((path) => (isAllowed(path) ? [[path.hostId, path] as const] : [])));
  for (const path of found.peers) {
    if (path.kind !== 'routed' || byHost.get(path.hostId)?.kind !== 'tunnel') byHost.set(path.hostId, path);
  }
  const peers = [...byHost.values()]
    .filter(({ hostId }) => state.host(hostId) !== undefined)
    .sort((a, b) => Number(b.kind === 'tunnel') - Number(a.kind === 'tunnel') || a.hostId - b.hostId)
    .slice(0, PATHS_MAX)
    .sort((a, b) => a.hostId - b.hostId);
  return peers.length + found.tunnels.length === 0 ? {} : { paths: { ...found, peers } };
}
