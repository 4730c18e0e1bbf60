/** Generates the iPXE scripts that a boot server sends to machines. */

import { bootServers, type Serving } from '@n3x/core/machine/netboot/images';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { Host } from '@n3x/core/model/host/host';
import { storeHashOf } from '@n3x/core/model/netboot/boot-image';

/** Maximum number of boot servers on a kernel's command line, and of addresses of each. */
const SERVERS_MAX = 3;
const ADDRESSES_MAX = 2;

/** The first script. It makes iPXE request the real one, with its MAC and architecture in the URL. */
export const FIRST_SCRIPT = `#!ipxe\nchain --replace --autofree /boot/\${netX/mac:hexhyp}/\${buildarch}\n`;
/** Boots from the local disk. It exits with 1, because UEFI tries its next boot device only after a failure. */
export const DISK_SCRIPT = '#!ipxe\nexit 1\n';

/** The addresses of a boot server, with its key. */
export function serverAddresses({ addresses, peerId }: Host): string[] {
  return addresses.slice(0, ADDRESSES_MAX).map((address) => `${address}/p2p/${peerId}`);
}

/**
 * Returns the kernel parameters that name an installer's boot servers, this host first. `reachedAddress` is the IP address at
 * which the machine reached this host.
 */
export function installerParams(state: ClusterState, hostId: number, reachedAddress: string): string[] {
  const servers = bootServers(state).sort((a, b) => Number(b.id === hostId) - Number(a.id === hostId));
  const all = servers.slice(0, SERVERS_MAX).flatMap(serverAddresses);
  // Put first the address that is known to work: the first server's, with its IP replaced by the one that the machine
  // reached.
  const nearest = all.slice(0, 1).map((address) => address.replace(/^\/\w+\/[^/]+/, `/ip4/${reachedAddress}`));
  return [...new Set([...nearest, ...all])].map((address) => `n3x.server=${address}`);
}

/**
 * Returns a script that boots the image from the first server that delivers it, trying this host first. If all fail,
 * the machine reboots. `extraParams` holds extra kernel parameters.
 */
export function bootScript(from: readonly Serving[], hostId: number, extraParams: readonly string[] = []): string {
  const rank = ({ host }: Serving): number => (host.id === hostId ? 2 : Number(host.reachable));
  const attempts = from
    .toSorted((a, b) => rank(b) - rank(a))
    .map(({ host, url, built }) => {
      // Use a relative URL for this host: without a quorum, the state may hold an outdated address for it.
      const folder = `${host.id === hostId ? '' : url}/images/${storeHashOf(built.path)}`;
      const params = ['initrd=initrd', built.params, ...extraParams].join(' ');
      return `kernel --timeout 60000 ${folder}/kernel ${params} && initrd --timeout 60000 ${folder}/initrd && boot ||\nimgfree`;
    });
  return ['#!ipxe', ...attempts, 'echo n3x: no boot server has sent the image', 'sleep 30', 'reboot', ''].join('\n');
}
