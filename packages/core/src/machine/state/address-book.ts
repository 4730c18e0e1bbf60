/**
 * Indexes for allocating addresses: subnets as numbers, and released addresses by age and by text. They are updated
 * with every change and never stored, since they can be derived from the networks and the released addresses.
 */
import {
  type AddressRange,
  contains,
  FAMILIES,
  type Family,
  only,
  parseAddress,
  parseRange,
  parseSubnet,
  type Subnet,
} from '../../model/network/ip.ts';
import type { HostAddress, Network, NetworkSpec, ReleasedAddress } from '../../model/network/network.ts';

/** The addresses of one IP version of a network. */
export interface SubnetPlan {
  readonly subnet: Subnet;
  /**
   * Addresses that no VM gets, even by request: both ends of the subnet, the gateway, addresses of hosts, and excluded
   * ones. Sorted, no overlaps.
   */
  readonly barred: readonly AddressRange[];
  /** `barred` plus addresses that are only given out by request: the name servers in the spec's `dns`. */
  readonly skipped: readonly AddressRange[];
}

/** Sorts the ranges and merges ranges that touch or overlap. */
function mergeRanges(ranges: readonly AddressRange[]): AddressRange[] {
  const result: AddressRange[] = [];
  const inOrder = [...ranges].sort((a, b) => (a.first < b.first ? -1 : a.first > b.first ? 1 : 0));
  for (const range of inOrder) {
    const before = result.at(-1);
    if (before === undefined || range.first > before.last + 1n) result.push(range);
    else if (range.last > before.last) result[result.length - 1] = { ...before, last: range.last };
  }
  return result;
}

/** The plan of one IP version of a network's spec; undefined when it has no such subnet. */
export function subnetPlan(
  spec: NetworkSpec,
  family: Family,
  hosts: readonly Omit<HostAddress, 'id'>[] = [],
): SubnetPlan | undefined {
  const subnetSpec = spec[family];
  const subnet = subnetSpec === undefined ? undefined : parseSubnet(subnetSpec.subnet);
  if (subnetSpec === undefined || subnet === undefined) return undefined;
  const ends = [subnet.first, subnet.last].map((value) => only({ family, value }));
  const toSingleAddressRanges = (texts: readonly string[]) =>
    texts.flatMap((text) => {
      const address = parseAddress(text);
      return address?.family === family ? [only(address)] : [];
    });
  const excluded = (subnetSpec.exclude ?? []).flatMap((text) => parseRange(text) ?? []);
  const servers = toSingleAddressRanges(spec.dns ?? []).filter((server) => contains(subnet, server));
  const others = [subnetSpec.gateway, ...hosts.map((host) => host[family])].flatMap((text) => text ?? []);
  const barred = [...ends, ...excluded, ...toSingleAddressRanges(others)];
  return { subnet, barred: mergeRanges(barred), skipped: mergeRanges([...barred, ...servers]) };
}

/** Finds the range that contains `value` in a sorted list. */
export function rangeAt(ranges: readonly AddressRange[], value: bigint): AddressRange | undefined {
  let low = 0;
  let high = ranges.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    const range = ranges[middle];
    if (range !== undefined && range.last < value) low = middle + 1;
    else high = middle;
  }
  const range = ranges[low];
  return range !== undefined && range.first <= value ? range : undefined;
}

/** The released addresses of one IP version of a network. */
class ReleaseQueue {
  readonly #bySequence = new Map<number, ReleasedAddress>();
  /**
   * No released address has a lower sequence number. Iteration advances it past gaps, so each gap is skipped only once.
   */
  #head = Number.POSITIVE_INFINITY;
  /** No released address has a higher sequence number. */
  #tail = 0;

  put(released: ReleasedAddress): void {
    this.#bySequence.set(released.sequence, released);
    this.#head = Math.min(this.#head, released.sequence);
    this.#tail = Math.max(this.#tail, released.sequence);
  }

