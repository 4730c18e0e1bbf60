/**
 * Allocates addresses for VMs. Released addresses are reused first, in the order of their release, unless they are held
 * back. After them come addresses that no VM ever had. A spec may also request an address, and gets it if it is free.
 *
 * Each released address has a `sequence` number, and is held back while that is above the network's `freed`. The
 * network's `last` is the address up to which the search for unused ones has come.
 */
import { assert } from '../../base/assert.ts';
import { ERROR_CODES } from '../../base/errors.ts';
import { allocatedTexts, ownedAddresses } from '../../model/network/allocated-texts.ts';
import { vlansOf } from '../../model/network/bridge.ts';
import type { InterfacePairs } from '../../model/network/interface-pairs.ts';
import { contains, FAMILIES, type Family, formatAddress, only, parseAddress } from '../../model/network/ip.ts';
import { type HostAddress, heldCount, type Network, type ReleasedAddress } from '../../model/network/network.ts';
import {
  type AllocatedAddress,
  type AllocatedIp,
  type FormerAddress,
  type WantedAddress,
  wantedAddresses,
} from '../../model/network/vm-address.ts';
import type { Vm, VmSpec } from '../../model/vm/vm.ts';
import { inForce } from '../in-force.ts';
import { rangeAt, type SubnetPlan } from '../state/address-book.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { unknownHint } from '../unknown-text.ts';
import { no, notFound, type Verdict } from '../verdict.ts';
import { guestMtu } from './mtu.ts';

/** The addresses chosen for a VM, with the changes to networks that giving them out requires. */
export interface AddressDraft {
  readonly addresses: readonly AllocatedAddress[];
  readonly networks: readonly Network[];
  /** Released addresses that are reused. Their records are deleted. */
  readonly taken: readonly ReleasedAddress[];
}

/** The result. `refusal` says why the VM cannot get its addresses. */
export type AddressResult =
  { readonly ok: true; readonly draft: AddressDraft } | { readonly ok: false; readonly refusal: Verdict };

/** An allocation in progress. It collects its changes, and leaves the cluster's state untouched. */
class Draft {
  readonly #state: ClusterState;
  readonly #vm: string;
  readonly #networks = new Map<string, Network>();
  readonly #taken = new Map<string, ReleasedAddress>();
  readonly #mine = new Set<string>();

  constructor(state: ClusterState, vm: string) {
    this.#state = state;
    this.#vm = vm;
  }

