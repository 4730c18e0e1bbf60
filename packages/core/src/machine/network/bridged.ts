/**
 * Rules for networks on an existing bridge of the hosts. The user's router assigns their addresses, and hosts report
 * the addresses that they see guests use.
 */
import { ERROR_CODES } from '../../base/errors.ts';
import { bridgeProblem, vlansOf } from '../../model/network/bridge.ts';
import { contains, parseRange } from '../../model/network/ip.ts';
import type { NetworkChanges, NetworkLink, NetworkSpec } from '../../model/network/network.ts';
import { type SeenAddress, type WantedAddress, wantedAddresses } from '../../model/network/vm-address.ts';
import type { Vm, VmSpec } from '../../model/vm/vm.ts';
import { same } from '../state/difference.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, unchanged, type Verdict } from '../verdict.ts';
import type { NetworkCommand } from './commands.ts';

/** The address ranges that no guest can have: unspecified, loopback, link-local, multicast and reserved. */
const RESERVED_RANGES = ['0.0.0.0/8', '127.0.0.0/8', '169.254.0.0/16', '224.0.0.0/3'].flatMap(
  (one) => parseRange(one) ?? [],
);

/** The bridge that a network is on, if any. */
function bridgeOf(state: ClusterState, network = ''): string | undefined {
  return state.table('network').get(network)?.spec.link?.bridge;
}

/**
 * Whether the second argument, a VLAN network, would take its VLAN away from the network `bridged`. Linux delivers the
 * frames of a VLAN to the link that n3x creates for it on a trunk, and not to the bridge above that trunk.
 */
function takesVlan(state: ClusterState, { vlan = 0, bridge }: NetworkLink, bridged: NetworkLink): boolean {
  if (bridge !== undefined || bridged.bridge === undefined || !vlansOf(bridged).includes(vlan)) return false;
  return [...state.hosts()].some(({ facts }) => facts?.trunk !== undefined && facts.trunk.name !== bridged.bridge);
}

/**
 * Why a network cannot have `link` while another network has `other`. Networks with `trunk`, which pass tagged VLANs to
 * their guests, may share VLANs.
 */
function clashOf(state: ClusterState, link: NetworkLink, other: NetworkLink): string | undefined {
  const { bridge, vlan, trunk } = link;
  if (takesVlan(state, other, link)) return `has VLAN ${other.vlan} on the hosts' trunks. Use another VLAN`;
  if (takesVlan(state, link, other)) return `has VLAN ${vlan} on the bridge ${other.bridge}. Use another VLAN`;
  if (bridge === undefined || bridge !== other.bridge || vlan !== other.vlan) return undefined;
  if ((trunk ?? other.trunk) !== undefined) return undefined;
  return `has ${vlan === undefined ? '' : `VLAN ${vlan} on `}the bridge ${bridge}. Use that network`;
}

/** Refuses a link that would share a bridge or one of its VLANs with another network. */
export function linkClashRefusal(
  state: ClusterState,
  name: string,
  { link }: NetworkSpec,
  action: 'created' | 'changed',
): Verdict | undefined {
  for (const { name: other, spec } of state.table('network').all()) {
    const clash = other !== name && link && spec.link && clashOf(state, link, spec.link);
    if (!clash) continue;
    const message = `network ${name} cannot be ${action}: network ${other} ${clash}`;
    return no(ERROR_CODES.conflict, message, { kind: 'network', name, other });
  }
  return undefined;
}

/** The link of a network on a bridge after a change of its VLANs. A `vlan` of null in `changes` removes the VLAN. */
export function changedVlans({ vlan, trunk, untagged, ...rest }: NetworkLink, changes: NetworkChanges): NetworkLink {
  const nextVlan = changes.vlan === undefined ? vlan : changes.vlan;
  const nextTrunk = changes.trunk?.toSorted((a, b) => a - b) ?? trunk;
  return {
    ...rest,
    ...(nextVlan && { vlan: nextVlan }),
    ...(nextTrunk && { trunk: nextTrunk }),
    ...((changes.untagged ?? untagged) && { untagged: true }),
  };
}

