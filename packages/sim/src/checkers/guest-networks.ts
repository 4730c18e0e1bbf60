/**
 * Checks that a VM starts only on a host that has its networks, or its guest would not find its neighbours while it
 * boots. Also checks that no two hosts have the virtual IP. It inspects the simulated machines, whatever their daemons
 * believe.
 */
import type { DriverAction } from '@n3x/core/ports/driver';
import { type ObservedHost, Violation, type WorldObserver } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import { bridgesOf } from '../world/simulated-lan.ts';

export const GUEST_NETWORKS = rule('guest-networks', {
  summary: 'a VM starts only on a host that has its networks',
  promise: 'A host starts a VM only after it has set up the networks that connect the VM to other hosts.',
  broken:
    'A guest booted without its network, so it could not reach its neighbours. Look at when the host learned about the network, and at the start.',
  shows: ['entries', 'applies'],
});

export const CLUSTER_ADDRESS = rule('cluster-address', {
  summary: 'at most one machine has the virtual IP',
  promise: 'Only the leader has the virtual IP. A host without a leadership that a majority confirms removes it.',
  broken:
    'Two hosts had the address at the same time, so users could reach the wrong one. Look at the last elections, and at when the previous leader last heard from a majority.',
  shows: ['votes', 'heartbeats'],
});

/** Watches starts of VMs on networks that connect hosts. */
export class GuestNetworkChecker implements WorldObserver {
  /** The host that has the virtual IP. */
  #holder: string | undefined;

  /** Called when a host gets (`has`) or loses the virtual IP. */
  address({ name }: ObservedHost, has: boolean): void {
    if (has && this.#holder !== undefined && this.#holder !== name) {
      throw new Violation(CLUSTER_ADDRESS, `${name} gets the virtual IP while ${this.#holder} has it`);
    }
    if (has) this.#holder = name;
    else if (this.#holder === name) this.#holder = undefined;
  }

  /**
   * Checks that a host which starts a VM has set up each of the VM's networks that n3x connects, and has their bridges.
   */
  acting(host: ObservedHost, action: DriverAction): void {
    if (action.type !== 'start') return;
    for (const { network: name } of action.vm.allocation.addresses ?? []) {
      const network = host.loop?.state.table('network').get(name);
      if (network?.spec.link === undefined) continue;
      const { bridge } = network.spec.link;
      if (host.networks.hasMade(network) && (bridge === undefined || bridgesOf(host.name).includes(bridge))) continue;
      throw new Violation(GUEST_NETWORKS, `${host.name} starts ${action.vm.name} without its network ${name}`);
    }
  }
}
