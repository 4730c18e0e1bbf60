/**
 * Allocates what must not collide between VMs on any host: vsock CID, MACs, interface names and host ports. All but the
 * ports are derived from one number, the slot. It is the VM's ordinal, a counter of the cluster, modulo 2^24. Slots of
 * existing VMs are skipped, so that this still works after sixteen million VMs.
 */

import type { InterfacePairs } from '../../model/network/interface-pairs.ts';
import { OWN_MAC_PREFIX } from '../../model/network/mac.ts';
import {
  type Allocation,
  type Forward,
  INTERFACES_MAX,
  type Interface,
  type Vm,
  type VmSpec,
} from '../../model/vm/vm.ts';
import { CID_BASE, vmSlot } from '../state/indexes.ts';
import type { ClusterState } from '../state/state.ts';

/** Number of slots. A slot fills three bytes of a MAC. */
export const SLOT_COUNT = 2 ** 24;

/** First and last port for forwards that name no host port. */
export const AUTO_PORTS: readonly [number, number] = [20_000, 29_999];

export type AllocationResult =
  | { readonly ok: true; readonly allocation: Allocation; readonly nextVmOrdinal: number }
  | { readonly ok: false; readonly message: string };

/**
 * Returns the MAC `02:6e:ss:ss:ss:ii`: locally administered unicast, with three bytes for the slot and one for the
 * interface's original position.
 */
function mac(slot: number, position: number): string {
  const bytes = [(slot >>> 16) & 0xff, (slot >>> 8) & 0xff, slot & 0xff, position];
  return OWN_MAC_PREFIX + bytes.map((byte) => byte.toString(16).padStart(2, '0')).join(':');
}

/**
 * The first automatic port that is neither in use nor `reserved`. The search begins at the offset `start`, and wraps
 * around.
 */
function freePort(state: ClusterState, start: number, reserved: ReadonlySet<number>): number | undefined {
  const [first, last] = AUTO_PORTS;
  const count = last - first + 1;
  for (let i = 0; i < count; i++) {
    const port = first + ((start + i) % count);
    if (!state.indexes.portTaken(port) && !reserved.has(port)) return port;
  }
  return undefined;
}

/**
 * The host ports of forwards: the requested port, else the one already used for the same guest port, else a free one.
 */
function hostPortsFor(
  state: ClusterState,
  slot: number,
  forwards: readonly Forward[],
  previousPort: (forward: Forward) => number | undefined = () => undefined,
): { readonly ports: number[] } | { readonly message: string } {
  const ownPorts = new Set(forwards.flatMap((forward) => forward.hostPort ?? previousPort(forward) ?? []));
  const ports: number[] = [];
  for (const forward of forwards) {
    const port = forward.hostPort ?? previousPort(forward) ?? freePort(state, slot, ownPorts);
    if (port === undefined) {
      return {
        message: `every host port from ${AUTO_PORTS[0]} to ${AUTO_PORTS[1]} is allocated: name a host port for guest port ${forward.guestPort}, or delete VMs that forward ports`,
      };
    }
    ownPorts.add(port);
    ports.push(port);
  }
  return { ports };
}

/**
 * Returns the VM's host ports, with each automatic port that is in `used` replaced by a free one. Undefined when no
 * port is free.
 */
export function replaceUsedPorts(
  state: ClusterState,
  { spec, allocation }: Pick<Vm, 'spec' | 'allocation'>,
  used: ReadonlySet<number>,
): number[] | undefined {
  const { forwards } = interfacesAndForwards(spec);
  const taken = new Set([...used, ...allocation.hostPorts]);
  const ports: number[] = [];
  for (const [at, port] of allocation.hostPorts.entries()) {
    const stays = forwards[at]?.hostPort !== undefined || !used.has(port);
    // Search upwards from the old port, so that a port is reused only after all others.
    const next = stays ? port : freePort(state, port - AUTO_PORTS[0], taken);
    if (next === undefined) return undefined;
    taken.add(next);
    ports.push(next);
  }
  return ports;
}

function interfacesAndForwards({ source }: VmSpec): { interfaces: readonly Interface[]; forwards: readonly Forward[] } {
  return source.kind === 'inline' ? source : { interfaces: [], forwards: [] };
}

/**
 * Returns the name of an interface on the host. Taps that n3x connects to a network get a different prefix, so that the
 * host's network managers can be told to ignore them.
 */
