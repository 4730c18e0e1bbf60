/** Computes the DNS names that guests and hosts can look up. */

import { backends } from '../../machine/set/backends.ts';
import { membersOf } from '../../machine/set/set.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import { FAMILIES } from '../../model/network/ip.ts';
import type { Network } from '../../model/network/network.ts';
import { asRunning } from '../../model/vm/running-links.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { DEFAULT_PROJECT, localName, projectOf } from '../../model/vm/vm-name.ts';
import type { HostNetworks, NameView, NetworkName } from '../../ports/networks.ts';

/** The addresses of a VM, set or host on one network. */
interface Entry {
  readonly owner: string;
  /** Undefined for a host. */
  readonly project: string | undefined;
  readonly network: string;
  readonly addresses: readonly string[];
}

function vmEntries(owner: string, vm: Vm): Entry[] {
  return (asRunning(vm).allocation.addresses ?? []).map((given) => ({
    owner,
    project: projectOf(owner),
    network: given.network,
    addresses: FAMILIES.flatMap((family) => given[family]?.address ?? []),
  }));
}

function fullName({ owner, network, addresses }: Entry): NetworkName {
  return { name: `${owner}.${network}`, addresses };
}

function withoutTaken(taken: readonly Entry[], entries: readonly Entry[]): Entry[] {
  const known = new Set(taken.map((one) => fullName(one).name));
  return entries.filter((one) => !known.has(fullName(one).name));
}

/** All names of the cluster. If names collide, a VM wins over a host, and a host over a set. */
function entriesOf(state: ClusterState, connectedNetworks: readonly Network[]): Entry[] {
  const ofHosts = connectedNetworks.flatMap(({ name: network, hosts = [] }) =>
    hosts.map((one) => ({
      owner: `${state.host(one.id)?.name}`,
      project: undefined,
      network,
      addresses: FAMILIES.flatMap((family) => one[family] ?? []),
    })),
  );
  const ofVms = [...state.vms()].flatMap((vm) => vmEntries(vm.name, vm));
  const ofSets = [...state.table('vmset').all()].flatMap((set) =>
    backends(state, membersOf(state, set)).flatMap((vm) => vmEntries(set.name, vm)),
  );
  // Sets come last, because dnsmasq answers a reverse lookup with the first name of an address.
  const all = [...withoutTaken(ofVms, ofHosts), ...ofVms, ...withoutTaken(ofHosts, ofSets)];
  return all.filter(({ addresses }) => addresses.length > 0);
}

function shortNamesOf(entries: readonly Entry[], project: string): NetworkName[] {
  return entries
    .filter((one) => one.project === project)
    .map(({ owner, addresses }) => ({ name: localName(owner), addresses }));
}

/** The names for the guests of a project that share the networks `shared` with other projects. */
function viewNames(
  entries: readonly Entry[],
  project: string,
  shared: readonly string[],
): Omit<NameView, 'key' | 'vms'> {
  const own = entries.filter((one) => one.project === project);
  const ownNetworks = new Set(own.map(({ network }) => network));
  // A guest completes `db` to `db.NETWORK`. That must be its project's, and not a host or a VM of the default project.
  const ownNames = new Set(own.map(({ owner }) => localName(owner)));
  const isVisible = (one: Entry) =>
    one.project === project ||
    (!ownNames.has(one.owner) &&
      (one.project === undefined ? ownNetworks.has(one.network) : shared.includes(one.network)));
  const aliases = project === DEFAULT_PROJECT ? [] : own.map((one) => ({ ...one, owner: localName(one.owner) }));
  return {
    names: [...entries.filter(isVisible), ...aliases].map(fullName),
    shortNames: shortNamesOf(own, project),
  };
}

/**
 * Returns the names for a host with these `guests`. Its name server must also resolve the guests of other hosts. Once
 * there is another project than the default one, each guest gets a view with only the names of its project and its
 * networks.
 */
export function namesOf(
  state: ClusterState,
  connectedNetworks: readonly Network[],
  guests: readonly Vm[],
): Pick<HostNetworks, 'names' | 'shortNames' | 'views'> {
  const entries = entriesOf(state, connectedNetworks);
  const names = entries.map(fullName);
  const projects = new Map<string, Set<string>>();
  for (const { network, project } of entries) {
    if (project !== undefined) projects.set(network, (projects.get(network) ?? new Set<string>()).add(project));
  }
  const isDefault = (project: string | undefined) => project === undefined || project === DEFAULT_PROJECT;
  if (entries.every(({ project }) => isDefault(project)) && guests.every(({ name }) => isDefault(projectOf(name))))
    return { names, shortNames: shortNamesOf(entries, DEFAULT_PROJECT) };
  const views = new Map<string, NameView & { vms: string[] }>();
  for (const { name, allocation } of guests.map(asRunning)) {
    const project = projectOf(name);
    const networks = new Set(allocation.addresses?.map(({ network }) => network));
    const shared = [...networks].filter((network) => (projects.get(network)?.size ?? 0) > 1).sort();
    const key = [project, ...shared].join(' ');
    const view = views.get(key) ?? { key, vms: [], ...viewNames(entries, project, shared) };
    view.vms.push(name);
    views.set(key, view);
  }
  return { names, views: [...views.values()] };
}
