/**
 * Decides whether and where a VM can start after it has released its reservation of vCPUs and memory (its "room"), and
 * explains a lack of capacity to the user. `withRoom(vm)` is the VM as it would count with its reservation.
 */
import { ERROR_CODES } from '../../base/errors.ts';
import { firstFew } from '../../base/first-few.ts';
import { strategyOf } from '../../model/cluster/cluster.ts';
import { type Host, hostCapacity, hostZone } from '../../model/host/host.ts';
import { isLeaving, moveTargetId } from '../../model/move/move.ts';
import { isUnsized, keepsRoom, withRoom } from '../../model/placement/reservation.ts';
import { formatSizeMib } from '../../model/quantity.ts';
import { reservedResources, type Vm, vmPriority, vmResources, vmVolumes } from '../../model/vm/vm.ts';
import { projectOf } from '../../model/vm/vm-name.ts';
import { isDisposable, needsNoHostData, placesOf } from '../../model/volume/vm-data.ts';
import { loadsWithout, whyMustStay } from '../move/moving.ts';
import { findProject } from '../project/find.ts';
import { withoutVms } from '../state/occupancy.ts';
import type { ClusterState } from '../state/state.ts';
import { no, type Verdict } from '../verdict.ts';
import { type Misfit, misfits } from './fit.ts';
import { explainMisfit } from './fit-text.ts';

/** Maximum number of VMs that a message names. */
const NAMED_VMS_MAX = 3;

/** Whether a VM is about to release its reservation. */
function isReleasing(state: ClusterState, vm: Vm): boolean {
  return vm.deleting || isLeaving(vm) || (vm.power === 'stopped' && !keepsRoom(state.cluster, vm));
}

/**
 * Returns the vCPU and memory misfits that a released VM would have on a host once the VMs that match the predicate
 * have left.
 */
function shortagesOn(state: ClusterState, vm: Vm, host: Host, isExcluded: (other: Vm) => boolean): Misfit[] {
  const loads = withoutVms(state.indexes, host.id, hostZone(host), [...state.vmsOnHost(host.id)].filter(isExcluded));
  return misfits(withRoom(vm), host, loads).filter(({ rule }) => rule === 'vcpu' || rule === 'memory');
}

/** Whether the scheduler may place the VM anew. A start must never lose data, not even that of a disposable VM. */
function mayBePlacedAnew(state: ClusterState, vm: Vm, host: Host): boolean {
  if (!host.reachable || vm.moving !== undefined || whyMustStay(state, vm, 'drain') !== undefined) return false;
  if (needsNoHostData(vm) && vmVolumes(vm).length + placesOf(vm).length > 0) return false;
  return strategyOf(state.cluster, findProject(state, projectOf(vm.name)), vm.spec.placement) !== 'manual';
}

/** Whether another host can run the VM without copying its data. */
function canMoveWithoutCopy(vm: Vm): boolean {
  return vm.spec.placement.host === undefined && vmVolumes(vm).every(({ created, mirror }) => !created || mirror);
}

/** Whether a host has capacity for the VM, if necessary after preempting disposable VMs of lower priority. */
function canMakeRoom(state: ClusterState, vm: Vm, host: Host): boolean {
  const isExcluded = (other: Vm): boolean =>
    other.uid === vm.uid || isReleasing(state, other) || (vmPriority(other) < vmPriority(vm) && isDisposable(other));
  const loads = withoutVms(state.indexes, host.id, hostZone(host), [...state.vmsOnHost(host.id)].filter(isExcluded));
  const isCurrentHost = host.id === vm.assignment?.hostId;
  return (
    misfits({ ...withRoom(vm), assignment: null }, host, isCurrentHost ? loads : loadsWithout(state, vm, loads))
      .length === 0
  );
}

/**
 * Whether a VM that lacks capacity on its host should go back to the scheduler, which can use other hosts and preempt.
 */
export function startsElsewhere(state: ClusterState, vm: Vm): boolean {
  const host = state.host(vm.assignment?.hostId);
  if (host === undefined || !mayBePlacedAnew(state, vm, host)) return false;
  if (shortagesOn(state, vm, host, (other) => isReleasing(state, other)).length === 0) return false;
  return canMoveWithoutCopy(vm) || canMakeRoom(state, vm, host);
}

