/**
 * Checks the rules of placement again, VM by VM and without indexes. For tests and the simulator. Violations are
 * appended to `found`.
 */

import { type Host, hostLabels, hostZone } from '../../model/host/host.ts';
import { offersSystem } from '../../model/placement/emulation.ts';
import { hasPair, type LabelPair } from '../../model/placement/placement.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { projectOf } from '../../model/vm/vm-name.ts';
import type { ClusterState } from '../state/state.ts';

/** Whether a VM has a label as seen by VMs of `project`. Labels of other projects do not count. */
function hasLabel(vm: Vm, project: string, pair: LabelPair): boolean {
  return projectOf(vm.name) === project && hasPair(vm.spec.labels, pair);
}

/**
 * Describes a limit of `owner` that is exceeded on one host or in one zone because `vm` is there. The third argument
 * lists the VMs there.
 */
function overLimit(owner: Vm, vm: Vm, vmsThere: readonly Vm[], per: 'host' | 'zone'): string | undefined {
  const project = projectOf(owner.name);
  for (const limit of owner.spec.placement.limits ?? []) {
    // Only limits that count `vm` matter. Others may be exceeded since a host changed its zone.
    if (limit.per !== per || (owner.name !== vm.name && !hasLabel(vm, project, limit.label))) continue;
    const count = vmsThere.filter((other) => hasLabel(other, project, limit.label)).length;
    if (count > limit.max)
      return `${count} VMs with ${limit.label} are in one ${per}, but ${owner.name} allows ${limit.max}`;
  }
  return undefined;
}

/** Records a broken rule. */
type ReportViolation = (what: string) => void;

function checkHostRequirements({ spec: { placement } }: Vm, host: Host, report: ReportViolation): void {
  if (placement.host !== undefined && placement.host !== host.name) report(`it may run on ${placement.host} only`);
  if (!offersSystem(placement, host.facts)) report(`it needs ${placement.system}`);
  const labels = hostLabels(host);
  for (const [key, value] of Object.entries(placement.requireLabels)) {
    if (labels[key] !== value) report(`it needs the label ${key}=${value}`);
  }
  for (const feature of placement.features ?? []) {
    if (host.facts?.features.includes(feature) !== true) report(`it needs the feature ${feature}`);
  }
}

function checkAntiAffinity(vm: Vm, others: readonly Vm[], report: ReportViolation): void {
  const { placement } = vm.spec;
  const project = projectOf(vm.name);
  for (const other of others) {
    for (const pair of placement.apart ?? []) {
      if (hasLabel(other, project, pair)) report(`${other.name} has ${pair}, which it has an anti-affinity to`);
    }
    for (const pair of other.spec.placement.apart ?? []) {
      if (hasLabel(vm, projectOf(other.name), pair)) report(`${other.name} has an anti-affinity to ${pair}`);
    }
  }
}

/**
 * Checks the rule `near`: a VM with the label must be on the same host. The first VM that has the label itself is
 * exempt.
 */
function checkAffinity(state: ClusterState, vm: Vm, neighbours: readonly Vm[], report: ReportViolation): void {
  const { placement } = vm.spec;
  const project = projectOf(vm.name);
  for (const pair of placement.near ?? []) {
    if (neighbours.some((other) => hasLabel(other, project, pair))) continue;
    const hasLabelItself = hasPair(vm.spec.labels, pair);
    const isPlacedElsewhere = [...state.vms()].some(
      (other) => other.name !== vm.name && other.assignment !== null && hasLabel(other, project, pair),
    );
    if (!hasLabelItself || isPlacedElsewhere) report(`no VM with ${pair} runs on the same host`);
  }
}

function checkLimits(state: ClusterState, vm: Vm, host: Host, onHost: readonly Vm[], report: ReportViolation): void {
  const anyVmHasLimits = [...state.vms()].some(({ spec }) => spec.placement.limits !== undefined);
  if (!anyVmHasLimits) return;
  const inZone: Vm[] = [];
  for (const other of state.hosts()) if (hostZone(other) === hostZone(host)) inZone.push(...state.vmsOnHost(other.id));
  for (const [per, vmsThere] of [
    ['host', onHost],
    ['zone', inZone],
  ] as const) {
    for (const owner of vmsThere) {
      const text = overLimit(owner, vm, vmsThere, per);
      if (text !== undefined) report(text);
    }
  }
}

/** Checks a VM that was just assigned to `host`. The cost grows with the number of VMs. */
export function checkVmPlacement(state: ClusterState, vm: Vm, host: Host, found: string[]): void {
  const report = (what: string): void => void found.push(`${vm.name} on ${host.name}: ${what}`);
  const onHost = [...state.vmsOnHost(host.id)];
  const others = onHost.filter(({ name }) => name !== vm.name);
  checkHostRequirements(vm, host, report);
  checkAntiAffinity(vm, others, report);
  // VMs that moved together arrive one after the other.
  checkAffinity(state, vm, [...others, ...state.vmsMovingTo(host.id)], report);
  checkLimits(state, vm, host, onHost, report);
}
