/**
 * What one machine has for the guests of `needsOfGuest`, in virtual time. Its own rule puts their taps into its NAT bridge.
 * The connections that its daemon makes take a moment, outlive the daemon, and end with the machine's power.
 */
import type { Random } from '@n3x/core/base/random';
import type { Cable, Connections, FoundNeeds, HostLink, NeedsOrder, NeedsPort } from '@n3x/core/ports/needs';
import { needsOfGuest } from './guest-blocks.ts';

const LOOK_MS_MAX = 800;
const BRIDGE: HostLink = {
  name: 'vbr',
  kind: 'bridge',
  isUp: true,
  mtu: 1500,
  addresses: ['10.8.0.1/24'],
  forwards: true,
};

/** The number of such a guest, by the name of its VM. */
export function needyNumber(name: string): number | undefined {
  const digits = /^needy(\d+)$/.exec(name)?.[1];
  return digits === undefined ? undefined : Number(digits);
}

interface Machine {
  readonly id: number;
  readonly random: Random;
  after(delayMs: number, run: () => void): void;
  /** The names of the VMs with a process. */
  running(): readonly string[];
}

interface Daemon {
  order?: NeedsOrder;
  isLooking?: boolean;
  observed(found: FoundNeeds): void;
}

export class SimulatedNeeds {
  readonly #machine: Machine;
  #connections: Connections | undefined;
  #daemon: Daemon | undefined;

  constructor(machine: Machine) {
    this.#machine = machine;
  }

  /** Each guest's credential is missing on a third of the hosts. */
  hasCredential(number: number): boolean {
    return (number + this.#machine.id) % 3 !== 0;
  }

  cableOf(number: number): Cable | undefined {
    return this.#connections?.cables.find(({ tap }) => tap === needsOfGuest(number).taps[0]?.name);
  }

  attach(observed: (found: FoundNeeds) => void): NeedsPort {
    const daemon: Daemon = { observed };
    this.#daemon = daemon;
    return {
      keep: (order) => {
        daemon.order = order;
        this.look();
      },
    };
  }

  detach(kind: 'process' | 'power'): void {
    this.#daemon = undefined;
    if (kind === 'power') this.#connections = undefined;
  }

  /** Call this when a tap comes or goes. */
  look(): void {
    const daemon = this.#daemon;
    if (daemon?.order === undefined || daemon.isLooking === true) return;
    daemon.isLooking = true;
    this.#machine.after(1 + this.#machine.random.below(LOOK_MS_MAX), () => {
      daemon.isLooking = false;
      if (daemon !== this.#daemon || daemon.order === undefined) return;
      this.#connections = daemon.order.connections ?? this.#connections;
      daemon.observed(this.#found(daemon.order));
    });
  }

  #found({ tokens, paths, units, watchesLinks }: NeedsOrder): FoundNeeds {
    const taps = this.#machine
      .running()
      .flatMap((name) => needyNumber(name) ?? [])
      .flatMap((number) => needsOfGuest(number).taps)
      .map(({ name }): HostLink => {
        const master = this.#connections?.plugs.find(({ tap }) => tap === name)?.bridge ?? BRIDGE.name;
        return { name, kind: 'tap', isUp: true, mtu: 1500, addresses: [], master };
      });
    const stateOf = (path: string) => (this.hasCredential(Number(path.split('/').at(-1))) ? 'filled' : 'missing');
    return {
      tokens,
      links: watchesLinks ? [BRIDGE, ...taps] : [],
      routes: [],
      neighbours: [],
      nat: [BRIDGE.name],
      filters: false,
      paths: Object.fromEntries(paths.map((path) => [path, stateOf(path)])),
      overrides: Object.fromEntries(units.map(({ vm }) => [vm, []])),
      problems: {},
      cables: this.#connections?.cables.map(({ name }) => name) ?? [],
    };
  }
}
