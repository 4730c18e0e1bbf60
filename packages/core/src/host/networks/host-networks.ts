/** Computes the network configuration that a host must have, and decides whether a VM may start on its networks. */
import { followedMtu, followsPaths } from '../../machine/network/mtu.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import { moveOf } from '../../model/move/move.ts';
import { FAMILIES, type Family } from '../../model/network/ip.ts';
import { carrierOf, enforcedRules, mtuOf, type Network } from '../../model/network/network.ts';
import { fits, type GuestSelector, isEverybody, type NetworkRule } from '../../model/network/network-rule.ts';
import { asRunning } from '../../model/vm/running-links.ts';
import { forwardsItself, type Vm } from '../../model/vm/vm.ts';
import {
  type AllowedTraffic,
  type GuestLink,
  type HostNetwork,
  type HostNetworks,
  NO_NETWORKS,
  type ObservedNetwork,
  type PublishedPort,
} from '../../ports/networks.ts';
import type { StartBlocker } from '../volumes/start-blocker.ts';
import { carriedTaps, standInNetworks } from './carried.ts';
import { clusterPortsOf } from './cluster-ports.ts';
import {
  connectedInterfaces,
  dhcpAddressOf,
  hasOtherRoutes,
  plannedInterfaces,
  publishedAddress,
  shapeField,
} from './connected.ts';
import { guestLimits, type Member, type Members, membersByNetwork, userVmsOf } from './guest-limits.ts';
import { lansOf } from './lans.ts';
import { namesOf } from './names.ts';
import { tunnelPeersOf, underlayOf } from './paths.ts';

/** Returns the destinations outside the network that the VM may reach, if a rule limits them. */
function outsideLimitOf(vm: Vm, on: Network): Pick<GuestLink, 'outside'> {
  const matchingRules =
    enforcedRules(on.spec)?.filter(({ from, outside }) => outside !== undefined && fits(vm, from)) ?? [];
  if (matchingRules.length === 0) return {};
  return { outside: matchingRules.flatMap(({ outside: to = 'none', ports }) => (to === 'none' ? [] : { to, ports })) };
}

/**
 * Returns this host's guests and the gateways that they were given, both by network. A network's gateway may have
 * changed since.
 */
function guestsOf(state: ClusterState, hostId: number) {
  const guests = new Map<string, GuestLink[]>();
  const gateways = new Map<string, Set<string>>();
  // Two flakes may choose the same tap name. The running VM then gets the tap.
  const taps = new Set<string>();
  const runningFirstRank = ({ status }: Vm) => (status.pid === undefined ? 1 : 0);
  const incoming = [...state.vmsMovingTo(hostId)].filter((vm) => moveOf(vm)?.live !== undefined);
  for (const vm of [...state.vmsOnHost(hostId)]
    .sort((a, b) => runningFirstRank(a) - runningFirstRank(b))
    .concat(incoming)) {
    for (const { on, given, tap, mac } of connectedInterfaces(state, vm)) {
      if (taps.has(tap)) continue;
      taps.add(tap);
      const ips = FAMILIES.flatMap((family) => given[family] ?? []);
      const links = guests.get(on.name) ?? [];
      const networkGateways = gateways.get(on.name) ?? new Set<string>();
      links.push({
        vm: vm.name,
        tap,
        mac,
        addresses: [ips.map(({ address }) => address), dhcpAddressOf(vm, given) ?? []].flat(),
        ...outsideLimitOf(vm, on),
        ...(incoming.includes(vm) && { isIncoming: true }),
        ...shapeField(state, vm.shape),
      });
      for (const { gateway, prefix } of ips) if (gateway !== undefined) networkGateways.add(`${gateway}/${prefix}`);
      guests.set(on.name, links);
      gateways.set(on.name, networkGateways);
    }
  }
  // Their order must not show which of them run, or each start would change the configuration.
  for (const links of guests.values()) links.sort((a, b) => Number(a.vm > b.vm) - Number(a.vm < b.vm));
  return { guests, gateways };
}

/**
 * Returns the host ports that the firewall forwards to guests. A port is forwarded only while its guest runs: before
 * the start, n3xd checks whether a program of the host uses it, such as the ssh server.
 */
function publishedPortsOf(state: ClusterState, hostId: number): PublishedPort[] {
  return [...state.vmsOnHost(hostId)].flatMap((vm) => {
    const { source } = asRunning(vm).spec;
    if (source.kind !== 'inline' || forwardsItself(source) || vm.status.pid === undefined) return [];
    const address = publishedAddress(state, vm);
    if (address === undefined) return [];
    return source.forwards.map(({ protocol, guestPort }, at) => ({
      protocol,
      address,
      guestPort,
      hostPort: vm.allocation.hostPorts[at] ?? 0,
      ...(hasOtherRoutes(state, vm) && { hasOtherRoutes: true as const }),
    }));
  });
}

/**
 * Resolves the rules of a network to IP addresses. Every host has the rules for all guests, since both ends filter a
 * packet.
 */
function allowedBy(
  { hosts = [] }: Network,
  guests: readonly Member[],
  rules: readonly NetworkRule[],
): AllowedTraffic[] {
  const addressesOf = (selector: GuestSelector) =>
    isEverybody(selector)
      ? undefined
      : guests.filter(({ vm }) => fits(vm, selector)).flatMap(({ addresses }) => addresses);
  const hostAddresses = hosts.flatMap((host) => FAMILIES.flatMap((family) => host[family] ?? []));
  return [
    // Always allow traffic from and to all hosts. Otherwise a guest could only talk with its own host.
    { from: hostAddresses, to: undefined, ports: undefined },
    { from: undefined, to: hostAddresses, ports: undefined },
    ...rules
      .filter(({ outside }) => outside === undefined)
      .map(({ from, to, ports }) => ({ from: addressesOf(from), to: addressesOf(to), ports })),
  ];
}

