/** Looks up the network interfaces of VMs. */
import type { ClusterState } from '../../machine/state/state.ts';
import { type BuiltInShape, type CustomProfile, findProfile } from '../../model/host/link-profile.ts';
import { carrierOf, type Network } from '../../model/network/network.ts';
import type { AllocatedAddress } from '../../model/network/vm-address.ts';
import { asRunning, runningLinksOf } from '../../model/vm/running-links.ts';
import type { Vm } from '../../model/vm/vm.ts';

/** An interface of a VM on a network that n3x connects. */
interface Connected {
  /** The network that the interface is on. */
  readonly on: Network;
  /** The addresses that the cluster has allocated to the interface. */
  readonly given: AllocatedAddress;
  readonly tap: string;
  readonly mac: string;
}

/**
 * Returns the interfaces that a VM's next guest gets on networks that n3x connects. A user's flake chooses its own taps: the first tap is
 * on the VM's first network, and so on.
 */
export function plannedInterfaces(state: ClusterState, { spec, allocation, status }: Vm): readonly Connected[] {
  const { source } = spec;
  return (allocation.addresses ?? []).flatMap((given) => {
    const on = state.table('network').get(given.network);
    if (on?.spec.link === undefined) return [];
    if (source.kind === 'flake') {
      const flakeTap = status.evaluated?.taps?.[given.position];
      return flakeTap === undefined ? [] : [{ on, given, tap: flakeTap.name, mac: flakeTap.mac }];
    }
    const interfaceSpec = source.interfaces[given.position];
    if (interfaceSpec?.type !== 'tap' || interfaceSpec.routed === true) return [];
    const { macs, interfaceNames } = allocation;
    return [{ on, given, tap: interfaceNames[given.position] ?? '', mac: macs[given.position] ?? '' }];
  });
}

/** Like {@link plannedInterfaces}, but a guest keeps its interfaces during an update for as long as it runs. */
export function connectedInterfaces(state: ClusterState, vm: Vm): readonly Connected[] {
  const links = runningLinksOf(vm);
  if (links === undefined) return plannedInterfaces(state, vm);
  // A network on a bridge can be deleted meanwhile, and another one may take its name.
  return plannedInterfaces(state, asRunning(vm)).filter(({ on }) => on.createdIndex < links.index);
}

/** Returns the address that a DHCP server gave to this interface. */
export function dhcpAddressOf(vm: Vm, { position }: AllocatedAddress): string | undefined {
  const { seenAddresses } = runningLinksOf(vm) ?? vm;
  return seenAddresses?.find((one) => one.position === position)?.leased;
}

/** The IPv4 address to which a host's firewall forwards the ports of a VM. */
export function publishedAddress(state: ClusterState, vm: Vm): string | undefined {
  const given = connectedInterfaces(state, vm)[0]?.given;
  return given && (given.ipv4?.address ?? dhcpAddressOf(vm, given));
}

/**
 * Whether a guest may answer the clients of its published ports by another interface. A generated guest does not, if the
 * hosts are the gateway of all its networks: its default route is on the first one.
 */
export function hasOtherRoutes(state: ClusterState, vm: Vm): boolean {
  const { source } = asRunning(vm).spec;
  if (source.kind !== 'inline' || source.interfaces.length < 2) return false;
  const routed = connectedInterfaces(state, vm).filter(({ on }) => carrierOf(on) && on.nameServer === undefined);
  return source.boot !== undefined || routed.length < source.interfaces.length;
}

/**
 * Looks up a traffic shaping profile by name, and returns it as the optional `shape` field that the networks port
 * expects.
 */
export function shapeField(state: ClusterState, name: string | undefined): { shape?: BuiltInShape | CustomProfile } {
  const shape = findProfile(state.cluster, name);
  return shape === undefined ? {} : { shape };
}
