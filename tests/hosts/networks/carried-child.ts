/** The drivers for needs and for networks of one host, in a separate network. Answers each order with what they find. */
import { NeedsDriver } from '@n3x/agent/drivers/needs/needs-driver';
import { NetworkDriver } from '@n3x/agent/drivers/network/network-driver';
import type { JournalPort } from '@n3x/core/ports/journal';
import type { FoundNeeds, NeedsOrder } from '@n3x/core/ports/needs';
import type { HostNetworks, NetworkFacts } from '@n3x/core/ports/networks';

export interface Orders {
  readonly needs: NeedsOrder;
  readonly networks: HostNetworks;
}

export interface Findings {
  found?: FoundNeeds;
  facts?: NetworkFacts;
}

const [, , peerId = '', directory = ''] = process.argv;
const journal: Pick<JournalPort, 'log'> = {
  log: (_level, event, fields) => process.stderr.write(`${peerId}: ${event} ${JSON.stringify(fields)}\n`),
};
const findings: Findings = {};
const needs = new NeedsDriver({
  peerId,
  journal,
  directory,
  stateDir: directory,
  onObserved: (found) => (findings.found = found),
});
const networks = new NetworkDriver({ peerId, journal, directory, onObserved: (_, facts) => (findings.facts = facts) });

process.on('message', async (orders: Orders) => {
  needs.keep(orders.needs);
  await needs.observe();
  networks.keep(orders.networks);
  await networks.observe();
  process.send?.(findings);
});
// The process ends once its programs have.
process.on('disconnect', async () => {
  await needs.close();
  await networks.remove();
});
process.send?.('ready');
