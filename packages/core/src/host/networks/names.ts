/** Computes the DNS names that guests and hosts can look up. */

import { backends } from '../../machine/set/backends.ts';
import { membersOf } from '../../machine/set/set.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import { FAMILIES } from '../../model/network/ip.ts';
import type { Network } from '../../model/network/network.ts';
import type { Vm } from '../../model/vm/vm.ts';
import type { NetworkName } from '../../ports/networks.ts';

/** Returns `<name>.<network>` with the VM's addresses, for each of its networks. */
function vmNames(name: string, { allocation }: Vm): NetworkName[] {
  return (allocation.addresses ?? []).map((given) => ({
    name: `${name}.${given.network}`,
    addresses: FAMILIES.flatMap((family) => given[family]?.address ?? []),
  }));
}

function withoutTaken(taken: readonly NetworkName[], names: readonly NetworkName[]): NetworkName[] {
  const known = new Set(taken.map(({ name }) => name));
  return names.filter(({ name }) => !known.has(name));
}

/**
 * Returns all names of the cluster, because each host's name server must also resolve the guests of other hosts. If
 * names collide, a VM wins over a host, and a host over a set.
 */
export function namesOf(state: ClusterState, connectedNetworks: readonly Network[]): NetworkName[] {
  const hostNames = connectedNetworks.flatMap(({ name, hosts = [] }) =>
    hosts.map((one) => ({
      name: `${state.host(one.id)?.name}.${name}`,
      addresses: FAMILIES.flatMap((family) => one[family] ?? []),
    })),
  );
  const namesOfVms = [...state.vms()].flatMap((vm) => vmNames(vm.name, vm));
  const setNames = [...state.table('vmset').all()].flatMap((set) =>
    backends(state, membersOf(state, set)).flatMap((vm) => vmNames(set.name, vm)),
  );
  // Sets come last, because dnsmasq answers a reverse lookup with the first name of an address.
  const all = [...withoutTaken(namesOfVms, hostNames), ...namesOfVms, ...withoutTaken(hostNames, setNames)];
  return all.filter(({ addresses }) => addresses.length > 0);
}