/** Returns advice on how to free capacity for the VM. It names only VMs of the same project. */
function remediesText(state: ClusterState, vm: Vm, host: Host, shortages: readonly Misfit[]): string {
  const { name, spec, memberOf } = vm;
  const resource = shortages.some(({ rule }) => rule === 'memory') ? 'memoryMib' : 'vcpu';
  const amount = (one: Vm): number => reservedResources(one)[resource];
  const holders = [...state.vmsOnHost(host.id)]
    .filter((one) => one.power === 'running' && amount(one) > 0 && projectOf(one.name) === projectOf(name))
    .sort((a, b) => amount(b) - amount(a) || (a.name < b.name ? -1 : 1))
    .map((one) => `${one.name} has ${resource === 'vcpu' ? amount(one) : formatSizeMib(amount(one))}`);
  const isHostTooSmall = shortages.some((one) => 'stopped' in one && one.needed > one.capacity);
  const loadsWithoutVm = loadsWithout(state, vm);
  const fittingHost =
    whyMustStay(state, vm, 'migrate') === undefined
      ? [...state.hosts()].find((one) => one.id !== host.id && misfits(withRoom(vm), one, loadsWithoutVm).length === 0)
      : undefined;
  const flag = resource === 'vcpu' ? '--vcpu N' : '--memory SIZE';
  const remedies = [
    !isHostTooSmall && `stop or move other VMs${holders.length === 0 ? '' : ` (${firstFew(holders, NAMED_VMS_MAX)})`}`,
    spec.source.kind === 'inline'
      ? `shrink it with \`n3xctl vm update ${memberOf?.set ?? name} ${flag}\``
      : 'shrink it in its flake',
    fittingHost !== undefined && `move it with \`n3xctl vm migrate ${name} --to ${fittingHost.name}\``,
  ];
  return remedies.filter(Boolean).join(', or ');
}

function shortageText(state: ClusterState, vm: Vm, host: Host, shortages: readonly Misfit[]): string {
  const { vcpu, memoryMib } = vmResources(vm);
  const needs = shortages.map(({ rule }) =>
    rule === 'vcpu' ? `${vcpu} vcpu` : `${formatSizeMib(memoryMib)} of memory`,
  );
  const has = shortages.map(explainMisfit).join(' and ');
  return `needs ${needs.join(' and ')}, and ${host.name} ${has}. To make room, ${remediesText(state, vm, host, shortages)}`;
}

/** Describes what a released VM waits for on its host. The text follows the VM's name in a message. */
export function roomWaitText(state: ClusterState, vm: Vm, host: Host): string {
  const shortages = shortagesOn(state, vm, host, (other) => isReleasing(state, other));
  return shortages.length === 0
    ? `waits until other VMs have made room on ${host.name}`
    : shortageText(state, vm, host, shortages);
}

/**
 * Returns a VM that is queued before `vm` for the capacity that other VMs are releasing, if that capacity is not enough
 * for both.
 */
function vmQueuedAhead(state: ClusterState, vm: Vm, host: Host): Vm | undefined {
  const here = [...state.vmsOnHost(host.id)];
  const waiting = here
    .filter((one) => one.uid !== vm.uid && state.indexes.awaitingRoom.has(one.name) && one.moving === undefined)
    .filter((one) => vmPriority(one) >= vmPriority(vm))
    .sort((a, b) => vmPriority(b) - vmPriority(a) || (a.name < b.name ? -1 : 1));
  if (waiting.length === 0) return undefined;
  const releasing = here.filter((one) => isReleasing(state, one));
  const load = withoutVms(state.indexes, host.id, hostZone(host), releasing).of(host.id);
  const capacity = hostCapacity(host);
  let freeVcpu = capacity.vcpu - load.vcpu;
  let freeMemoryMib = capacity.memoryMib - load.memoryMib;
  let ahead: Vm | undefined;
  for (const one of [...waiting, vm]) {
    const needs = vmResources(one);
    // A VM that will not fit anyway blocks no other start.
    if (needs.vcpu > freeVcpu || needs.memoryMib > freeMemoryMib) continue;
    if (one === vm) return undefined;
    freeVcpu -= needs.vcpu;
    freeMemoryMib -= needs.memoryMib;
    ahead = one;
  }
  return ahead;
}

/**
 * Refuses a start if another VM already waits for the same capacity. Two starts must not both count on the reservation
 * of a VM that is shutting down.
 */
function queueRefusal(state: ClusterState, vm: Vm, host: Host): Verdict | undefined {
  const ahead = vmQueuedAhead(state, vm, host);
  if (ahead === undefined) return undefined;
  const who = projectOf(ahead.name) === projectOf(vm.name) ? ahead.name : 'another VM';
  const message = `VM ${vm.name} cannot start: ${who} already waits for the room that is getting free on ${host.name}`;
  return no(ERROR_CODES.refused, `${message}. Stop it, or try again when it runs`, { name: vm.name, host: host.name });
}

/**
 * Refuses the start of a released VM for lack of capacity. Returns undefined if it fits now, or will fit once other VMs
 * have shut down.
 */
export function startRefusal(state: ClusterState, vm: Vm): Verdict | undefined {
  const host = state.host(moveTargetId(vm) ?? vm.assignment?.hostId);
  // `isUnsized`: the VM's flake sets its vCPUs and memory, and has not been built yet.
  if (vm.room !== 'released' || vm.deleting || host === undefined || isUnsized(vm)) return undefined;
  const shortages = shortagesOn(state, vm, host, (other) => isReleasing(state, other));
  if (shortages.length === 0) return queueRefusal(state, vm, host);
  if (startsElsewhere(state, vm) && [...state.hosts()].some((one) => canMakeRoom(state, vm, one))) return undefined;
  return no(ERROR_CODES.refused, `VM ${vm.name} cannot start: it ${shortageText(state, vm, host, shortages)}`, {
    name: vm.name,
    host: host.name,
    rules: shortages.map(({ rule }) => rule),
  });
}
