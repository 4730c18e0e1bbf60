/**
 * Invariants of VMs and of the indexes over them, recounted from the objects. Each check appends its violations to
 * `found`.
 */

import { type Host, hostCapacity, hostZone } from '../../model/host/host.ts';
import { moveOf, moveTargetId } from '../../model/move/move.ts';
import type { ObjectChange } from '../../model/object.ts';
import { assignedAt } from '../../model/vm/frozen.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { hasOwnCode } from '../../model/volume/vm-data.ts';
import { checkVmAddresses } from '../network/invariants.ts';
import { Owners } from '../owners.ts';
import { isGoingBackTo } from '../placement/fit.ts';
import { checkVmPlacement } from '../placement/invariants.ts';
import { checkSetStep } from '../set/invariants.ts';
import { vmSlot, waitsForHost } from '../state/indexes.ts';
import { Occupancy, vmPorts } from '../state/occupancy.ts';
import type { ClusterState } from '../state/state.ts';
import { checkAssignedVolumes, checkVmVolumes } from '../volume/invariants.ts';

function checkMacs(vm: Vm, macs: Owners, found: string[]): void {
  const { allocation, spec } = vm;
  for (const [at, mac] of allocation.macs.entries()) {
    macs.claim(mac, vm.name);
    const chosen = spec.source.kind === 'inline' ? spec.source.interfaces[at]?.mac : undefined;
    if (chosen !== undefined && chosen !== mac) found.push(`${vm.name}: requested MAC ${chosen} but has ${mac}`);
    if (chosen !== undefined) continue;
    if ((Number.parseInt(mac.slice(0, 2), 16) & 0b11) !== 0b10) found.push(`${vm.name}: ${mac} is not local unicast`);
  }
}

function checkInterfaces(vm: Vm, names: Owners, found: string[]): void {
  const { allocation, spec } = vm;
  for (const name of allocation.interfaceNames) {
    names.claim(name, vm.name);
    if (name.length > 15) found.push(`${vm.name}: interface name ${name} is longer than 15`);
  }
  const interfaces = spec.source.kind === 'inline' ? spec.source.interfaces.length : 0;
  if (allocation.macs.length !== interfaces) found.push(`${vm.name}: needs one MAC per interface`);
  if (allocation.interfaceNames.length !== interfaces) found.push(`${vm.name}: needs one name per interface`);
}

function checkForwards(vm: Vm, autoPorts: Owners, found: string[]): void {
  const { allocation, spec } = vm;
  const forwards = spec.source.kind === 'inline' ? spec.source.forwards : [];
  if (allocation.hostPorts.length !== forwards.length) found.push(`${vm.name}: needs one port per forward`);
  forwards.forEach((forward, i) => {
    const port = allocation.hostPorts[i];
    if (forward.hostPort === undefined) autoPorts.claim(String(port), vm.name);
    else if (forward.hostPort !== port) found.push(`${vm.name}: requested port ${forward.hostPort} but has ${port}`);
  });
}

function checkAllocations(state: ClusterState, found: string[]): void {
  const cids = new Owners('vsock CID', found);
  const macs = new Owners('MAC', found);
  const names = new Owners('interface name', found);
  const autoPorts = new Owners('allocated port', found);
  for (const vm of state.vms()) {
    cids.claim(String(vm.allocation.cid), vm.name);
    checkMacs(vm, macs, found);
    checkInterfaces(vm, names, found);
    checkForwards(vm, autoPorts, found);
  }
}

function checkUnassigned(state: ClusterState, vm: Vm, found: string[]): void {
  if (vm.decision !== undefined && vm.decision.index > state.index)
    found.push(`${vm.name} has a decision from a future index`);
  if (vm.deleting) found.push(`${vm.name} is being deleted but has no host`);
  if (vm.moving !== undefined) found.push(`${vm.name} is moving but has no host`);
}

