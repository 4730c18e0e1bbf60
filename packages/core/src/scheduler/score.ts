/** Scores a host for a VM. The points come from the strategy and the VM's preferences. */

import type { Needs } from '../machine/placement/fit.ts';
import { isReadyOn } from '../machine/standby/readiness.ts';
import { inProject } from '../machine/state/label-scope.ts';
import type { Loads, Occupancy } from '../machine/state/occupancy.ts';
import { type Host, hasKvm, hostCapacity, hostLabels, hostZone, type Resources } from '../model/host/host.ts';
import { emulatedOn } from '../model/placement/emulation.ts';
import { hasPair, type LabelPreference, type Strategy } from '../model/placement/placement.ts';
import { PARTS_MAX } from '../model/placement/weighing.ts';
import { type Vm, vmResources } from '../model/vm/vm.ts';

/** One summand of a host's score. */
export interface ScorePart {
  /** The rule behind it: `most-available`, `prefer ssd=yes`, `spread app=web per zone`, `cost`. */
  readonly part: string;
  readonly points: number;
}

/** Weight of the strategy. The weights of preferences are relative to it. */
export const STRATEGY_WEIGHT = 100;
/** Weight of working KVM. It outweighs the preferences, because most VMs do not run without it. */
const KVM_WEIGHT = 10_000;
/** Weight of holding the runner of a VM that has lost its host. It outweighs the preferences, but not KVM. */
const READY_WEIGHT = 5_000;
/** Points per unit of weight. They are integers, so that sums do not depend on the order. */
const SCALE = 10_000;

/** Returns the points for a rule with this weight that is satisfied to the degree `share`, where 1 means fully. */
function points(weight: number, share: number): number {
  return Math.round(weight * share * SCALE);
}

/** Points for people: a part that is fully satisfied shows as its weight. */
export function shownPoints(value: number): number {
  return value / SCALE;
}

function freeShare(free: number, capacity: number): number {
  return capacity <= 0 ? 0 : Math.min(1, Math.max(0, free / capacity));
}

/** The share of the host's scarcer resource that is still free after placing the VM, from 0 to 1. */
function freeShareAfter(need: Resources, host: Host, load: Occupancy): number {
  const capacity = hostCapacity(host);
  return Math.min(
    freeShare(capacity.vcpu - load.vcpu - need.vcpu, capacity.vcpu),
    freeShare(capacity.memoryMib - load.memoryMib - need.memoryMib, capacity.memoryMib),
  );
}

function strategyPoints(strategy: Strategy, need: Resources, host: Host, load: Occupancy): number {
  if (strategy === 'round-robin' || strategy === 'manual') return 0;
  const left = freeShareAfter(need, host, load);
  return points(STRATEGY_WEIGHT, strategy === 'most-available' ? left : 1 - left);
}

function spreadPoints({ weight }: LabelPreference, matchingVms: number): number {
  return points(weight, 1 / (1 + matchingVms));
}

function packPoints({ weight }: LabelPreference, matchingVms: number): number {
  return points(weight, matchingVms / (1 + matchingVms));
}

function costPoints(weight: number, host: Host): number {
  return points(weight, 1 / (1 + (host.settings.cost ?? 0)));
}

/**
 * 0 if the VM gets KVM on this host, and more for worse hosts. A host that emulates the VM is better than a native one
 * without KVM, where microvm.nix's runner does not start.
 */
export function kvmRank({ spec: { placement } }: Vm, host: Host): 0 | 1 | 2 {
  if (emulatedOn(placement, host.facts?.system) !== undefined) return 1;
  if (hasKvm(host)) return 0;
  return placement.emulate === true ? 2 : 1;
}

function kvmPoints(vm: Vm, host: Host): number {
  const rank = kvmRank(vm, host);
  return rank === 0 ? 0 : points(-KVM_WEIGHT, rank);
}

/** Whether the VM prefers hosts that hold its runner: it has lost its host, and has standby hosts. */
export function prefersStandbyHosts({ assignment, standbyHosts }: Vm): boolean {
  return assignment === null && standbyHosts !== undefined;
}

/**
 * Points for holding the VM's runner as a standby host. They differ between VMs that otherwise share a ranking of
 * hosts, so {@link hostPoints} does not include them.
 */
export function readyPoints(vm: Vm, host: Host): number {
  return prefersStandbyHosts(vm) && isReadyOn(vm, host.id) ? points(READY_WEIGHT, 1) : 0;
}

/**
 * Whether the score has a part for {@link readyPoints}. A weighing has a limited number of parts, so this part is left
 * out if the preferences use them up.
 */
