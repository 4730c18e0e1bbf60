/** Hosts on the internet with a VPN between them. While a host's VPN is down, it finds the others at their public addresses. */
import type { LoopInput } from '@n3x/core/loop/input';
import type { ReportedPath } from '@n3x/core/model/host/paths';

export type HostInfo = Extract<LoopInput, { type: 'hostInfo' }>;

/** A host's address is one of these with its id. */
export const PUBLIC_PREFIX = '192.0.2.';
export const VPN_PREFIX = '10.44.0.';

/** What a daemon knows of its host. `unknown`: it has just started, and has not looked for its paths yet. */
export function withPaths(
  info: HostInfo,
  id: number,
  ids: readonly number[],
  vpn: 'up' | 'down' | 'unknown',
): HostInfo {
  const prefix = vpn === 'down' ? PUBLIC_PREFIX : VPN_PREFIX;
  const own = [...new Set([PUBLIC_PREFIX, prefix])].map((one) => `/ip4/${one}${id}/tcp/7420`);
  const addresses = [...info.addresses, ...own];
  if (vpn === 'unknown') return { ...info, addresses };
  const end = { link: vpn === 'up' ? 'wg0' : 'eth0', source: `${prefix}${id}`, mtu: 1420 };
  const kind = vpn === 'up' ? 'tunnel' : 'routed';
  const peers = ids
    .filter((hostId) => hostId !== id)
    .map((hostId): ReportedPath => ({ ...end, kind, hostId, address: `${prefix}${hostId}` }));
  return { ...info, addresses, facts: { ...info.facts, paths: { peers, tunnels: vpn === 'up' ? [end] : [] } } };
}
