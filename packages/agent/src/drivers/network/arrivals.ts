/** Guests that have moved here live. */

import type { HostNetworks } from '@n3x/core/ports/networks';
import type { Exec } from '../../base/exec.ts';
import { bare, ofFamily, sharedOf } from './addresses.ts';
import { arping } from './arping.ts';
import { namesOf } from './links.ts';

/**
 * Tells them the MAC of their gateway. Every host has that address, and they still know it at their old host. The firewall
 * keeps this from other hosts. Rejects with `N3X_DRIVER`.
 */
export async function greetArrivals(exec: Exec, before: HostNetworks, now: HostNetworks): Promise<void> {
  const awaited = new Set(
    before.networks.flatMap(({ guests }) => guests.flatMap((one) => (one.isIncoming ? one.tap : []))),
  );
  const networks = now.networks.filter(({ guests }) => guests.some((one) => awaited.has(one.tap) && !one.isIncoming));
  const greetings = networks.flatMap((network) =>
    ofFamily(sharedOf(network), 'ipv4').map((address) => [
      '-U',
      '-c',
      '3',
      '-I',
      namesOf(network).bridge,
      bare(address),
    ]),
  );
  await Promise.all(greetings.map((args) => arping(exec, args)));
}
