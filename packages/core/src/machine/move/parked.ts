/**
 * Lets parked VMs move. A VM is parked if it has data on a host but no assignment. A restore leaves a VM parked if it
 * stays stopped or does not fit. For a move, the VM is assigned to the host of its data as a leaving VM, which never
 * starts there.
 */
import type { Host } from '../../model/host/host.ts';
import { type Vm, vmVolumes } from '../../model/vm/vm.ts';
import { isHostBound, needsNoHostData } from '../../model/volume/vm-data.ts';
import type { ClusterState } from '../state/state.ts';

/** The ids of the hosts that have data of a VM. */
export function dataHostIds(vm: Vm): number[] {
  const ofVolumes = vmVolumes(vm).flatMap(({ created, place }) => (created && place?.hostId) || []);
  return [...new Set([...ofVolumes, ...(vm.home !== undefined && isHostBound(vm) ? [vm.home.hostId] : [])])];
}

/**
 * Whether the stored VM has no assignment. This ignores the assignment that {@link atItsData} may have given to the
 * argument.
 */
export function isParked(state: ClusterState, { name }: Vm): boolean {
  return state.vm(name)?.assignment === null;
}

/**
 * Returns a VM as a move sees it. A parked VM appears assigned to the host of its data, and its epoch is the index at
 * which the data arrived there. Any other VM is returned unchanged.
 */
export function atItsData(state: ClusterState, vm: Vm): Vm {
  const [hostId] = vm.assignment === null ? dataHostIds(vm) : [];
  if (hostId === undefined || state.host(hostId) === undefined) return vm;
  const { since: epoch = 1 } = vmVolumes(vm).find(({ created }) => created)?.place ?? {};
  return { ...vm, assignment: { hostId, epoch } };
}

/**
 * Returns the VMs that must leave a host before it is drained, in no particular order. Parked VMs appear as
 * {@link atItsData} returns them.
 */
export function vmsToDrain(state: ClusterState, { id, reachable }: Host): Vm[] {
  const parked = [...state.indexes.unassignedWithData]
    .flatMap((name) => state.vm(name) ?? [])
    .filter((vm) => dataHostIds(vm).includes(id) && !needsNoHostData(vm))
    // A VM with `leaseEndedAtMs` was taken from a lost host by a failover, which looks after it while that host is
    // unreachable.
    .filter(({ leaseEndedAtMs }) => reachable || leaseEndedAtMs === undefined);
  return [...state.vmsOnHost(id), ...parked.map((vm) => atItsData(state, vm))];
}

/**
 * Returns a parked VM assigned to `host`, as the entry at `index` stores it for its move off that host. The host stops
 * any process of the VM that is left.
 */
export function unparked(vm: Vm, host: Host, index: number): Vm {
  const { takenFrom: _taken, leaseEndedAtMs: _ended, failsOverFrom: _from, formerGraceSeconds: _grace, ...rest } = vm;
  const place = { hostId: host.id, host: host.name, since: index };
  const volumes = vm.volumes?.map((volume) => (volume.created ? volume : { ...volume, place }));
  return { ...rest, ...(volumes && { volumes }), assignment: { hostId: host.id, epoch: index } };
}