function interfaceName(state: ClusterState, slot: number, nic: Interface, position: number): string {
  const network = nic.type === 'tap' && nic.network !== undefined && state.table('network').get(nic.network);
  const isLinked = network !== false && network?.spec.link !== undefined;
  return `${isLinked ? 'n3-t' : 'n3x'}${slot.toString(36)}x${position}`;
}

/**
 * Returns the MAC of each interface: the one in its spec, else the one in `kept`, else the one derived from its
 * position, else the next free one.
 */
function macsFor(
  state: ClusterState,
  slot: number,
  interfaces: readonly Interface[],
  kept: readonly (string | undefined)[],
): string[] {
  const derivedMac = (position: number) => mac(slot ^ (state.cluster?.macMask ?? 0), position);
  const taken = new Set(kept);
  return interfaces.map((one, position) => {
    const known = one.mac ?? kept[position];
    if (known !== undefined) return known;
    let number = position;
    while (taken.has(derivedMac(number))) number = (number + 1) % INTERFACES_MAX;
    taken.add(derivedMac(number));
    return derivedMac(number);
  });
}

function allocationOf(
  state: ClusterState,
  slot: number,
  interfaces: readonly Interface[],
  hostPorts: number[],
  keptMacs: readonly (string | undefined)[] = [],
): Allocation {
  return {
    cid: CID_BASE + slot,
    macs: macsFor(state, slot, interfaces, keptMacs),
    interfaceNames: interfaces.map((one, position) => interfaceName(state, slot, one, position)),
    hostPorts,
  };
}

/**
 * The allocation of a VM after its spec has changed, without its addresses. As much as possible stays the same. `pairs`
 * gives the old position of each interface.
 */
export function reallocate(
  state: ClusterState,
  vm: Vm,
  spec: VmSpec,
  pairs: InterfacePairs,
): Omit<AllocationResult & { ok: true }, 'nextVmOrdinal'> | (AllocationResult & { ok: false }) {
  const slot = vmSlot(vm);
  const { interfaces, forwards } = interfacesAndForwards(spec);
  const before = interfacesAndForwards(vm.spec).forwards;
  const unmatched = before.map((forward, at) => ({ forward, port: vm.allocation.hostPorts[at] }));
  const kept = new Map<Forward, number>();
  // A forward keeps the automatic host port of an old forward with the same protocol and guest port.
  for (const forward of forwards) {
    const at = unmatched.findIndex(
      ({ forward: { protocol, guestPort, hostPort } }) =>
        hostPort === undefined && protocol === forward.protocol && guestPort === forward.guestPort,
    );
    const port = at < 0 ? undefined : unmatched.splice(at, 1)[0]?.port;
    if (port !== undefined) kept.set(forward, port);
  }
  const assignedPorts = hostPortsFor(state, slot, forwards, (forward) => kept.get(forward));
  if ('message' in assignedPorts) return { ok: false, message: assignedPorts.message };
  const { machineId } = vm.allocation;
  const old = interfacesAndForwards(vm.spec).interfaces;
  // A MAC that the user chose is not kept: it lasts only as long as the spec names it.
  const keptMacs = pairs.map((from, at) =>
    from === undefined || (old[from]?.mac ?? interfaces[at]?.mac) !== undefined ? undefined : vm.allocation.macs[from],
  );
  const allocation = {
    ...allocationOf(state, slot, interfaces, assignedPorts.ports, keptMacs),
    ...(machineId === undefined ? {} : { machineId }),
  };
  return { ok: true, allocation };
}

/** Allocates for a new VM. Fails only when all slots or ports are in use. */
export function allocate(state: ClusterState, nextVmOrdinal: number, spec: VmSpec): AllocationResult {
  const { indexes } = state;
  if (indexes.slotCount >= SLOT_COUNT)
    return { ok: false, message: `the cluster has ${SLOT_COUNT} VMs, which is its limit` };
  let ordinal = nextVmOrdinal;
  while (indexes.slotTaken(ordinal % SLOT_COUNT)) ordinal += 1;
  const slot = ordinal % SLOT_COUNT;
  const { interfaces, forwards } = interfacesAndForwards(spec);
  const assignedPorts = hostPortsFor(state, slot, forwards);
  if ('message' in assignedPorts) return { ok: false, message: assignedPorts.message };
  return {
    ok: true,
    nextVmOrdinal: ordinal + 1,
    allocation: allocationOf(state, slot, interfaces, assignedPorts.ports),
  };
}
