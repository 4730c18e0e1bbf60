/**
 * Parked VMs: they have data on a host, but no assignment. A restore leaves a stopped VM so, and one that does not fit. For
 * a move, such a VM is assigned to the host of its data as a leaving VM, which never starts there. Since command format 8.
 */
import type { Host } from '../../model/host/host.ts';
import { type Vm, vmVolumes } from '../../model/vm/vm.ts';
import { isHostBound, mayLoseData } from '../../model/volume/vm-data.ts';
import { inForce } from '../in-force.ts';
import type { ClusterState } from '../state/state.ts';

/** The ids of the hosts that have data of a VM. */
export function dataHostIds(vm: Vm): number[] {
  const ofVolumes = vmVolumes(vm).flatMap(({ created, place }) => (created && place?.hostId) || []);
  return [...new Set([...ofVolumes, ...(vm.home !== undefined && isHostBound(vm) ? [vm.home.hostId] : [])])];
}

/** Whether the state has this VM without a host, whatever {@link atItsData} has made of it. */
export function isParked(state: ClusterState, { name }: Vm): boolean {
  return state.vm(name)?.assignment === null;
}

/**
 * A VM as a move sees it. A parked one is on the host of its data, and its epoch is the index since which that is there.
 * Any other VM stays as it is.
 */
export function atItsData(state: ClusterState, vm: Vm): Vm {
  const [hostId] = vm.assignment === null && inForce(state, 8) ? dataHostIds(vm) : [];
  if (hostId === undefined || state.host(hostId) === undefined) return vm;
  const { since: epoch = 1 } = vmVolumes(vm).find(({ created }) => created)?.place ?? {};
  return { ...vm, assignment: { hostId, epoch } };
}

/** The VMs that must leave a host before it is drained, each as {@link atItsData} has it. In no particular order. */
export function vmsToDrain(state: ClusterState, { id, reachable }: Host): Vm[] {
  const parked = [...(inForce(state, 8) ? state.indexes.unassignedWithData : [])]
    .flatMap((name) => state.vm(name) ?? [])
    .filter((vm) => dataHostIds(vm).includes(id) && !mayLoseData(vm))
    // The failover looks after the VMs that it has taken from a lost host.
    .filter(({ leaseEndedAtMs }) => reachable || leaseEndedAtMs === undefined);
  return [...state.vmsOnHost(id), ...parked.map((vm) => atItsData(state, vm))];
}

/** A parked VM as the entry at `index` stores it for its move off `host`. The host ends any process that it has left. */
export function unparked(vm: Vm, host: Host, index: number): Vm {
  const { takenFrom: _taken, leaseEndedAtMs: _ended, formerGraceSeconds: _grace, ...rest } = vm;
  const place = { hostId: host.id, host: host.name, since: index };
  const volumes = vm.volumes?.map((volume) => (volume.created ? volume : { ...volume, place }));
  return { ...rest, ...(volumes && { volumes }), assignment: { hostId: host.id, epoch: index } };
}
