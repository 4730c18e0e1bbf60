/** Tells the host which networks it must have, and knows which of them work. */
import { hostNetworks } from './host-networks.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import type { NetworkFacts, ObservedNetwork } from '../../ports/networks.ts';
import type { Ports } from '../../ports/ports.ts';

/** Ticks between two looks at the state. It has the names of all VMs, which may be many. */
const LOOK_TICKS = 2;

/** The networks of one host. */
export class NetworkWorker {
  readonly #hostId: number;
  readonly #ports: Pick<Ports, 'networks'>;
  #observed: ReadonlyMap<string, ObservedNetwork> = new Map();
  #facts: NetworkFacts | undefined;
  /** What the port was told last, as text. */
  #told: string | undefined;
  /** Whether the host was told to have any network. */
  #hasNetworks = false;
  #dirty = true;
  #ticks = LOOK_TICKS;

  constructor(hostId: number, ports: Pick<Ports, 'networks'>) {
    this.#hostId = hostId;
    this.#ports = ports;
  }

  /** The networks as last found, by name. */
  get observed(): ReadonlyMap<string, ObservedNetwork> {
    return this.#observed;
  }

  /** What the host has found out about itself. Undefined before its first look. */
  get facts(): NetworkFacts | undefined {
    return this.#facts;
  }

  /** Handles a new observation. */
  look(networks: readonly ObservedNetwork[], facts: NetworkFacts): void {
    this.#facts = facts;
    this.#observed = new Map(networks.map((network) => [network.name, network]));
  }

  /** Call this when the applied state has changed. */
  stateChanged(): void {
    this.#dirty = true;
  }

  /** Call this on every tick. */
  tick(): void {
    this.#ticks++;
  }

  /** Call this when a VM may have started: its taps are new. */
  guestsChanged(): void {
    if (!this.#hasNetworks) return;
    this.#told = undefined;
    this.#dirty = true;
  }

  /** Tells the host what has changed. An old state would cut off guests that started since. */
  run(state: ClusterState, { current }: { readonly current: boolean }): void {
    if (!this.#dirty || !current || state.cluster === undefined || this.#ticks < LOOK_TICKS) return;
    this.#dirty = false;
    this.#ticks = 0;
    const networks = hostNetworks(state, this.#hostId);
    const text = JSON.stringify(networks);
    if (text === this.#told) return;
    this.#told = text;
    this.#hasNetworks = networks.networks.length > 0;
    this.#ports.networks.keep(networks);
  }
}