/** Refuses a new network whose bridge no host has. */
export function missingBridgeRefusal(state: ClusterState, name: string, { link }: NetworkSpec): Verdict | undefined {
  const bridge = link?.bridge;
  if (bridge === undefined) return undefined;
  const reported = [...state.hosts()].map(({ facts }) => facts?.bridges ?? []);
  if (reported.some((bridges) => bridgeProblem(bridges, bridge) === undefined)) return undefined;
  const knownBridges = [...new Set(reported.flat())].sort().slice(0, 4);
  const wayOut = `Make it, on NixOS with services.n3x.hostNetwork${knownBridges.length === 0 ? '' : `, or use ${knownBridges.join(' or ')}`}`;
  const message = `network ${name} cannot be created: no host has a bridge ${bridge}. ${wayOut}`;
  return no(ERROR_CODES.refused, message, { kind: 'network', name });
}

/** Refuses an interface on a bridged network unless it is a plain tap without a requested address. */
export function bridgedInterfaceRefusal(state: ClusterState, name: string, spec: VmSpec): Verdict | undefined {
  for (const { position, network, ipv4, ipv6 } of wantedAddresses(spec)) {
    if (bridgeOf(state, network) === undefined) continue;
    const nic = spec.source.kind === 'inline' ? spec.source.interfaces[position] : undefined;
    if (nic !== undefined && (nic.type !== 'tap' || nic.routed === true)) {
      const message = `VM ${name}: n3x connects network ${network} to its bridge, so write only --net ${network}`;
      return no(ERROR_CODES.invalid, message, { name });
    }
    if ((ipv4 ?? ipv6) === undefined) continue;
    const message = `VM ${name} cannot ask for ${ipv4 ?? ipv6}: your router gives out the addresses of network ${network}. Reserve it there`;
    return no(ERROR_CODES.invalid, message, { name });
  }
  return undefined;
}

/** Returns the interfaces that get their addresses from n3x, and not from a router. */
export function assignedAddresses(state: ClusterState, spec: VmSpec): WantedAddress[] {
  return wantedAddresses(spec).filter(({ network }) => bridgeOf(state, network) === undefined);
}

/** Returns the VM with `seenAddresses` replaced by the entries of `seen` that match its interfaces on bridges. */
export function withSeen({ seenAddresses: _, ...vm }: Vm, seen: readonly SeenAddress[] = []): Vm {
  const seenAddresses = (vm.allocation.addresses ?? [])
    .filter(({ bridge }) => bridge !== undefined)
    .flatMap(({ position, network }) => seen.find((one) => one.position === position && one.network === network) ?? []);
  return seenAddresses.length === 0 ? vm : { ...vm, seenAddresses };
}

/** Whether a guest on a bridge can have this address. Hosts connect to it, so it must not lead into the cluster. */
export function isValidGuestAddress(state: ClusterState, address: string): boolean {
  const range = parseRange(address);
  if (range === undefined || RESERVED_RANGES.some((one) => contains(one, range))) return false;
  if (address === state.cluster?.settings.address || state.indexes.addressUser(address) !== undefined) return false;
  // A host's address is a path of the form `/ip4/ADDRESS/tcp/PORT`.
  return ![...state.hosts()].some(({ addresses }) => addresses.some((one) => one.split('/')[2] === address));
}

/** Applies `vmAddressesSeen`. It writes no event, because a guest can cause it. */
export function applyVmAddressesSeen(tx: Transaction, command: NetworkCommand<'vmAddressesSeen'>): Verdict {
  const { hostId, name, uid, epoch, seen } = command;
  const vm = tx.state.vm(name);
  if (vm?.uid !== uid || vm.assignment?.hostId !== hostId || vm.assignment.epoch !== epoch) return unchanged();
  // A DHCP server gave out `leased`. `claimed` is the address that the guest says it uses instead.
  const all = seen.flatMap(({ leased, claimed }) => [leased ?? [], claimed ?? []].flat());
  const invalidAddress = all.find((address) => !isValidGuestAddress(tx.state, address));
  if (invalidAddress !== undefined)
    return no(ERROR_CODES.refused, `VM ${name} cannot have the address ${invalidAddress}`, { name });
  const next = withSeen(vm, seen);
  if (same(next.seenAddresses, vm.seenAddresses)) return unchanged();
  tx.put(next);
  return done();
}