  delete(sequence: number): void {
    this.#bySequence.delete(sequence);
    if (this.#bySequence.size > 0) return;
    this.#head = Number.POSITIVE_INFINITY;
    this.#tail = 0;
  }

  get size(): number {
    return this.#bySequence.size;
  }

  *oldestFirst(): Generator<ReleasedAddress> {
    while (this.#head <= this.#tail && !this.#bySequence.has(this.#head)) this.#head += 1;
    for (let sequence = this.#head; sequence <= this.#tail; sequence++) {
      const released = this.#bySequence.get(sequence);
      if (released !== undefined) yield released;
    }
  }
}

type Plans = Partial<Record<Family, SubnetPlan>>;

/** Indexes over networks and released addresses. */
export class AddressBook {
  readonly #plans = new Map<string, Pick<Network, 'spec' | 'hosts'> & { readonly plans: Plans }>();
  readonly #queues = new Map<string, ReleaseQueue>();
  readonly #byAddress = new Map<string, ReleasedAddress>();

  /** Call this when a network was created or changed. */
  putNetwork({ name, spec, hosts, nameServer = {} }: Network): void {
    const known = this.#plans.get(name);
    if (known?.spec === spec && known.hosts === hosts) return;
    const plans: Plans = {};
    for (const family of FAMILIES) {
      const plan = subnetPlan(spec, family, [nameServer, ...(hosts ?? [])]);
      if (plan !== undefined) plans[family] = plan;
    }
    this.#plans.set(name, { spec, ...(hosts === undefined ? {} : { hosts }), plans });
  }

  /** Call this when a network was deleted, after its released addresses. */
  deleteNetwork(name: string): void {
    this.#plans.delete(name);
  }

  putReleased(released: ReleasedAddress): void {
    this.#byAddress.set(released.address, released);
    const key = queueKey(released.network, familyOf(released.address));
    let queue = this.#queues.get(key);
    if (queue === undefined) {
      queue = new ReleaseQueue();
      this.#queues.set(key, queue);
    }
    queue.put(released);
  }

  deleteReleased({ address, network, sequence }: ReleasedAddress): void {
    this.#byAddress.delete(address);
    const key = queueKey(network, familyOf(address));
    const queue = this.#queues.get(key);
    queue?.delete(sequence);
    if (queue?.size === 0) this.#queues.delete(key);
  }

  /** The plan of a network's subnet; undefined when it has none of this IP version. */
  plan(network: string, family: Family): SubnetPlan | undefined {
    return this.#plans.get(network)?.plans[family];
  }

  /** The record of a released address that no VM has taken since. */
  released(address: string): ReleasedAddress | undefined {
    return this.#byAddress.get(address);
  }

  /** Released addresses of a network, held back or not, oldest first. Invalid after the next change. */
  oldestFirst(network: string, family: Family): Iterable<ReleasedAddress> {
    return this.#queues.get(queueKey(network, family))?.oldestFirst() ?? [];
  }

  /** Number of released addresses of a network that no VM has taken since. */
  releasedCount(network: string): number {
    return FAMILIES.reduce((sum, family) => sum + (this.#queues.get(queueKey(network, family))?.size ?? 0), 0);
  }

  /** All released addresses in the order of their keys in the store. `networks` are the names of all networks. */
  *inKeyOrder(networks: Iterable<string>): Generator<ReleasedAddress> {
    // In a key, a slash follows the network's name. A dash sorts before a slash, so names alone would sort differently.
    for (const network of [...networks].sort((a, b) => (`${a}/` < `${b}/` ? -1 : 1))) {
      const both = FAMILIES.flatMap((family) => [...this.oldestFirst(network, family)]);
      yield* both.sort((a, b) => a.sequence - b.sequence);
    }
  }

  /** Number of all released addresses. */
  get size(): number {
    return this.#byAddress.size;
  }
}

function queueKey(network: string, family: Family): string {
  return `${network}/${family}`;
}

function familyOf(address: string): Family {
  return address.includes(':') ? 'ipv6' : 'ipv4';
}
