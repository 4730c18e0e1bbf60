/**
 * The networks of one machine in virtual time. Making their links takes a moment and sometimes fails at first. They
 * outlive the daemon, and end with the machine's power. Now and then somebody removes links or firewall tables, and a
 * daemon brings them back.
 */
import type { Random } from '@n3x/core/base/random';
import type { AllowedTraffic, HostNetwork, HostNetworks, NetworkPort, ObservedNetwork } from '@n3x/core/ports/networks';
import { dhcpAddressFor } from './simulated-lan.ts';

/** Time in ms to make all links, and to notice and repair what is missing. */
const MAKE_MS: readonly [number, number] = [5, 1_500];
const REPAIR_MS: readonly [number, number] = [200, 1_000];
/** How late, in ms, the kernel may remove an address. */
const LATE_MS = 500;
/**
 * One in `FAILS_ONCE_IN` attempts fails. After one in `REMOVED_ONCE_IN` attempts, somebody removes the links or the
 * tables.
 */
const FAILS_ONCE_IN = 8;
const REMOVED_ONCE_IN = 4;
/** Time in ms until that removal. */
const REMOVED_MS: readonly [number, number] = [3_000, 16_000];

function keyOf({ name, createdIndex }: Pick<ObservedNetwork, 'name' | 'createdIndex'>): string {
  return `${name}/${createdIndex}`;
}

/** The networks of one machine. */
export class SimulatedNetworks {
  /** Whether links fail and get removed now and then. */
  isFlaky = true;
  readonly #time: { after(delayMs: number, run: () => void): unknown };
  readonly #random: Random;
  /** Networks that work now. */
  #links: readonly HostNetwork[] = [];
  /** Networks whose rules the firewall has now. */
  #tables: readonly HostNetwork[] = [];
  #hasFailed = false;
  #isRemovalScheduled = false;
  /** Every network that has worked since the machine was started. */
  readonly #made = new Set<string>();
  #wanted: HostNetworks | undefined;
  /** When the daemon last wanted each pair of name and address, noted whenever its orders are replaced. */
  readonly #inDnsUntilMs = new Map<string, number>();
  #observed: ((networks: readonly ObservedNetwork[]) => void) | undefined;
  /** Identifies the daemon's scheduled poll, which carries out its latest order. Undefined if none is scheduled. */
  #scheduledPoll: object | undefined;

  readonly #nowMs: () => number;
  readonly #onAddress: (has: boolean) => void;
  /** Increases with each change of the address. */
  #addressChanges = 0;

  /** `nowMs` is the machine's clock. `onAddress` is told when the machine gets or loses the virtual IP. */
  constructor(
    time: { after(delayMs: number, run: () => void): unknown },
    random: Random,
    nowMs: () => number,
    onAddress: (has: boolean) => void,
  ) {
    this.#time = time;
    this.#random = random;
    this.#nowMs = nowMs;
    this.#onAddress = onAddress;
  }

  /** Whether the network has worked since the machine was started. */
  hasMade(network: Pick<ObservedNetwork, 'name' | 'createdIndex'>): boolean {
    return this.#made.has(keyOf(network));
  }