function checkAssigned(
  state: ClusterState,
  vm: Vm,
  assignment: NonNullable<Vm['assignment']>,
  ports: Owners,
  found: string[],
): void {
  const { decision } = vm;
  // The decision may be absent, if an older build made it. But it must never be about another assignment.
  if (decision !== undefined && (decision.index < assignment.epoch || decision.hostId !== assignment.hostId)) {
    found.push(`${vm.name} has the decision for host ${decision.hostId} at ${decision.index}, not for its assignment`);
  }
  if (assignment.epoch > state.index) found.push(`${vm.name} has the future epoch ${assignment.epoch}`);
  if (state.host(assignment.hostId) === undefined) found.push(`${vm.name} is on unknown host ${assignment.hostId}`);
  for (const key of vmPorts(vm)) ports.claim(`${assignment.hostId}:${key}`, vm.name);
  const targetId = moveTargetId(vm);
  if (targetId === undefined) return;
  if (targetId === assignment.hostId) found.push(`${vm.name} is moving to its own host`);
  if (state.host(targetId) === undefined) found.push(`${vm.name} is moving to unknown host ${targetId}`);
  for (const key of vmPorts(vm)) ports.claim(`${targetId}:${key}`, vm.name);
}

function checkAssignments(state: ClusterState, found: string[]): void {
  const ports = new Owners('port', found);
  for (const vm of state.vms()) {
    if (vm.assignment === null) checkUnassigned(state, vm, found);
    else checkAssigned(state, vm, vm.assignment, ports, found);
  }
}

/** Checks that a VM is in exactly the indexes that it belongs in. */
function checkIndexEntries(state: ClusterState, vm: Vm, found: string[]): void {
  if (!state.indexes.slotTaken(vmSlot(vm))) found.push(`the slot of ${vm.name} is not indexed`);
  if (waitsForHost(vm) !== state.waiting.has(vm.name)) found.push(`the index of pending VMs is wrong for ${vm.name}`);
  for (const port of vm.allocation.hostPorts) {
    if (!state.indexes.portTaken(port)) found.push(`port ${port} of ${vm.name} is not indexed`);
  }
  if ((vm.moving !== undefined) !== state.indexes.moving.has(vm.name)) {
    found.push(`the index of moving VMs is wrong for ${vm.name}`);
  }
  if ((vm.stoppedOn !== undefined) !== state.indexes.unstarted.has(vm.name)) {
    found.push(`the index of VMs that have to start is wrong for ${vm.name}`);
  }
  if ((vm.protected === true) !== state.indexes.protectedVms.has(vm.name)) {
    found.push(`the index of protected VMs is wrong for ${vm.name}`);
  }
}

/** Checks that the indexes have no further entries. */
function checkIndexSizes(state: ClusterState, vms: readonly Vm[], found: string[]): void {
  const count = vms.length;
  const waiting = vms.filter((vm) => waitsForHost(vm)).length;
  const moving = vms.filter((vm) => vm.moving !== undefined).length;
  const allPorts = new Set(vms.flatMap((vm) => vm.allocation.hostPorts));
  const slots = new Set(vms.map((vm) => vmSlot(vm)));
  if (count !== state.vmCount) found.push(`${count} VMs are listed, but the table has ${state.vmCount}`);
  if (waiting !== state.waiting.size) found.push(`${waiting} VMs are pending, but ${state.waiting.size} are indexed`);
  if (moving !== state.indexes.moving.size)
    found.push(`${moving} VMs move, but ${state.indexes.moving.size} are indexed`);
  if (allPorts.size !== state.indexes.portCount) found.push(`${allPorts.size} ports are in use`);
  if (slots.size !== state.indexes.slotCount) found.push(`${slots.size} slots are in use`);
}

