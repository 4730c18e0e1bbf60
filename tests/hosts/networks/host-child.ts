/** The network driver of one host, in a separate network. Takes orders from its parent, and tells what it finds. */
import { exec } from '@n3x/agent/base/exec';
import { findNeighbours } from '@n3x/agent/drivers/network/neighbours';
import { NetworkDriver } from '@n3x/agent/drivers/network/network-driver';
import type { HostNetwork, HostNetworks } from '@n3x/core/ports/networks';

const driver = new NetworkDriver({
  peerId: process.argv[2] ?? '',
  syncMs: Number(process.argv[4]),
  // The other end of a tap would be a program.
  guestKinds: ['veth'],
  trunk: 'eth0',
  links: JSON.parse(process.argv[5] ?? ''),
  directory: process.argv[3] ?? '',
  journal: { log: () => undefined },
  onObserved: (networks, facts) => process.send?.({ networks, facts }),
});
process.on('message', async (order: HostNetworks | HostNetwork) => {
  if ('networks' in order) driver.keep(order);
  else process.send?.({ neighbours: await findNeighbours(exec, order, new AbortController().signal) });
});
process.on('disconnect', () => process.exit());
process.send?.('ready');