  get networks(): Network[] {
    return [...this.#networks.values()];
  }

  get taken(): ReleasedAddress[] {
    return [...this.#taken.values()];
  }

  /** The network as this draft has changed it, or else as the cluster has it. */
  network(name: string): Network | undefined {
    return this.#networks.get(name) ?? this.#state.table('network').get(name);
  }

  isUsed(address: string): boolean {
    return this.#mine.has(address) || this.#state.indexes.addressUser(address) !== undefined;
  }

  /**
   * Lets the VM keep an address that it owns. Returns false if this draft has already given it to another of the VM's
   * interfaces.
   */
  keep(address: string): boolean {
    if (this.#mine.has(address)) return false;
    this.#mine.add(address);
    return true;
  }

  #take(address: string): string {
    this.#mine.add(address);
    const released = this.#state.addresses.released(address);
    if (released !== undefined) this.#taken.set(address, released);
    return address;
  }

  /** The next free address of a network; undefined when all are in use or held back. */
  next(network: Network, family: Family, plan: SubnetPlan): string | undefined {
    return this.#takeOldestReleased(network, family, plan) ?? this.#takeNeverUsed(network, family, plan);
  }

  #takeOldestReleased(network: Network, family: Family, plan: SubnetPlan): string | undefined {
    for (const released of this.#state.addresses.oldestFirst(network.name, family)) {
      if (released.sequence > network.freed) return undefined;
      const { address } = released;
      if (this.#taken.has(address)) continue;
      const value = parseAddress(address)?.value;
      assert(value !== undefined, `${address} is an address`);
      if (rangeAt(plan.skipped, value) === undefined) return this.#take(address);
      // It was given out before it was excluded. Drop its record, so that it counts as new if it is allowed again.
      this.#taken.set(address, released);
    }
    return undefined;
  }

  /**
   * Takes the first address after the network's `last` that is not excluded, in use or released, and advances `last`.
   */
  #takeNeverUsed(network: Network, family: Family, plan: SubnetPlan): string | undefined {
    const { subnet, skipped } = plan;
    const last = parseAddress(network.last[family] ?? '');
    let value = last === undefined ? subnet.first : last.value + 1n;
    let found: string | undefined;
    while (value <= subnet.last && found === undefined) {
      const range = rangeAt(skipped, value);
      if (range !== undefined) {
        value = range.last + 1n;
        continue;
      }
      const address = formatAddress({ family, value });
      if (!this.isUsed(address) && this.#state.addresses.released(address) === undefined) found = this.#take(address);
      value += 1n;
    }
    const searchedUpTo = formatAddress({ family, value: value > subnet.last ? subnet.last : value - 1n });
    if (searchedUpTo !== network.last[family]) {
      this.#networks.set(network.name, { ...network, last: { ...network.last, [family]: searchedUpTo } });
    }
    return found;
  }

  /** The requested address, or the reason why the VM cannot have it. */
  takeRequested(network: Network, text: string, plan: SubnetPlan): string | Verdict {
    const address = parseAddress(text);
    assert(address !== undefined, `${text} is an address`);
    const { subnet } = plan;
    const refuse = (code: 'refused' | 'conflict', why: string): Verdict =>
      no(ERROR_CODES[code], `VM ${this.#vm} cannot have address ${text} of network ${network.name}: ${why}`, {
        kind: 'network',
        name: network.name,
        vm: this.#vm,
        address: text,
      });
    if (!contains(subnet, only(address))) {
      return refuse('refused', `it is not in ${network.spec[address.family]?.subnet}`);
    }
    if (address.value === subnet.first || address.value === subnet.last) {
      return refuse(
        'refused',
        `it is the ${address.value === subnet.first ? 'first' : 'last'} of the subnet. Ask for another`,
      );
    }
    if (text === network.spec[address.family]?.gateway) return refuse('refused', 'it is the gateway. Ask for another');
    const host = [...(network.hosts ?? []), network.nameServer].find((one) => one?.[address.family] === text);
    if (host !== undefined) return refuse('refused', 'a host has it. Ask for another');
    if (rangeAt(plan.barred, address.value) !== undefined) return refuse('refused', 'it is excluded. Ask for another');
    const user = this.#mine.has(text) ? this.#vm : this.#state.indexes.addressUser(text);
    if (user !== undefined) {
      return refuse(
        'conflict',
        user === this.#vm ? 'the VM asks for it twice' : `VM ${user} has it. Ask for another, or for none`,
      );
    }
    const released = this.#state.addresses.released(text);
    if (released !== undefined && released.sequence > network.freed) {
      const how = `VM ${released.vm} had it, and it is held for ${network.spec.holdSeconds} s`;
      return refuse(
        'conflict',
        `${how}. Wait, ask for another, or shorten the hold with \`n3xctl network set ${network.name} --hold DURATION\``,
      );
    }
    return this.#take(text);
  }
}

function allocatedIp(network: Network, address: string, plan: SubnetPlan): AllocatedIp {
  const { family, prefix } = plan.subnet;
  const gateway = network.spec[family]?.gateway;
  return { address, prefix, ...(gateway === undefined ? {} : { gateway }) };
}

function networkFullRefusal(network: Network, family: Family, vm: string): Verdict {
  const { name, spec } = network;
  const held = heldCount(network);
  const version = family === 'ipv4' ? 'IPv4' : 'IPv6';
  const heldText = held === 0 ? '' : `, and ${held} held after their release`;
  const message =
    `VM ${vm} cannot have an ${version} address: network ${name} has none left in ${spec[family]?.subnet}${heldText}. ` +
    'Delete VMs, wait for held addresses, or use another network';
  return no(ERROR_CODES.refused, message, { kind: 'network', name, vm, held });
}

/**
 * Returns advice for a network name that does not exist. Users of other tools often give the name of a bridge instead.
 */
export function unknownNetworkHint(state: ClusterState, name: string): string {
  const bridged = [...state.table('network').all()].filter(({ spec }) => spec.link?.bridge === name);
  const untaggedNetwork = bridged.find(({ spec }) => vlansOf(spec.link ?? {}).length === 0)?.name;
  if (untaggedNetwork !== undefined)
    return `network ${untaggedNetwork} has that bridge, so use --net ${untaggedNetwork}`;
  if (bridged.length > 0) return '`n3xctl network list` shows the networks on that bridge';
  return unknownHint('network', name);
}

/**
 * Allocates the addresses of one interface, or returns a refusal. `ownedAddress` returns an address of the given IP
 * version that the VM already has.
 */
function allocateInterface(
  draft: Draft,
  state: ClusterState,
  vm: string,
  wanted: WantedAddress,
  ownedAddress: (family: Family) => string | undefined = () => undefined,
): AllocatedAddress | Verdict {
  const initialNetwork = draft.network(wanted.network);
  if (initialNetwork === undefined) {
    return notFound(
      'network',
      wanted.network,
      `VM ${vm} cannot be on it; ${unknownNetworkHint(state, wanted.network)}`,
    );
  }
  const ips: Partial<Record<Family, AllocatedIp>> = {};
  for (const family of FAMILIES) {
    // Allocating the other IP version may have changed the network.
    const network = draft.network(wanted.network) ?? initialNetwork;
    const plan = state.addresses.plan(network.name, family);
    const asked = wanted[family];
    if (plan === undefined) {
      if (asked === undefined) continue;
      const version = family === 'ipv4' ? 'IPv4' : 'IPv6';
      const message = `VM ${vm} cannot have address ${asked} of network ${network.name}: it has no ${version} subnet`;
      return no(ERROR_CODES.refused, message, { kind: 'network', name: network.name, vm, address: asked });
    }
    const address =
      ownedAddress(family) ??
      (asked === undefined ? draft.next(network, family, plan) : draft.takeRequested(network, asked, plan));
    if (address === undefined) return networkFullRefusal(network, family, vm);
    if (typeof address !== 'string') return address;
    ips[family] = allocatedIp(network, address, plan);
  }
  const mtu = guestMtu(state, initialNetwork.spec);
  // Only a network on a VXLAN or VLAN of n3x has an MTU. There, the guest's default name server is its host, which
  // answers for all names of the cluster. The host has the address `nameServer`, or else the gateway's.
  const hostNameServers = FAMILIES.flatMap(
    (family) => initialNetwork.nameServer?.[family] ?? ips[family]?.gateway ?? [],
  );
  const dns = initialNetwork.spec.dns ?? (mtu === undefined ? [] : hostNameServers);
  const { vlan, bridge } = initialNetwork.spec.link ?? {};
  const { position, network } = wanted;
  return {
    position,
    network,
    ...ips,
    ...(dns.length === 0 ? {} : { dns }),
    ...(mtu === undefined ? {} : { mtu }),
    ...(vlan === undefined || bridge !== undefined ? {} : { vlan }),
    ...(bridge === undefined ? {} : { bridge }),
  };
}

/** Chooses addresses for a new VM. Changes nothing. */
export function draftAddresses(state: ClusterState, vm: string, spec: VmSpec): AddressResult {
  const draft = new Draft(state, vm);
  const addresses: AllocatedAddress[] = [];
  for (const wanted of wantedAddresses(spec)) {
    const address = allocateInterface(draft, state, vm, wanted);
    if ('ok' in address) return { ok: false, refusal: address };
    addresses.push(address);
  }
  return { ok: true, draft: { addresses, networks: draft.networks, taken: draft.taken } };
}

/** The addresses of a VM after a change of its spec. `former` lists those that it gives up. */
export type RedraftResult =
  | { readonly ok: true; readonly draft: AddressDraft; readonly former: readonly FormerAddress[] }
  | { readonly ok: false; readonly refusal: Verdict };

/**
 * Chooses addresses for an existing VM. An interface that stays keeps its addresses, unless it requests others. A new
 * interface gets a former address of the VM back. A rollback prefers the addresses in `restored`, if the VM still owns
 * them. `pairs` gives the old position of each interface. Only a new build changes the MTU of an interface that stays.
 */
export function redraftAddresses(
  state: ClusterState,
  vm: Vm,
  spec: VmSpec,
  pairs: InterfacePairs,
  {
    restored = [],
    isNewBuild,
  }: { readonly restored?: readonly AllocatedAddress[] | undefined; readonly isNewBuild: boolean },
): RedraftResult {
  const draft = new Draft(state, vm.name);
  const interfaces = wantedAddresses(spec);
  const requested = new Set(interfaces.flatMap((wanted) => FAMILIES.flatMap((family) => wanted[family] ?? [])));
  const owned = ownedAddresses(vm);
  const addresses: AllocatedAddress[] = [];
  for (const wanted of interfaces) {
    const { position, network } = wanted;
    const before = vm.allocation.addresses?.find((one) => one.position === pairs[position]);
    const isOnNetwork = (one: FormerAddress) => one.network === network;
    const ownedAddress = (family: Family): string | undefined => {
      const asked = wanted[family];
      if (asked !== undefined)
        return owned.find((one) => isOnNetwork(one) && one.address === asked && draft.keep(asked))?.address;
      const former = (vm.formerAddresses ?? []).filter(isOnNetwork).map(({ address }) => address);
      const restoredAddress = restored.find((one) => one.position === position)?.[family]?.address;
      const stillOwned = owned.find((one) => isOnNetwork(one) && one.address === restoredAddress)?.address;
      // Take the first candidate that no interface requests or has taken: the restored address, then the current one,
      // then a former one.
      return [stillOwned ?? [], before?.[family]?.address ?? [], former]
        .flat()
        .find((one) => parseAddress(one)?.family === family && !requested.has(one) && draft.keep(one));
    };
    const given = allocateInterface(draft, state, vm.name, wanted, ownedAddress);
    if ('ok' in given) return { ok: false, refusal: given };
    // An interface with unchanged addresses also keeps the gateway and the name servers that its guest knows.
    const stays = before !== undefined && allocatedTexts([before]).join() === allocatedTexts([given]).join();
    const newMtu = isNewBuild && given.mtu !== undefined && inForce(state, 9) && { mtu: given.mtu };
    addresses.push(stays ? { ...before, position, ...newMtu } : given);
  }
  const used = new Set(allocatedTexts(addresses));
  const former = owned.filter(({ address }) => !used.has(address));
  return { ok: true, draft: { addresses, networks: draft.networks, taken: draft.taken }, former };
}

/**
 * Allocates an address on a network for each of these hosts, as long as addresses are free. The network in the result
 * includes them.
 */
export function draftHosts(state: ClusterState, network: Network, ids: readonly number[]): AddressDraft {
  const draft = new Draft(state, '');
  const hosts = [...(network.hosts ?? [])];
  // After its first allocation, the draft holds the network with the updated `last` address.
  const currentNetwork = (): Network => draft.networks[0] ?? network;
  for (const id of ids) {
    const host: HostAddress = { id };
    for (const family of FAMILIES) {
      const plan = state.addresses.plan(network.name, family);
      const address = plan === undefined ? undefined : draft.next(currentNetwork(), family, plan);
      if (address !== undefined) host[family] = address;
    }
    hosts.push(host);
  }
  return { addresses: [], networks: [{ ...network, last: currentNetwork().last, hosts }], taken: draft.taken };
}

/** Applies the changes of a draft, except for the VM itself. */
export function applyAddressDraft(tx: Transaction, { networks, taken }: AddressDraft): void {
  for (const network of networks) tx.put(network);
  for (const released of taken) tx.deleteReleased(released);
}
