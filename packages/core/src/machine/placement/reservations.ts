/**
 * A VM at rest releases its vCPUs and memory, and gets them back before it runs again. This follows every command, so no
 * rule can start a VM without room: its host does not start it until it has got that here.
 */
import { hostCapacity } from '../../model/host/host.ts';
import { isAtRest, isUnsized, keepsRoom, withRoom } from '../../model/placement/reservation.ts';
import { type Vm, vmPriority, vmResources } from '../../model/vm/vm.ts';
import { aboutVm } from '../about.ts';
import { inForce } from '../in-force.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { isOff, withColdBuild } from '../vm/cold-build.ts';
import { startsElsewhere } from './start-room.ts';

/** The VM with the reservation that it should have, unless it must ask for that. */
function settled(state: ClusterState, vm: Vm): Vm {
  const rests = isAtRest(vm);
  if (vm.room === 'kept') return vm.power === 'running' ? withRoom(vm) : vm;
  if (vm.room === undefined)
    return rests && !keepsRoom(state.cluster, vm) && isOff(vm) ? { ...vm, room: 'released' } : vm;
  // Somebody has started it past n3x. What it uses counts, whether that fits or not.
  if (vm.status.pid !== undefined) return withRoom(vm);
  // The scheduler finds room for a VM without a host.
  return vm.assignment === null && (vm.power === 'running' || keepsRoom(state.cluster, vm)) ? withRoom(vm) : vm;
}

/** Whether a more important VM has preempted others, and may be about to get their room on this host. */
function isPromised(state: ClusterState, vm: Vm, hostId: number): boolean {
  for (const name of state.waiting) {
    const other = state.vm(name);
    if (other?.status.reason !== 'WaitsForRoom' || vmPriority(other) <= vmPriority(vm)) continue;
    const hostIds = state.indexes.roomMadeOn(name);
    if (hostIds.length === 0 || hostIds.includes(hostId)) return true;
  }
  return false;
}

/** Whether the host of a released VM can give it its room now. A VM that moves gets that on its new host. */
function findsRoom(state: ClusterState, vm: Vm): boolean {
  const host = state.host(vm.assignment?.hostId);
  if (host === undefined || vm.moving !== undefined) return false;
  const { vcpu, memoryMib } = vmResources(vm);
  const capacity = hostCapacity(host);
  const load = state.load(host.id);
  const fits = load.vcpu + vcpu <= capacity.vcpu && load.memoryMib + memoryMib <= capacity.memoryMib;
  return fits && !isPromised(state, vm, host.id);
}

/** The released VMs that need their room: first those that should run, and the most important of them. */
function claimants(state: ClusterState): Vm[] {
  const { awaitingRoom, idle } = state.indexes;
  const names = state.cluster?.settings.reserveStopped === false ? [...awaitingRoom] : [...awaitingRoom, ...idle];
  return names
    .flatMap((name) => state.vm(name) ?? [])
    .sort(
      (a, b) =>
        Number(isAtRest(a)) - Number(isAtRest(b)) || vmPriority(b) - vmPriority(a) || (a.name < b.name ? -1 : 1),
    );
}

/** Its host removes the VM, and the scheduler finds room for it. */
function leaveHost(tx: Transaction, vm: Vm): void {
  const message = `${tx.state.host(vm.assignment?.hostId)?.name} has no room to start it: the scheduler looks for some`;
  tx.putVmStatus({ ...vm, moving: { cause: 'outgrown' } }, { ...vm.status, reason: 'Outgrown', message });
  tx.event(aboutVm(vm.name), 'Outgrown', message);
}

/** The names of the VMs that an entry has changed, or of all if it has changed the rules. */
function touched(tx: Transaction): string[] {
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

/** Brings the reservations in line with the entry's changes. */
export function settleReservations(tx: Transaction): void {
  const { state } = tx;
  if (!inForce(state, 8)) return;
  const names = touched(tx);
  for (const name of names) {
    const vm = state.vm(name);
    if (vm === undefined || (vm.room === undefined && !isAtRest(vm))) continue;
    const next = settled(state, isOff(vm) ? withColdBuild(vm) : vm);
    if (next !== vm) tx.put(next);
  }
  if (state.indexes.awaitingRoom.size + state.indexes.idle.size === 0) return;
  for (const vm of claimants(state)) {
    if (findsRoom(state, vm)) tx.put(withRoom(vm));
    else if (!isAtRest(vm) && !isUnsized(vm) && names.includes(vm.name) && startsElsewhere(state, vm))
      leaveHost(tx, vm);
  }
}