/** Checks the VMs and the resource usage that the indexes have for each host and zone. */
function checkUsage(state: ClusterState, all: readonly Vm[], found: string[]): void {
  const perHost = Map.groupBy(all, (vm) => vm.assignment?.hostId);
  const movingTo = Map.groupBy(all, (vm) => moveTargetId(vm));
  const zones = new Map<string, Occupancy>();
  for (const host of state.hosts()) {
    const vms = perHost.get(host.id) ?? [];
    const counted = new Occupancy('host');
    const zone = zones.get(hostZone(host)) ?? new Occupancy('zone');
    zones.set(hostZone(host), zone);
    const incoming = movingTo.get(host.id) ?? [];
    for (const vm of [...vms, ...incoming]) {
      counted.add(vm);
      zone.add(vm);
    }
    const expected = counted.summary();
    const indexed = state.load(host.id).summary();
    if (expected !== indexed) found.push(`${host.name}: usage is ${expected}, but the index has ${indexed}`);
    const names = new Set(state.indexes.onHost(host.id));
    if (names.size !== vms.length || vms.some((vm) => !names.has(vm.name)))
      found.push(`${host.name}: the index of its VMs is wrong`);
    const indexedIncoming = state.indexes.incoming(host.id);
    if (indexedIncoming.size !== incoming.length || incoming.some((vm) => !indexedIncoming.has(vm.name))) {
      found.push(`${host.name}: the index of VMs that move to it is wrong`);
    }
  }
  for (const [name, zone] of zones) {
    const expected = zone.summary();
    const indexed = state.indexes.zone(name).summary();
    if (expected !== indexed) found.push(`zone ${name}: usage is ${expected}, but the index has ${indexed}`);
  }
}

function checkIndexes(state: ClusterState, found: string[]): void {
  const vms = [...state.vms()];
  let previousName = '';
  for (const vm of vms) {
    if (vm.name <= previousName) found.push(`${vm.name} is listed after ${previousName}`);
    previousName = vm.name;
    checkIndexEntries(state, vm, found);
  }
  checkIndexSizes(state, vms, found);
  checkUsage(state, vms, found);
}

/** Checks the allocations, the assignments and the indexes of all VMs. */
export function checkVms(state: ClusterState, found: string[]): void {
  checkAllocations(state, found);
  checkAssignments(state, found);
  checkIndexes(state, found);
}

/** Checks that the index of the target includes the capacity reserved for a move that has just begun. */
function checkReservedRoom(state: ClusterState, vm: Vm, targetId: number, found: string[]): void {
  const counted = new Occupancy('host');
  for (const other of [...state.vmsOnHost(targetId), ...state.vmsMovingTo(targetId)]) counted.add(other);
  const expected = counted.summary();
  const indexed = state.load(targetId).summary();
  if (expected !== indexed)
    found.push(`${vm.name} moves to host ${targetId}: usage there is ${expected}, but the index has ${indexed}`);
}

/** Checks a move that has just begun, except for whether the VM fits on its target. */
function checkMove(state: ClusterState, vm: Vm, found: string[]): void {
  const targetId = moveTargetId(vm);
  if (targetId !== undefined) checkReservedRoom(state, vm, targetId, found);
  const source = state.host(vm.assignment?.hostId);
  const cause = moveOf(vm)?.cause;
  if (source === undefined || (cause !== 'drain' && cause !== 'evacuate')) return;
  let leaving = 0;
  let fromOtherEntries = 0;
  for (const other of state.vmsOnHost(source.id)) {
    const move = moveOf(other);
    if (move?.cause !== 'drain' && move?.cause !== 'evacuate') continue;
    leaving += 1;
    if (move.index !== moveOf(vm)?.index) fromOtherEntries += 1;
  }
  const { drain } = source;
  if (drain === undefined) found.push(`${vm.name} is drained off ${source.name}, which is not being drained`);
  // A repeated drain with a lower limit starts with the moves already under way. VMs that can only move together start
  // at the same index, and a group larger than the limit moves alone.
  else if (leaving > drain.parallel && (fromOtherEntries > 0 || leaving === 1))
    found.push(`${leaving} VMs leave ${source.name}, but only ${drain.parallel} may`);
}

/**
 * Checks the VMs that one entry changed. Capacity is checked only when a VM is assigned. Later a VM may turn out
 * larger, or the host may get a lower capacity.
 */