  /** Whether a TCP connection from the address `from` reaches `port` of this machine's guest with the address `to`. */
  admits(from: string, to: string, port: number): boolean {
    const hasGuest = ({ guests }: HostNetwork) => guests.some(({ addresses }) => addresses.includes(to));
    if (!this.#links.some(hasGuest)) return false;
    const allows = (rule: AllowedTraffic) =>
      (rule.from?.includes(from) ?? true) &&
      (rule.to?.includes(to) ?? true) &&
      (rule.ports?.some(({ protocol, first, last }) => protocol === 'tcp' && first <= port && port <= last) ?? true);
    // Without firewall rules for the guest's network, everything is admitted.
    return this.#tables.find(hasGuest)?.allowed?.some(allows) ?? true;
  }

  /** Returns for how many ms the daemon has wanted `name` not to resolve to `address`. */
  msSinceDnsRemoval(name: string, address: string): number {
    if (this.#wanted?.names.some((one) => one.name === name && one.addresses.includes(address))) return 0;
    return this.#nowMs() - (this.#inDnsUntilMs.get(`${name} ${address}`) ?? Number.NEGATIVE_INFINITY);
  }

  /** Removes the links or the firewall tables, as a switch to another NixOS configuration may. */
  lose(what: 'links' | 'tables'): void {
    if (what === 'links') this.#links = [];
    else this.#tables = [];
    if (this.#wanted !== undefined) this.#schedulePoll(REPAIR_MS);
  }

  /** A daemon starts. */
  attach(observed: (networks: readonly ObservedNetwork[]) => void): NetworkPort {
    this.#observed = observed;
    return {
      keep: (networks) => {
        for (const { name, addresses } of this.#wanted?.names ?? [])
          for (const address of addresses) this.#inDnsUntilMs.set(`${name} ${address}`, this.#nowMs());
        this.#wanted = networks;
        // Most runs have no networks, and nothing to wait for.
        if (networks.networks.length > 0 || networks.lans !== undefined || this.#links.length > 0)
          this.#schedulePoll(MAKE_MS);
      },
      assignAddress: (_address, untilMs) => this.#assignAddress(untilMs - this.#nowMs()),
    };
  }

  /** The daemon ends; with `power`, the machine too. */
  detach(kind: 'process' | 'power'): void {
    this.#observed = undefined;
    this.#wanted = undefined;
    this.#scheduledPoll = undefined;
    if (kind === 'process') return;
    this.#links = [];
    this.#tables = [];
    this.#made.clear();
    this.#inDnsUntilMs.clear();
    this.#assignAddress(0);
  }

  /** Assigns the virtual IP for `forMs`. The kernel then removes it on time, or up to half a second late. */
  #assignAddress(forMs: number): void {
    const thisChange = ++this.#addressChanges;
    this.#onAddress(forMs > 0);
    if (forMs <= 0) return;
    this.#time.after(forMs + this.#random.below(LATE_MS), () => {
      if (thisChange === this.#addressChanges) this.#onAddress(false);
    });
  }

  #afterRandomDelay([minMs, maxMs]: readonly [number, number], run: () => void): void {
    this.#time.after(minMs + this.#random.below(maxMs - minMs), run);
  }

  #schedulePoll(rangeMs: readonly [number, number]): void {
    if (this.#scheduledPoll !== undefined) return;
    const poll = {};
    this.#scheduledPoll = poll;
    this.#afterRandomDelay(rangeMs, () => {
      if (poll === this.#scheduledPoll) this.#makeNetworks();
    });
  }

  /**
   * Tries to make the wanted networks, and reports the result to the daemon. `lans` are the networks on a bridge to the
   * LAN.
   */
  #makeNetworks(): void {
    this.#scheduledPoll = undefined;
    const { networks = [], lans = [] } = this.#wanted ?? {};
    // An attempt never fails twice in a row, so that a repair has a time limit.
    this.#hasFailed = this.isFlaky && !this.#hasFailed && this.#random.below(FAILS_ONCE_IN) === 0;
    if (!this.#hasFailed) {
      this.#links = networks;
      this.#tables = networks;
      for (const network of [...networks, ...lans]) this.#made.add(keyOf(network));
    }
    const working = new Set(this.#links.map(keyOf));
    this.#observed?.([
      ...networks.map((network) => ({
        name: network.name,
        createdIndex: network.createdIndex,
        problem: working.has(keyOf(network)) ? '' : 'ip: Device or resource busy',
      })),
      ...lans.map(({ name, createdIndex, guests }) => ({
        name,
        createdIndex,
        problem: this.hasMade({ name, createdIndex }) ? '' : 'nft: Device or resource busy',
        // Every guest claims a false address, chosen at random for each report.
        sightings: guests.map(({ tap, mac }) => ({
          tap,
          leased: dhcpAddressFor(mac),
          claimed: [`172.16.0.${this.#random.below(256)}`],
        })),
      })),
    ]);
    if (this.#hasFailed) this.#schedulePoll(REPAIR_MS);
    else if (
      this.isFlaky &&
      networks.length > 0 &&
      !this.#isRemovalScheduled &&
      this.#random.below(REMOVED_ONCE_IN) === 0
    )
      this.#loseLater();
  }

  #loseLater(): void {
    this.#isRemovalScheduled = true;
    this.#afterRandomDelay(REMOVED_MS, () => {
      this.#isRemovalScheduled = false;
      this.lose(this.#random.below(2) === 0 ? 'links' : 'tables');
    });
  }
}
