/**
 * Works out whether a pending VM could be placed, and whether a VM could leave a drained host. It checks VM by VM and
 * rule by rule, without the scheduler's own numbers.
 */

import { findProject } from '@n3x/core/machine/project/find';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { claimedDevices, mappingOn, usedDevices } from '@n3x/core/model/device/device-uses';
import { type Host, hostCapacity, hostLabels, hostZone } from '@n3x/core/model/host/host';
import { offersSystem } from '@n3x/core/model/placement/emulation';
import { hasPair } from '@n3x/core/model/placement/placement';
import { type Vm, vmPriority, vmResources, vmVolumes } from '@n3x/core/model/vm/vm';
import { projectOf } from '@n3x/core/model/vm/vm-name';
import { isDisposable, isHostBound } from '@n3x/core/model/volume/vm-data';

/** Whether a guarantee may protect `other` from being preempted by `vm`. This is not checked in more detail. */
function mayBeGuaranteed(state: ClusterState, other: Vm, vm: Vm): boolean {
  const project = projectOf(other.name);
  const quotas = findProject(state, project)?.quotas ?? {};
  return project !== projectOf(vm.name) && Object.values(quotas).some((quota) => (quota?.guaranteed ?? 0) > 0);
}

/**
 * Whether `vm` has the label `pair` (`KEY=VALUE`), as seen by the placement rules of `viewer`. Labels in other projects
 * do not count.
 */
function hasLabel(vm: Vm, viewer: Vm, pair: string): boolean {
  return projectOf(vm.name) === projectOf(viewer.name) && hasPair(vm.spec.labels, pair);
}

/** Whether `vm` and the `others` on one host or in one zone respect all limits that any of them sets there. */
function respectsLimits(vm: Vm, others: readonly Vm[], per: 'host' | 'zone'): boolean {
  const all = [...others, vm];
  // A limit matters only if it is for this scope, and `vm` either sets it or has its label.
  return all.every((owner) =>
    (owner.spec.placement.limits ?? []).every(
      ({ label, per: asked, max }) =>
        asked !== per ||
        (owner !== vm && !hasLabel(vm, owner, label)) ||
        all.filter((other) => hasLabel(other, owner, label)).length <= max,
    ),
  );
}

/** Whether a host has the vCPUs and memory for `vm` beside `others`. */
export function hasRoom(vm: Vm, host: Host, others: readonly Vm[]): boolean {
  const free = hostCapacity(host);
  for (const one of [...others.filter(({ room }) => room !== 'released'), vm]) {
    const { vcpu, memoryMib } = vmResources(one);
    free.vcpu -= vcpu;
    free.memoryMib -= memoryMib;
  }
  return free.vcpu >= 0 && free.memoryMib >= 0;
}

/** Whether `host` would accept `vm` if only the VMs selected by `stays` remained on it. */
function canTake(state: ClusterState, vm: Vm, host: Host, stays: (other: Vm) => boolean): boolean {
  const { placement, labels } = vm.spec;
  if (placement.host !== undefined && placement.host !== host.name) return false;
  if (host.cordonedSinceMs !== undefined || host.facts === undefined) return false;
  if (vmVolumes(vm).some(({ created, place }) => created && place?.hostId !== host.id)) return false;
  if (vm.home !== undefined && vm.home.hostId !== host.id && isHostBound(vm)) return false;
  const assigned = [...state.vms()].filter(({ assignment }) => assignment !== null);
  const vmsOn = (id: number) =>
    assigned.filter((other) => other.assignment?.hostId === id && (id !== host.id || stays(other)));
  const here = vmsOn(host.id);
  const isMapped = (name: string) => mappingOn(state.table('device').get(name), host.name) !== undefined;
  const claimedHere = here.flatMap(({ spec }) => claimedDevices(spec));
  if (usedDevices(vm.spec).some((name) => !isMapped(name) || claimedHere.includes(name))) return false;
  if (!hasRoom(vm, host, here)) return false;
  if (!Object.entries(placement.requireLabels).every(([key, value]) => hostLabels(host)[key] === value)) return false;
  if (!offersSystem(placement, host.facts)) return false;
  const { features } = host.facts;
  if (placement.features?.every((feature) => features.includes(feature)) === false) return false;
  const isApart = (one: Vm, other: Vm) => (one.spec.placement.apart ?? []).every((pair) => !hasLabel(other, one, pair));
  if (!here.every((other) => isApart(vm, other) && isApart(other, vm))) return false;
  for (const pair of placement.near ?? []) {
    const hasWantedLabel = (other: Vm) => hasLabel(other, vm, pair);
    // The host needs a VM with this label, unless no placed VM has the label and `vm` itself does.
    if (!here.some(hasWantedLabel) && (assigned.some(hasWantedLabel) || !hasPair(labels, pair))) return false;
  }
  const zone = [...state.hosts()].filter((other) => hostZone(other) === hostZone(host)).flatMap(({ id }) => vmsOn(id));
  return respectsLimits(vm, here, 'host') && respectsLimits(vm, zone, 'zone');
}

/** Why `vm` need not stay on a host that must become empty. Undefined when it must stay. */
export function whyNeedNotStay(state: ClusterState, vm: Vm, living: readonly Host[]): string | undefined {
  if (!isDisposable(vm) || vm.spec.failover === 'stay') return undefined;
  if (vm.power === 'stopped') return 'it is not running';
  for (const host of living) {
    if (host.id !== vm.assignment?.hostId && canTake(state, vm, host, () => true))
      return `${host.name} has capacity for it`;
  }
  return undefined;
}

/** Why `vm` need not wait, given the living hosts. Undefined when it must wait. */
export function whyNeedNotWait(state: ClusterState, vm: Vm, living: readonly Host[]): string | undefined {
  if (vm.spec.placement.strategy === 'manual') return undefined;
  for (const host of living) {
    if (canTake(state, vm, host, () => true)) return `${host.name} has capacity for it`;
    const stays = (other: Vm) =>
      vmPriority(other) >= vmPriority(vm) || !isDisposable(other) || mayBeGuaranteed(state, other, vm);
    if (canTake(state, vm, host, stays)) return `it could preempt less important VMs on ${host.name}`;
  }
  return undefined;
}
