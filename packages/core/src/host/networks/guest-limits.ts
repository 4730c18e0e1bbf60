/** Computes what a host keeps its guests from: n3x's ports, the VMs of other projects, and closed networks. */
import { unpublishedOwnPorts } from '../../machine/network/own-ports.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import { FAMILIES, parseAddress } from '../../model/network/ip.ts';
import { carrierOf, enforcedRules, type Network } from '../../model/network/network.ts';
import { fits, isEverybody, type NetworkRule, namedProject } from '../../model/network/network-rule.ts';
import { asRunning } from '../../model/vm/running-links.ts';
import { hasUserNetworking, type Vm } from '../../model/vm/vm.ts';
import { projectOf } from '../../model/vm/vm-name.ts';
import type { AllowedTraffic, GuestLimits, UserGuest } from '../../ports/networks.ts';
import { dhcpAddressOf } from './connected.ts';

/** A VM with its addresses on one network. On a bridge, that is its known DHCP lease. */
export interface Member {
  readonly vm: Vm;
  readonly addresses: readonly string[];
}

/** The VMs of all hosts, by network. */
export type Members = ReadonlyMap<string, readonly Member[]>;

export function membersByNetwork(state: ClusterState): Members {
  const members = new Map<string, Member[]>();
  for (const vm of state.vms()) {
    for (const given of asRunning(vm).allocation.addresses ?? []) {
      const known = members.get(given.network) ?? [];
      const addresses = [...FAMILIES.map((family) => given[family]?.address), dhcpAddressOf(vm, given)];
      known.push({ vm, addresses: addresses.filter((one) => one !== undefined) });
      members.set(given.network, known);
    }
  }
  return members;
}

/**
 * The VMs of a host to which n3x has given user networking. Earlier builds count, because the guest of one keeps
 * running during an update.
 */
export function userVmsOf(state: ClusterState, hostId: number): Vm[] {
  return [...state.vmsOnHost(hostId)].filter(
    ({ spec, revisions = [] }) => hasUserNetworking(spec) || revisions.some((past) => hasUserNetworking(past.spec)),
  );
}

function addressesOf(members: readonly Member[]): string[] {
  return members.flatMap(({ addresses }) => addresses);
}

function rulesBetweenVms({ spec }: Network): readonly NetworkRule[] | undefined {
  return enforcedRules(spec)?.filter(({ outside }) => outside === undefined);
}

/**
 * The connections that rules allow from the VMs of one project to those of another one, on another network. The hosts
 * must be the gateway of both networks.
 */
function joinsOf(networks: readonly Network[], members: Members): AllowedTraffic[] {
  const routed = networks.filter(({ nameServer }) => nameServer === undefined);
  return routed.flatMap((network) =>
    (rulesBetweenVms(network) ?? []).flatMap(({ from, to, ports }) => {
      const project = namedProject(from);
      const targets = (members.get(network.name) ?? []).filter(
        ({ vm }) => fits(vm, to) && projectOf(vm.name) !== project,
      );
      if (project === undefined || targets.length === 0) return [];
      const clients = routed
        .flatMap((other) => (other === network ? [] : (members.get(other.name) ?? [])))
        .filter(({ vm }) => fits(vm, from));
      return clients.length === 0 ? [] : { from: addressesOf(clients), to: addressesOf(targets), ports };
    }),
  );
}

/** What the rules of closed networks allow to a VM with user networking. */
function allowedToUser(vm: Vm, networks: readonly Network[], members: Members): AllowedTraffic[] {
  return networks.flatMap((network) =>
    (rulesBetweenVms(network) ?? [])
      .filter(({ from }) => fits(vm, from))
      .flatMap((rule) => {
        const targets = (members.get(network.name) ?? []).filter(
          (one) =>
            fits(one.vm, rule.to) &&
            (namedProject(rule.from) !== undefined || projectOf(one.vm.name) === projectOf(vm.name)),
        );
        return targets.length === 0 ? [] : { from: undefined, to: addressesOf(targets), ports: rule.ports };
      }),
  );
}

function projectsOf(networks: readonly Network[], members: Members): GuestLimits['projects'] {
  const projects = new Map<string, { name: string; addresses: string[]; open: string[] }>();
  for (const network of networks) {
    for (const { vm, addresses } of members.get(network.name) ?? []) {
      const name = projectOf(vm.name);
      const project = projects.get(name) ?? { name, addresses: [], open: [] };
      project.addresses.push(...addresses);
      if (enforcedRules(network.spec) === undefined) project.open.push(...addresses);
      projects.set(name, project);
    }
  }
  return [...projects.values()];
}

/** The guests of closed networks on bridges, and what the rules there allow to everybody. */
function closedLansOf(lans: readonly Network[], members: Members): GuestLimits['closedLans'] {
  const closed = lans.filter(({ spec }) => enforcedRules(spec) !== undefined);
  return {
    addresses: closed.flatMap(({ name }) => addressesOf(members.get(name) ?? [])),
    allowed: closed.flatMap((lan) =>
      (rulesBetweenVms(lan) ?? [])
        .filter(({ from }) => isEverybody(from))
        .map(({ to, ports }) => {
          const targets = (members.get(lan.name) ?? []).filter(({ vm }) => fits(vm, to));
          return { from: undefined, to: addressesOf(targets), ports };
        }),
    ),
  };
}

/** All addresses at which a guest could reach a host. */
function hostAddresses(state: ClusterState, networks: readonly Network[]): string[] {
  const all = [
    ...[...state.hosts()].flatMap(({ addresses, facts }) => [
      ...addresses.map((text) => text.split('/')[2] ?? ''),
      ...(facts?.listeners?.addresses ?? []),
    ]),
    ...networks.flatMap(({ hosts = [] }) => hosts.flatMap((host) => FAMILIES.flatMap((family) => host[family] ?? []))),
    state.cluster?.settings.address ?? '',
  ];
  return [...new Set(all)].filter((one) => parseAddress(one) !== undefined).sort();
}

/** The limits of a host's guests. `connected` has the networks with a link, and `userVms` is from {@link userVmsOf}. */
export function guestLimits(
  state: ClusterState,
  hostId: number,
  { connected, members, userVms }: { connected: readonly Network[]; members: Members; userVms: readonly Vm[] },
): GuestLimits {
  const networks = connected.filter((network) => carrierOf(network) !== undefined);
  const lans = connected.filter((network) => carrierOf(network) === undefined);
  const ownVms = [...state.vmsOnHost(hostId), ...state.vmsMovingTo(hostId)];
  return {
    hosts: hostAddresses(state, networks),
    ports: unpublishedOwnPorts(state),
    exempt: ownVms.filter(({ spec }) => spec.hostAccess === true).map(({ name, uid }) => ({ name, uid })),
    projects: projectsOf(networks, members),
    joins: joinsOf(networks, members),
    closedLans: closedLansOf(lans, members),
    userGuests: userVms
      .filter(({ spec }) => spec.hostAccess !== true)
      .map((vm): UserGuest => ({ name: vm.name, uid: vm.uid, allowed: allowedToUser(vm, networks, members) })),
  };
}
