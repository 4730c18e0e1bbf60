/** Updates the ARP caches of guests that have arrived on this host by live migration. */

import type { HostNetworks } from '@n3x/core/ports/networks';
import type { Exec } from '../../base/exec.ts';
import { ofFamily, sharedAddresses, withoutPrefix } from './addresses.ts';
import { arping } from './arping.ts';
import { namesOf } from './links.ts';

/**
 * Announces the MAC of the gateway to guests that have just arrived. Every host has the gateway's address, and these
 * guests still map it to their old host. The firewall keeps the announcement from other hosts. Rejects with
 * `N3X_DRIVER`.
 */
export async function announceGatewayToArrivals(exec: Exec, before: HostNetworks, now: HostNetworks): Promise<void> {
  const incomingTaps = new Set(
    before.networks.flatMap(({ guests }) => guests.flatMap((one) => (one.isIncoming ? one.tap : []))),
  );
  const networks = now.networks.filter(({ guests }) =>
    guests.some((one) => incomingTaps.has(one.tap) && !one.isIncoming),
  );
  const arpingArguments = networks.flatMap((network) =>
    ofFamily(sharedAddresses(network), 'ipv4').map((address) => [
      '-U',
      '-c',
      '3',
      '-I',
      namesOf(network).bridge,
      withoutPrefix(address),
    ]),
  );
  await Promise.all(arpingArguments.map((args) => arping(exec, args)));
}
