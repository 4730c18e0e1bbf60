/** Checks the rules of placement again, VM by VM and without indexes. For tests and the simulator. */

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

/** A limit of `owner` that is exceeded in one place because `vm` is there. */
function overLimit(owner: Vm, vm: Vm, place: readonly Vm[], per: 'host' | 'zone'): string | undefined {
  const project = projectOf(owner.name);
  for (const limit of owner.spec.placement.limits ?? []) {
    // Only limits that count `vm` matter. Others may be exceeded since a host changed its zone.
    if (limit.per !== per || (owner.name !== vm.name && !hasLabel(vm, project, limit.label))) continue;
    const there = place.filter((other) => hasLabel(other, project, limit.label)).length;
    if (there > limit.max)
      return `${there} VMs with ${limit.label} are in one ${per}, but ${owner.name} allows ${limit.max}`;
  }
  return undefined;
}

/** Records a broken rule. */
type Wrong = (what: string) => void;

function checkHostRequirements({ spec: { placement } }: Vm, host: Host, wrong: Wrong): void {
  if (placement.host !== undefined && placement.host !== host.name) wrong(`it may run on ${placement.host} only`);
  if (!offersSystem(placement, host.facts)) wrong(`it needs ${placement.system}`);
  const labels = hostLabels(host);
  for (const [key, value] of Object.entries(placement.requireLabels)) {
    if (labels[key] !== value) wrong(`it needs the label ${key}=${value}`);
  }
  for (const feature of placement.features ?? []) {
    if (host.facts?.features.includes(feature) !== true) wrong(`it needs the feature ${feature}`);
  }
}

function checkAntiAffinity(vm: Vm, others: readonly Vm[], wrong: Wrong): void {
  const { placement } = vm.spec;
  const project = projectOf(vm.name);
  for (const other of others) {
    for (const pair of placement.apart ?? []) {
      if (hasLabel(other, project, pair)) wrong(`${other.name} has ${pair}, which it has an anti-affinity to`);
    }
    for (const pair of other.spec.placement.apart ?? []) {
      if (hasLabel(vm, projectOf(other.name), pair)) wrong(`${other.name} has an anti-affinity to ${pair}`);
    }
  }
}

function checkAffinity(state: ClusterState, vm: Vm, beside: readonly Vm[], wrong: Wrong): void {
  const { placement } = vm.spec;
  const project = projectOf(vm.name);
  for (const pair of placement.near ?? []) {
    if (beside.some((other) => hasLabel(other, project, pair))) continue;
    const first = hasPair(vm.spec.labels, pair);
    const elsewhere = [...state.vms()].some(
      (other) => other.name !== vm.name && other.assignment !== null && hasLabel(other, project, pair),
    );
    if (!first || elsewhere) wrong(`no VM with ${pair} runs on the same host`);
  }
}

function checkLimits(state: ClusterState, vm: Vm, host: Host, onHost: readonly Vm[], wrong: Wrong): void {
  const limitsAreAsked = [...state.vms()].some(({ spec }) => spec.placement.limits !== undefined);
  if (!limitsAreAsked) return;
  const inZone: Vm[] = [];
  for (const other of state.hosts()) if (hostZone(other) === hostZone(host)) inZone.push(...state.vmsOnHost(other.id));
  for (const [per, place] of [
    ['host', onHost],
    ['zone', inZone],
  ] as const) {
    for (const owner of place) {
      const text = overLimit(owner, vm, place, per);
      if (text !== undefined) wrong(text);
    }
  }
}

/** Checks a VM that was just assigned to `host`. The cost grows with the number of VMs. */
export function checkNeighbours(state: ClusterState, vm: Vm, host: Host, found: string[]): void {
  const wrong = (what: string): void => void found.push(`${vm.name} on ${host.name}: ${what}`);
  const onHost = [...state.vmsOnHost(host.id)];
  const others = onHost.filter(({ name }) => name !== vm.name);
  checkHostRequirements(vm, host, wrong);
  checkAntiAffinity(vm, others, wrong);
  // VMs that moved together arrive one after the other.
  checkAffinity(state, vm, [...others, ...state.vmsMovingTo(host.id)], wrong);
  checkLimits(state, vm, host, onHost, wrong);
}
