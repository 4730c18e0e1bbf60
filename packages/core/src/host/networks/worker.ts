/**
 * The worker that sends a host's network configuration to the networks port, and reports the addresses of its guests.
 */
import type { ClusterState } from '../../machine/state/state.ts';
import type { DriverInput } from '../../ports/driver-input.ts';
import { type NetworkFacts, NO_NETWORKS, type ObservedNetwork } from '../../ports/networks.ts';
import { type Turn, Worker } from '../worker.ts';
import { AddressReports } from './address-reports.ts';
import { hostNetworks } from './host-networks.ts';

/**
 * The pause between two runs. Each run iterates over the names of all VMs, so the pause grows by one tick per
 * `vmsPerTick` VMs, unless a guest of this host starts or moves.
 */
const REST = { vmsPerTick: 500, ticksMin: 2, ticksMax: 20 };

function restTicks(state: ClusterState, hostId: number): number {
  const extraTicks = Math.floor(state.vmCount / REST.vmsPerTick);
  const hasMovingGuest =
    extraTicks > 0 &&
    [...state.vmsOnHost(hostId), ...state.vmsMovingTo(hostId)].some(({ moving }) => moving !== undefined);
  return Math.min(REST.ticksMax, REST.ticksMin + (hasMovingGuest ? 0 : extraTicks));
}

/** The networks of one host. */
export class NetworkWorker extends Worker<'networks'> {
  #observed: ReadonlyMap<string, ObservedNetwork> = new Map();
  readonly #reports = new AddressReports();
  #facts: NetworkFacts | undefined;
  /** The configuration that was last sent to the port, as JSON. */
  #lastSent: string | undefined;
  #sentIndex = 0;
  /** Whether the host was told to have any network, or to limit a guest. */
  #hasNetworks = false;
  protected override readonly schedule = {
    pollTicks: 50,
    restTicks: REST.ticksMin,
    // After a reboot, the VMs that stay with the host need their networks.
    runsAlone: true as const,
    revision: (state: ClusterState) => state.index,
  };

  /** The networks as last found, by name. */
  get observed(): ReadonlyMap<string, ObservedNetwork> {
    return this.#observed;
  }

  /** The log index up to which the port has received the network configuration. */
  get sentIndex(): number {
    return this.#sentIndex;
  }

  /** What the host has found out about itself. Undefined before its first look. */
  get facts(): NetworkFacts | undefined {
    return this.#facts;
  }

  override handle(input: DriverInput): void {
    if (input.type !== 'networksObserved') return;
    this.#facts = input.facts;
    this.#observed = new Map(input.networks.map((network) => [network.name, network]));
    if (input.networks.some(({ sightings }) => sightings !== undefined)) this.wake();
  }

  protected override isSettled(): boolean {
    return this.#reports.isSettled;
  }

  /** Call this when a VM may have started. Its tap devices are new, so the configuration must be sent again. */
  guestsChanged(): void {
    if (!this.#hasNetworks) return;
    this.#lastSent = undefined;
    this.schedule.restTicks = REST.ticksMin;
    this.wake();
  }

  protected reconcile({ state, current, nowMs }: Turn): void {
    for (const report of current ? this.#reports.due(state, this.host.id, this.#observed, nowMs) : [])
      this.host.offer(`vmAddressesSeen/${report.uid}`, report);
    this.schedule.restTicks = restTicks(state, this.host.id);
    const networks = hostNetworks(state, this.host.id);
    const text = networks === NO_NETWORKS ? '' : JSON.stringify(networks);
    this.#sentIndex = state.index;
    if (text === this.#lastSent) return;
    const cause = this.#lastSent === undefined ? 'start' : 'state';
    this.#lastSent = text;
    this.#hasNetworks = networks !== NO_NETWORKS;
    this.host.ports.networks.keep(networks, cause);
  }
}
