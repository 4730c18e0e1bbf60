/** Where clients reach a forwarded port. */
import type { Host } from '../../model/host/host.ts';
import type { ClusterState } from '../state/state.ts';

/**
 * Returns `ADDRESS:PORT` on the virtual IP, or else on the VM's host. Only IPv4 is forwarded. Undefined if there is no
 * such address.
 */
export function portAddress(
  state: ClusterState,
  host: Host | undefined,
  { hostPort, clusterPort }: { readonly hostPort: number; readonly clusterPort?: number | undefined },
): string | undefined {
  const virtualIp = state.cluster?.settings.address;
  if (clusterPort !== undefined && virtualIp !== undefined && !virtualIp.includes(':'))
    return `${virtualIp}:${clusterPort}`;
  const own = host?.addresses.flatMap((one) => /^\/(?:ip4|dns4?)\/([^/]+)/.exec(one)?.[1] ?? []) ?? [];
  const address = own.find((one) => !one.startsWith('127.')) ?? own[0];
  return address && `${address}:${hostPort}`;
}
