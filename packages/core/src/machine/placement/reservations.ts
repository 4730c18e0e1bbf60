/**
 * Releases and grants reservations. A VM's reservation, called its "room" in the code, is the vCPUs and memory that
 * count for it on its host. A VM at rest (stopped, or halted until a user acts) may release it, and must get it back
 * before it runs again.
 *
 * The VM's `room` is `released` while it has no reservation, `kept` while it is stopped for some work and keeps its
 * reservation, and otherwise absent. `withRoom` removes the field.
 *
 * This runs after every command, so no rule can start a VM without capacity: a host starts a released VM only after
 * this file has granted its reservation.
 */
import { hostCapacity } from '../../model/host/host.ts';
import { isAtRest, isUnsized, keepsRoom, withRoom } from '../../model/placement/reservation.ts';
import { type Vm, vmPriority, vmResources } from '../../model/vm/vm.ts';
import { aboutVm } from '../about.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { isOff, withColdBuild } from '../vm/cold-build.ts';
import { startsElsewhere } from './start-room.ts';

/**
 * Returns the VM with its reservation released or restored, in the cases that need no check of the host's free
 * capacity.
 */
function withUpdatedRoom(state: ClusterState, vm: Vm): Vm {
  const atRest = isAtRest(vm);
  if (vm.room === 'kept') return vm.power === 'running' ? withRoom(vm) : vm;
  // The VM has its reservation. It releases it once it is at rest, need not keep it, and has no process.
  if (vm.room === undefined)
    return atRest && !keepsRoom(state.cluster, vm) && isOff(vm) ? { ...vm, room: 'released' } : vm;
  // Somebody has started the VM outside n3x. Its resources count, whether they fit or not.
  if (vm.status.pid !== undefined) return withRoom(vm);
  // A VM without a host needs no check here, because the scheduler finds capacity for it.
  return vm.assignment === null && (vm.power === 'running' || keepsRoom(state.cluster, vm)) ? withRoom(vm) : vm;
}

/**
 * Whether a more important VM has preempted others, and may be about to get the capacity that they free on this host.
 */
function isPromised(state: ClusterState, vm: Vm, hostId: number): boolean {
  for (const name of state.waiting) {
    const other = state.vm(name);
    if (other?.status.reason !== 'WaitsForRoom' || vmPriority(other) <= vmPriority(vm)) continue;
    const hostIds = state.indexes.preemptingOn(name);
    if (hostIds.length === 0 || hostIds.includes(hostId)) return true;
  }
  return false;
}

/**
 * Whether the host of a released VM has the capacity to reserve for it now. A moving VM gets its reservation on its new
 * host.
 */
function findsRoom(state: ClusterState, vm: Vm): boolean {
  const host = state.host(vm.assignment?.hostId);
  if (host === undefined || vm.moving !== undefined) return false;
  const { vcpu, memoryMib } = vmResources(vm);
  const capacity = hostCapacity(host);
  const load = state.load(host.id);
  const fits = load.vcpu + vcpu <= capacity.vcpu && load.memoryMib + memoryMib <= capacity.memoryMib;
  return fits && !isPromised(state, vm, host.id);
}

/**
 * Returns the released VMs that need a reservation again. Those that should run come first, then the order is by
 * priority and name. Released VMs that may stay without one (`idle`) are included unless the cluster has turned
 * `reserveStopped` off.
 */
function vmsToReserve(state: ClusterState): Vm[] {
  const { awaitingRoom, idle } = state.indexes;
  const names = state.cluster?.settings.reserveStopped === false ? [...awaitingRoom] : [...awaitingRoom, ...idle];
  return names
    .flatMap((name) => state.vm(name) ?? [])
    .sort(
      (a, b) =>
        Number(isAtRest(a)) - Number(isAtRest(b)) || vmPriority(b) - vmPriority(a) || (a.name < b.name ? -1 : 1),
    );
}

/** Marks a VM that no longer fits its host as moving. The host then removes it, and the scheduler places it again. */
function leaveHost(tx: Transaction, vm: Vm): void {
  const message = `${tx.state.host(vm.assignment?.hostId)?.name} has no room to start it: the scheduler looks for some`;
  tx.putVmStatus({ ...vm, moving: { cause: 'outgrown' } }, { ...vm.status, reason: 'Outgrown', message });
  tx.event(aboutVm(vm.name), 'Outgrown', message);
}

/**
 * Returns the names of the VMs that the entry has changed, or of all VMs if it has changed the command format or
 * `reserveStopped`.
 */
function affectedVmNames(tx: Transaction): string[] {
  const names: string[] = [];
  for (const { before, object } of tx.changesSoFar()) {
    if (object?.kind === 'vm') names.push(object.name);
    if (object?.kind !== 'cluster' || before?.kind !== 'cluster') continue;
    const isSame =
      before.commandFormat === object.commandFormat &&
      before.settings.reserveStopped === object.settings.reserveStopped;
    if (!isSame) return [...tx.state.vms()].map(({ name }) => name);
  }
  return names;
}

/** Updates the reservations after an entry's changes. */
export function settleReservations(tx: Transaction): void {
  const { state } = tx;
  const names = affectedVmNames(tx);
  for (const name of names) {
    const vm = state.vm(name);
    if (vm === undefined || (vm.room === undefined && !isAtRest(vm))) continue;
    // A VM without a process stops counting with the size of an earlier build (`withColdBuild`).
    const next = withUpdatedRoom(state, isOff(vm) ? withColdBuild(vm) : vm);
    if (next !== vm) tx.put(next);
  }
  if (state.indexes.awaitingRoom.size + state.indexes.idle.size === 0) return;
  for (const vm of vmsToReserve(state)) {
    // A VM that should run but does not fit leaves its host, if this entry has changed it and its size is known.
    if (findsRoom(state, vm)) tx.put(withRoom(vm));
    else if (!isAtRest(vm) && !isUnsized(vm) && names.includes(vm.name) && startsElsewhere(state, vm))
      leaveHost(tx, vm);
  }
}
