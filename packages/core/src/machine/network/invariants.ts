/**
 * Invariants of networks and addresses. They are written from the rules, independently of `apply`. Each check appends
 * its violations to `found`.
 */
import { type Family, formatAddress, formatSubnet, parseAddress, parseSubnet } from '../../model/network/ip.ts';
import { NETWORK_LIMIT, type Network, type ReleasedAddress } from '../../model/network/network.ts';
import { wantedAddresses } from '../../model/network/vm-address.ts';
import type { Vm } from '../../model/vm/vm.ts';
import type { ClusterState } from '../state/state.ts';

const IP_FAMILIES: readonly Family[] = ['ipv4', 'ipv6'];

/** Why an address cannot belong to a network; undefined when it can. */
function addressProblem(network: Network, family: Family, text: string): string | undefined {
  const address = parseAddress(text);
  const spec = network.spec[family];
  const subnet = parseSubnet(spec?.subnet ?? '');
  if (address === undefined || formatAddress(address) !== text) return `${text} is not an address`;
  if (subnet === undefined || address.family !== family) return `${text} has another IP version`;
  if (address.value <= subnet.first || address.value >= subnet.last) return `${text} is not in ${formatSubnet(subnet)}`;
  return undefined;
}

/** Checks the addresses of one VM. */
export function checkVmAddresses(state: ClusterState, vm: Vm, found: string[]): void {
  const given = vm.allocation.addresses ?? [];
  const wanted = wantedAddresses(vm.spec);
  if (given.length !== wanted.length) found.push(`${vm.name} is on ${given.length} networks, not ${wanted.length}`);
  for (const [listIndex, allocated] of given.entries()) {
    const asked = wanted[listIndex];
    const network = state.table('network').get(allocated.network);
    if (asked?.network !== allocated.network || asked.position !== allocated.position) {
      found.push(`${vm.name} is on network ${allocated.network}, which it did not request`);
    }
    if (network === undefined) {
      found.push(`${vm.name} is on network ${allocated.network}, which does not exist`);
      continue;
    }
    for (const family of IP_FAMILIES) {
      const ip = allocated[family];
      if (ip === undefined) continue;
      if (asked?.[family] !== undefined && asked[family] !== ip.address) {
        found.push(`${vm.name} requested ${asked[family]} but has ${ip.address}`);
      }
      const wrong = addressProblem(network, family, ip.address);
      if (wrong !== undefined) found.push(`${vm.name} on network ${network.name}: ${wrong}`);
      if (network.spec[family]?.gateway === ip.address) found.push(`${vm.name} has the gateway ${ip.address}`);
      const other = state.indexes.addressUser(ip.address);
      if (other !== vm.name) found.push(`address ${ip.address} belongs to ${vm.name} and ${other ?? 'nobody'}`);
      const released = state.addresses.released(ip.address);
      if (released !== undefined) found.push(`${vm.name} has ${ip.address}, which ${released.vm} released`);
    }
  }
  checkFormerAddresses(state, vm, found);
}

/** Checks that the addresses that a VM has given up, but not yet released, are still reserved for it. */
function checkFormerAddresses(state: ClusterState, vm: Vm, found: string[]): void {
  for (const { network, address } of vm.formerAddresses ?? []) {
    if (state.table('network').get(network) === undefined) found.push(`${vm.name} had ${address} of a missing network`);
    if (state.indexes.addressUser(address) !== vm.name) found.push(`former address ${address} is not ${vm.name}'s`);
    if (state.addresses.released(address) !== undefined) found.push(`former address ${address} is released too`);
  }
}

/**
 * Checks the counters of a network, and that it overlaps no other. `released` counts all releases, and `freed` those
 * whose hold has ended.
 */
function checkNetwork(state: ClusterState, network: Network, found: string[]): void {
  const { name, released, freed } = network;
  if (freed > released) found.push(`network ${name} has ${released} released and ${freed} freed addresses`);
  if (network.createdIndex > state.index) found.push(`network ${name} was created at a future index`);
  for (const other of state.table('network').all()) {
    if (other.name <= name) continue;
    for (const family of IP_FAMILIES) {
      const a = parseSubnet(network.spec[family]?.subnet ?? '');
      const b = parseSubnet(other.spec[family]?.subnet ?? '');
      if (a !== undefined && b !== undefined && a.first <= b.last && b.first <= a.last) {
        found.push(`networks ${name} and ${other.name} overlap`);
      }
    }
  }
}

