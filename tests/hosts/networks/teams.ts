/** The state of a cluster with two hosts and three projects, for trials of what their guests reach. */
import { hostNetworks } from '@n3x/core/host/networks/host-networks';
import type { Command } from '@n3x/core/machine/command';
import { SampleCluster } from '@n3x/core/machine/sample';
import { networkSpecSchema } from '@n3x/core/model/network/network';
import type { GuestLink, HostNetworks } from '@n3x/core/ports/networks';

/** The VMs with their network and host. Network number N has the subnets `10.7.N.0/24` and `fd07:N::/64`. */
const VMS = {
  'shop.web': ['shop', 1],
  'shop.db': ['shop', 2],
  'shop.cache': ['shared', 1],
  'blog.db': ['blog', 1],
  'blog.web': ['blog', 2],
  'blog.cache': ['shared', 1],
  db: ['shared', 2],
} as const;
const NETWORKS = ['shop', 'blog', 'shared'];

export type TeamVm = keyof typeof VMS;

export class Teams {
  readonly #cluster = new SampleCluster();

  /** Host number N has the address `192.0.2.N`. */
  constructor() {
    const { state } = this.#cluster;
    this.#cluster.join('n2');
    this.#cluster.members([1, 2]);
    for (const { id, settings, facts } of [...state.hosts()]) {
      if (facts === undefined) continue;
      const listeners = { addresses: [`192.0.2.${id}`, `192.0.2.1${id}`], ports: [9500] };
      const addresses = [`/ip4/192.0.2.${id}/tcp/7420`];
      this.apply({ type: 'hostReport', hostId: id, addresses, settings, facts: { ...facts, listeners } });
    }
    for (const name of ['shop', 'blog']) this.apply({ type: 'projectCreate', name, quotas: {} });
    for (const [at, name] of NETWORKS.entries()) {
      const subnets = { ipv4: { subnet: `10.7.${at + 1}.0/24` }, ipv6: { subnet: `fd07:${at + 1}::/64` } };
      this.apply({
        type: 'networkCreate',
        name,
        spec: networkSpecSchema.parse({ ...subnets, link: { vxlan: at + 1 } }),
      });
      this.apply({ type: 'networkHosts', name, createdIndex: state.table('network').get(name)?.createdIndex ?? 1 });
    }
    for (const [name, [network, hostId]] of Object.entries(VMS)) {
      this.#cluster.create(name, { source: { kind: 'inline', interfaces: [{ type: 'tap', network }] } });
      this.#cluster.assign(name, hostId);
    }
  }

  /** Throws if the command is refused. */
  apply(command: Command): void {
    const result = this.#cluster.apply(command);
    if (!result.ok) throw new Error(result.error.message);
  }

  networksOf(hostId: number): HostNetworks {
    return hostNetworks(this.#cluster.state, hostId);
  }

  /** The host of a VM, its link, and its two gateways. */
  placeOf(vm: TeamVm): { hostId: number; link: GuestLink; gateways: [string, string] } {
    const [network, hostId] = VMS[vm];
    const guests = this.networksOf(hostId).networks.flatMap((one) => one.guests);
    const link = guests.find((one) => one.vm === vm);
    if (link === undefined) throw new Error(`${vm} is not on its host`);
    const number = NETWORKS.indexOf(network) + 1;
    return { hostId, link, gateways: [`10.7.${number}.1`, `fd07:${number}::1`] };
  }
}
