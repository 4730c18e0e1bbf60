/**
 * Gives each view of the names its own dnsmasq, because one dnsmasq has the same answers for all clients. Guests still
 * ask port 53, and the firewall hands each query to the server for its source address, which a guest cannot forge.
 */
import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { FAMILIES } from '@n3x/core/model/network/ip';
import { NAME_VIEW_PORTS } from '@n3x/core/model/network/own-ports';
import type { HostNetwork, HostNetworks, NameView } from '@n3x/core/ports/networks';
import type { Exec } from '../../base/exec.ts';
import { namesIn } from '../../base/files.ts';
import { nameServerOf, ofFamily, sharedAddresses, withoutPrefix } from './addresses.ts';
import { byAddress } from './limit-rules.ts';
import { NameServer } from './name-server.ts';
import { viewFiles } from './names.ts';
import { anyOf, chain, HEADER } from './rules.ts';

const [FIRST_PORT, LAST_PORT] = NAME_VIEW_PORTS;
const PORT_COUNT = LAST_PORT - FIRST_PORT + 1;

/** A view with the port of its server. */
export interface PlacedView extends NameView {
  readonly port: number;
  /** The addresses of its guests on VXLANs and VLANs, and these networks. */
  readonly clients: readonly string[];
  readonly networks: readonly HostNetwork[];
}

/** The host's addresses on these networks. */
export function bridgeAddresses(networks: readonly HostNetwork[]): string[] {
  return networks.flatMap((network) => [...network.own, ...sharedAddresses(network)]).map(withoutPrefix);
}

/** The address at which the servers answer guests with user networking. */
export function userNameServer({ networks }: HostNetworks): string | undefined {
  return networks.flatMap((network) => nameServerOf(network) ?? [])[0];
}

/** Gives each view a port. It follows from the view's key, so it outlasts n3xd and most changes of other views. */
export function placeViews({ views = [], networks }: HostNetworks): PlacedView[] {
  const used = new Set<number>();
  const sorted = networks.length === 0 ? [] : views.toSorted((a, b) => (a.key < b.key ? -1 : 1));
  return sorted.slice(0, PORT_COUNT).map((view) => {
    let offset = createHash('sha256').update(view.key).digest().readUInt32BE() % PORT_COUNT;
    while (used.has(offset)) offset = (offset + 1) % PORT_COUNT;
    used.add(offset);
    const vms = new Set(view.vms);
    const guestsOn = ({ guests }: HostNetwork) => guests.filter(({ vm }) => vms.has(vm));
    const clients = networks.flatMap(guestsOn).flatMap(({ addresses }) => addresses);
    return {
      ...view,
      port: FIRST_PORT + offset,
      clients,
      networks: networks.filter((one) => guestsOn(one).length > 0),
    };
  });
}

/**
 * Chains for the `inet` table. They change the port after the host's own firewall has seen a query, and change it back
 * before that firewall and the connection tracking see the answer. So both know only port 53.
 */
export function viewRules(wanted: HostNetworks): string[] {
  if (wanted.views === undefined || wanted.networks.length === 0) return [];
  const views = placeViews(wanted);
  const servers = bridgeAddresses(wanted.networks);
  const viewPorts = `${FIRST_PORT}-${LAST_PORT}`;
  const steering = (['udp', 'tcp'] as const).flatMap((protocol) =>
    FAMILIES.flatMap((family) =>
      anyOf(
        `${protocol} dport set ${HEADER[family]} saddr map`,
        views.flatMap(({ clients, port }) => ofFamily(clients, family).map((one) => `${one} : ${port}`)),
        'accept',
      ),
    ),
  );
  return [
    // Whoever has no view would get all names.
    ...chain('steer', [...steering, 'drop']),
    ...chain(
      'queries',
      [
        'iifname "lo" accept',
        ...byAddress('daddr', servers, `meta l4proto { tcp, udp } th dport ${viewPorts} ct direction original drop`),
        'iifname != "n3-br*" accept',
        ...byAddress('daddr', servers, 'meta l4proto { tcp, udp } th dport 53 goto steer'),
        'ip6 daddr fe80::/10 meta l4proto { tcp, udp } th dport 53 drop',
      ],
      'filter hook input priority 300',
    ),
    ...chain(
      'replies',
      [
        'oifname != "n3-br*" accept',
        ...['udp', 'tcp'].flatMap((protocol) =>
          anyOf(
            `${protocol} sport`,
            views.map(({ port }) => `${port}`),
            `${protocol} sport set 53`,
          ),
        ),
      ],
      'filter hook output priority -300',
    ),
  ];
}

/** The servers of a host's views. Like the main server, they keep running when n3xd ends. */
export class ViewServers {
  readonly #directory: string;
  readonly #serverAt: (port: string) => NameServer;

  constructor(directory: string, exec: Exec, asUnits: boolean, onEnded: () => void) {
    this.#directory = directory;
    this.#serverAt = (port) => new NameServer(join(directory, port), exec, asUnits, onEnded);
  }

  /** Starts, reloads or restarts the servers. Tries all of them, and then rejects with the first failure. */
  async serve(wanted: HostNetworks): Promise<void> {
    const failures: unknown[] = [];
    const forUsers = userNameServer(wanted) ?? [];
    for (const view of placeViews(wanted)) {
      const addresses = [...new Set([...bridgeAddresses(view.networks), forUsers].flat())];
      if (addresses.length === 0) continue;
      await this.#serverAt(`${view.port}`)
        .keepView((paths) => viewFiles(view, addresses, wanted.networks, paths))
        .catch((error: unknown) => failures.push(error));
    }
    if (failures.length > 0) throw failures[0];
  }

  /** Ends the servers of former views. */
  async prune(wanted: HostNetworks): Promise<void> {
    const ports = new Set(placeViews(wanted).map(({ port }) => `${port}`));
    for (const port of await namesIn(this.#directory)) if (!ports.has(port)) await this.#serverAt(port).stop();
  }
}