/** Returns a network's MTU on its host. Its ports also carry the largest packets that a guest may have been allowed. */
function mtuFields({ spec, formerMtu = 0 }: Network, followed: number): Pick<HostNetwork, 'mtu' | 'portMtu'> {
  const largest = mtuOf(spec) ?? 0;
  const mtu = followsPaths(spec) ? followed : largest;
  const portMtu = Math.max(largest, formerMtu);
  return portMtu > mtu ? { mtu, portMtu } : { mtu };
}

/** Returns the complete network configuration that this host must have. */
export function hostNetworks(state: ClusterState, hostId: number | undefined): HostNetworks {
  if (hostId === undefined) return NO_NETWORKS;
  const connectedNetworks = [...state.table('network').all()].filter(({ spec }) => spec.link !== undefined);
  const self = state.host(hostId);
  const clusterPorts = clusterPortsOf(state, hostId);
  const userVms = userVmsOf(state, hostId);
  if (self === undefined) return NO_NETWORKS;
  const standIns = standInNetworks(state, hostId);
  const linkCount = connectedNetworks.length + clusterPorts.length + standIns.length;
  const isSending = linkCount + state.table('mirror').size > 0 || carriedTaps(state).length > 0;
  const tunnelPeers = isSending ? tunnelPeersOf(state, self) : [];
  const idle = tunnelPeers.length === 0 ? NO_NETWORKS : { ...NO_NETWORKS, tunnelPeers };
  if (linkCount + userVms.length === 0) return idle;
  const members: Members = connectedNetworks.length === 0 ? new Map() : membersByNetwork(state);
  const limits = guestLimits(state, hostId, { connected: connectedNetworks, members, userVms });
  if (linkCount === 0) return { ...idle, limits };
  const followed = followedMtu(state);
  const { guests, gateways } = guestsOf(state, hostId);
  const networks = connectedNetworks.flatMap((network): HostNetwork | [] => {
    const { name, createdIndex, spec, hosts = [], nameServer } = network;
    // The carrier is the VXLAN or VLAN between the hosts. Networks on a bridge have none, and follow as `lans`.
    const carrier = carrierOf(network);
    if (carrier === undefined) return [];
    // Leave out a VLAN if this host has no trunk and no guest on it.
    if (carrier.kind === 'vlan' && self.facts?.trunk === undefined && !guests.has(name)) return [];
    const withPrefixLength = (addressIn: (family: Family) => string | undefined) =>
      FAMILIES.flatMap((family) => {
        const address = addressIn(family);
        return address === undefined ? [] : [`${address}/${spec[family]?.subnet.split('/')[1]}`];
      });
    const ownAddresses = hosts.find(({ id }) => id === hostId);
    const all = members.get(name) ?? [];
    const rules = enforcedRules(spec);
    const common = {
      name,
      createdIndex,
      carrier,
      ...mtuFields(network, followed),
      subnets: FAMILIES.flatMap((family) => spec[family]?.subnet ?? []),
      own: withPrefixLength((family) => ownAddresses?.[family]),
      guests: guests.get(name) ?? [],
      dns: spec.dns ?? [],
      ...(rules === undefined ? {} : { allowed: allowedBy(network, all, rules) }),
      ...shapeField(state, spec.shape),
    };
    // Without `nameServer`, the hosts are the network's gateway. With it, an external router is.
    if (nameServer === undefined) {
      const currentGateways = withPrefixLength((family) => spec[family]?.gateway);
      return { ...common, gateways: [...new Set([...currentGateways, ...(gateways.get(name) ?? [])])].sort() };
    }
    const otherHostAddresses = hosts.flatMap((host) =>
      host === ownAddresses ? [] : FAMILIES.flatMap((family) => host[family] ?? []),
    );
    const external = {
      routers: FAMILIES.flatMap((family) => spec[family]?.gateway ?? []),
      nameServers: withPrefixLength((family) => nameServer[family]),
      members: [...otherHostAddresses, ...all.flatMap(({ addresses }) => addresses)],
    };
    return { ...common, gateways: [], external };
  });
  const lans = lansOf(state, self, guests);
  const tapVms = networks.flatMap((network) => network.guests.flatMap(({ vm }) => state.vm(vm) ?? []));
  // Without a network of its own, a host has no name server.
  const askers = networks.length === 0 ? [] : [...new Set([...tapVms, ...userVms])];
  return {
    ...idle,
    networks,
    ...(lans.length === 0 ? {} : { lans }),
    ...(clusterPorts.length === 0 ? {} : { clusterPorts }),
    ...(standIns.length > 0 && { standIns }),
    ...underlayOf(state, self),
    ports: publishedPortsOf(state, hostId),
    ...namesOf(state, connectedNetworks, askers),
    limits,
  };
}

/** Why the VM must not start yet: a network that it is on does not work on this host. Undefined when it may start. */
export function networkBlocker(
  state: ClusterState,
  vm: Vm,
  observed: ReadonlyMap<string, ObservedNetwork>,
): StartBlocker | undefined {
  for (const { on } of plannedInterfaces(state, vm)) {
    const found = observed.get(on.name);
    if (found === undefined || found.createdIndex !== on.createdIndex) {
      return { phase: 'building', reason: 'ConnectingNetwork', message: `waits for its network ${on.name}` };
    }
    if (found.problem !== '') {
      const message = `its network ${on.name} does not work on this host: ${found.problem}`;
      return { phase: 'failed', reason: 'NetworkFailed', message };
    }
  }
  return undefined;
}