function showsReady(vm: Vm): boolean {
  if (!prefersStandbyHosts(vm)) return false;
  const { prefer = [], spread = [], pack = [] } = vm.spec.placement;
  // The other two parts are the strategy and the cost.
  return prefer.length + spread.length + pack.length + 2 < PARTS_MAX;
}

/** Points that depend on one host only. They change only when that host's `load` changes. */
export function hostPoints(strategy: Strategy, needs: Needs, host: Host, load: Occupancy): number {
  const { vm } = needs;
  const { prefer, spread, pack, costWeight } = vm.spec.placement;
  let sum = strategyPoints(strategy, needs, host, load) + kvmPoints(vm, host);
  if (prefer !== undefined) {
    for (const { label, weight } of prefer) if (hasPair(hostLabels(host), label)) sum += points(weight, 1);
  }
  if (spread !== undefined) {
    for (const preference of spread)
      if (preference.per === 'host') sum += spreadPoints(preference, load.count(inProject(vm, preference.label)));
  }
  if (pack !== undefined) {
    for (const preference of pack)
      if (preference.per === 'host') sum += packPoints(preference, load.count(inProject(vm, preference.label)));
  }
  return costWeight === undefined ? sum : sum + costPoints(costWeight, host);
}

/** Points that are the same for all hosts of a zone. */
export function zonePoints(vm: Vm, zone: string, loads: Loads): number {
  const { spread, pack } = vm.spec.placement;
  const load = loads.zone(zone);
  let sum = 0;
  for (const preference of spread ?? [])
    if (preference.per === 'zone') sum += spreadPoints(preference, load.count(inProject(vm, preference.label)));
  for (const preference of pack ?? [])
    if (preference.per === 'zone') sum += packPoints(preference, load.count(inProject(vm, preference.label)));
  return sum;
}

/** Whether KVM makes a difference between these hosts. Only then it is a part of their scores. */
export function differInKvm(vm: Vm, hosts: readonly Host[]): boolean {
  const [first] = hosts;
  return first !== undefined && hosts.some((host) => kvmRank(vm, host) !== kvmRank(vm, first));
}

/**
 * The name of each part of a VM's score, in the order of {@link addPartPoints}. `withKvm`: see {@link differInKvm}.
 */
export function partNames(strategy: Strategy, vm: Vm, withKvm = false): string[] {
  const { prefer, spread, pack, costWeight } = vm.spec.placement;
  const names: string[] = [strategy];
  for (const { label } of prefer ?? []) names.push(`prefer ${label}`);
  for (const { label, per } of spread ?? []) names.push(`spread ${label} per ${per}`);
  for (const { label, per } of pack ?? []) names.push(`pack ${label} per ${per}`);
  if (costWeight !== undefined) names.push('cost');
  if (showsReady(vm)) names.push('has its runner');
  if (withKvm) names.push('no KVM');
  return names;
}

/** Appends the points of a host to a list, part by part. Their sum is the host's score. */
export function addPartPoints(
  found: number[],
  strategy: Strategy,
  vm: Vm,
  host: Host,
  loads: Loads,
  withKvm = false,
): void {
  const { prefer, spread, pack, costWeight } = vm.spec.placement;
  const load = loads.of(host.id);
  found.push(strategyPoints(strategy, vmResources(vm), host, load));
  if (prefer !== undefined) {
    for (const { label, weight } of prefer) found.push(hasPair(hostLabels(host), label) ? points(weight, 1) : 0);
  }
  const countMatching = ({ per, label }: LabelPreference) =>
    (per === 'host' ? load : loads.zone(hostZone(host))).count(inProject(vm, label));
  if (spread !== undefined)
    for (const preference of spread) found.push(spreadPoints(preference, countMatching(preference)));
  if (pack !== undefined) for (const preference of pack) found.push(packPoints(preference, countMatching(preference)));
  if (costWeight !== undefined) found.push(costPoints(costWeight, host));
  if (showsReady(vm)) found.push(readyPoints(vm, host));
  if (withKvm) found.push(kvmPoints(vm, host));
}

/** The points of a host, part by part. */
export function partPoints(strategy: Strategy, vm: Vm, host: Host, loads: Loads, withKvm = false): number[] {
  const found: number[] = [];
  addPartPoints(found, strategy, vm, host, loads, withKvm);
  return found;
}

/** The score of a host, part by part. */
export function scoreParts(strategy: Strategy, vm: Vm, host: Host, loads: Loads, withKvm = false): ScorePart[] {
  const all = partPoints(strategy, vm, host, loads, withKvm);
  return partNames(strategy, vm, withKvm).map((part, at) => ({ part, points: all[at] ?? 0 }));
}