/** Checks that the records of released addresses are unique, and agree with the counters of their networks. */
function checkReleased(state: ClusterState, records: readonly ReleasedAddress[], found: string[]): void {
  const texts = new Set<string>();
  const sequences = new Set<string>();
  const held = new Map<string, number>();
  for (const { network: name, address, sequence } of records) {
    const network = state.table('network').get(name);
    if (texts.has(address)) found.push(`address ${address} is released twice`);
    if (sequences.has(`${name}/${sequence}`))
      found.push(`network ${name}: two released addresses have number ${sequence}`);
    texts.add(address);
    sequences.add(`${name}/${sequence}`);
    if (state.addresses.released(address)?.sequence !== sequence) found.push(`released ${address} is not indexed`);
    if (network === undefined) {
      found.push(`released address ${address} belongs to network ${name}, which does not exist`);
      continue;
    }
    if (sequence > network.released) found.push(`network ${name} has not released number ${sequence} yet`);
    if (sequence > network.freed) held.set(name, (held.get(name) ?? 0) + 1);
  }
  for (const { name, released, freed } of state.table('network').all()) {
    const count = held.get(name) ?? 0;
    if (count !== released - freed)
      found.push(`network ${name} should hold ${released - freed} addresses, but ${count} exist`);
  }
  if (records.length !== state.addresses.size) found.push(`${records.length} addresses are released`);
}

/**
 * Checks the addresses of hosts and of the name server, and adds them to `users`, which maps each address to its owner.
 */
function checkHosts(state: ClusterState, network: Network, users: Map<string, string>, found: string[]): void {
  const { name, hosts = [] } = network;
  if (hosts.length > 0 && network.spec.link === undefined) found.push(`hosts have addresses on network ${name}`);
  for (const text of IP_FAMILIES.flatMap((family) => network.nameServer?.[family] ?? [])) {
    if (users.has(text)) found.push(`address ${text} belongs to ${users.get(text)} and the name server`);
    users.set(text, 'the name server');
  }
  for (const host of hosts) {
    for (const family of IP_FAMILIES) {
      const text = host[family];
      if (text === undefined) continue;
      const wrong = addressProblem(network, family, text);
      if (wrong !== undefined) found.push(`host ${host.id} on network ${name}: ${wrong}`);
      if (network.spec[family]?.gateway === text) found.push(`host ${host.id} has the gateway ${text}`);
      if (state.addresses.released(text) !== undefined) found.push(`host ${host.id} has ${text}, which is released`);
      const other = users.get(text);
      if (other !== undefined) found.push(`address ${text} belongs to ${other} and host ${host.id}`);
      users.set(text, `host ${host.id}`);
    }
  }
}

/** Checks all networks and addresses. */
export function checkNetworks(state: ClusterState, found: string[]): void {
  const users = new Map<string, string>();
  const usesByNetwork = new Map<string, number>();
  for (const vm of state.vms()) {
    checkVmAddresses(state, vm, found);
    const { allocation, formerAddresses = [] } = vm;
    const given = allocation.addresses ?? [];
    for (const { network } of [...given, ...formerAddresses])
      usesByNetwork.set(network, (usesByNetwork.get(network) ?? 0) + 1);
    const present = given.flatMap((one) => IP_FAMILIES.flatMap((family) => one[family] ?? []));
    for (const { address } of [...present, ...formerAddresses]) {
      const other = users.get(address);
      if (other !== undefined) found.push(`address ${address} belongs to ${other} and ${vm.name}`);
      users.set(address, vm.name);
    }
  }
  const vmAddressCount = users.size;
  let previousName = '';
  for (const network of state.table('network').all()) {
    if (network.name <= previousName) found.push(`network ${network.name} is listed after ${previousName}`);
    previousName = network.name;
    checkNetwork(state, network, found);
    checkHosts(state, network, users, found);
    const counted = usesByNetwork.get(network.name) ?? 0;
    const indexed = state.indexes.networkUses(network.name);
    if (counted !== indexed) found.push(`network ${network.name} has ${counted} uses, ${indexed} are indexed`);
  }
  if (vmAddressCount !== state.indexes.addressCount) found.push(`${vmAddressCount} addresses are in use`);
  if (state.table('network').size > NETWORK_LIMIT) found.push(`there are ${state.table('network').size} networks`);
  checkReleased(state, [...state.releasedAddresses()], found);
}