export function checkVmStep(state: ClusterState, changes: readonly ObjectChange[], found: string[]): void {
  for (const { object, before, index } of changes) {
    if (object?.kind !== 'vm') continue;
    if (hasOwnCode(object.spec) && object.dataPlaces === undefined)
      found.push(`${object.name} has Nix code of its own, but no list of places`);
    checkVmAddresses(state, object, found);
    checkSetStep(state, object, changes, found);
    checkVmVolumes(object, index, found);
    if (before?.kind === 'vm') checkReservation(state, before, object, found);
    const move = moveOf(object);
    if (move?.index === index) checkMove(state, object, found);
    // A "parked" VM had no host, and is assigned to one only so that it can move away from there. That host is not
    // checked.
    const isAssigned = assignedAt(object) === index && move?.wasParked === undefined;
    // The host to check: the one that this entry has assigned, or the target of a move that it has begun. No host has
    // the id 0.
    const host = state.host(isAssigned ? object.assignment?.hostId : move?.index === index ? move.targetId : 0);
    // The VM returns after a failover if it gets the epoch that was taken from it.
    const beforeReturn =
      before?.kind === 'vm' && before.takenFrom?.epoch === object.assignment?.epoch ? before : undefined;
    if (host !== undefined) checkArrival(state, object, host, isAssigned, found, beforeReturn?.takenFrom?.load);
  }
}

/**
 * Checks that a VM with a process has its vCPUs and memory reserved, and that a released VM got them back only on a
 * host with enough capacity.
 */
function checkReservation(state: ClusterState, before: Vm, vm: Vm, found: string[]): void {
  const host = state.host(vm.assignment?.hostId);
  if (host === undefined) return;
  const hasProcess = vm.status.pid !== undefined;
  if (vm.room === 'released' && hasProcess) found.push(`${vm.name} has a process, and holds no room`);
  if (before.room !== 'released' || vm.room === 'released' || hasProcess) return;
  const { vcpu, memoryMib } = hostCapacity(host);
  const load = state.load(host.id);
  if (load.vcpu > vcpu || load.memoryMib > memoryMib)
    found.push(`${vm.name} has got room on ${host.name}, which then uses ${load.vcpu} vcpu and ${load.memoryMib} MiB`);
}

/**
 * Checks `host` right after a VM was assigned to it, or began to move to it. If the VM returns after a failover, the
 * load may exceed the capacity up to `formerLoad`.
 */
function checkArrival(
  state: ClusterState,
  vm: Vm,
  host: Host,
  isAssigned: boolean,
  found: string[],
  formerLoad?: NonNullable<Vm['takenFrom']>['load'],
): void {
  const { vcpu, memoryMib } = hostCapacity(host);
  const capacity = {
    vcpu: Math.max(vcpu, formerLoad?.vcpu ?? 0),
    memoryMib: Math.max(memoryMib, formerLoad?.memoryMib ?? 0),
  };
  const load = state.load(host.id);
  const hasReservation = vm.room !== 'released';
  if (hasReservation && load.vcpu > capacity.vcpu)
    found.push(`${vm.name}: ${host.name} has ${capacity.vcpu} vcpu but uses ${load.vcpu}`);
  if (hasReservation && load.memoryMib > capacity.memoryMib) {
    found.push(`${vm.name}: ${host.name} has ${capacity.memoryMib} MiB but uses ${load.memoryMib}`);
  }
  if (isAssigned) {
    checkVmPlacement(state, vm, host, found);
    checkAssignedVolumes(state, vm, host, found);
  }
  if (host.cordonedSinceMs !== undefined && formerLoad === undefined && !isGoingBackTo(vm, host))
    found.push(`${vm.name} was assigned to ${host.name}, which is cordoned`);
  if (host.restarting !== undefined) found.push(`${vm.name} was assigned to ${host.name}, which is restarting`);
  if (!host.reachable || host.membership === 'leaving' || host.membership === 'joining') {
    found.push(`${vm.name} was assigned to ${host.name}, which takes no VMs`);
  }
}
