/**
 * Checks and updates the start order when a VM gets a new spec or name. A VM starts after its "predecessors", which its
 * spec lists in `after`, and before its "successors".
 */
import { ERROR_CODES } from '../../base/errors.ts';
import { cycleText, predecessorNames } from '../../model/start-order/start-order.ts';
import type { Vm, VmSpec } from '../../model/vm/vm.ts';
import { localName } from '../../model/vm/vm-name.ts';
import type { ClusterState } from '../state/state.ts';
import { no, type Verdict } from '../verdict.ts';
import { cycleOf, predecessorsOf, successorsOf, vmOrSet } from './graph.ts';

/**
 * Why the VM or set `name` cannot start after the VMs in `spec`. Only the predecessors that `before` lacks are checked:
 * one that was deleted since must not block other changes.
 */
export function startOrderRefusal(
  state: ClusterState,
  name: string,
  spec: VmSpec,
  before?: VmSpec,
): Verdict | undefined {
  if (spec.after === undefined) return undefined;
  const known = predecessorNames(name, before ?? {});
  const added = predecessorNames(name, spec).filter((one) => !known.includes(one));
  const cycle = cycleOf(state, name, added);
  if (cycle !== undefined) return no(ERROR_CODES.refused, cycleText(name, cycle), { name, cycle });
  const missing = added.find((one) => vmOrSet(state, one) === undefined);
  if (missing === undefined) return undefined;
  const message = `${name} is to start after ${missing}, which does not exist: \`n3xctl vm list\` shows the VMs of its project`;
  // Clients would take `N3X_NOT_FOUND` to be about the VM that they change.
  return no(ERROR_CODES.refused, message, { name, missing });
}

/** Returns the VMs outside sets that start after `vm`, with its new name `to` in their specs. Sorted by name. */
export function renamedSuccessors(state: ClusterState, vm: Vm, to: string): Vm[] {
  const renamed = (name: string) => (name === localName(vm.name) ? localName(to) : name);
  return successorsOf(state, vm)
    .filter(({ memberOf }) => memberOf === undefined)
    .sort((a, b) => (a.name < b.name ? -1 : 1))
    .map((one) => ({
      ...one,
      generation: one.generation + 1,
      spec: { ...one.spec, after: [...new Set(one.spec.after?.map(renamed))].sort() },
    }));
}

/**
 * The sets that start after a VM. Only an update changes a template, so they do not follow a rename. Sorted by name.
 */
export function setsAfter(state: ClusterState, name: string): string[] {
  const sets = [...state.table('vmset').all()].map((set) => set.name);
  return sets.filter((set) => predecessorsOf(state, set).includes(name)).sort();
}

/**
 * Describes the cycle that renaming the VM to `to` would create, because one of its predecessors still starts after a
 * former VM of that name.
 */
export function renameCycle(state: ClusterState, vm: Vm, to: string): string | undefined {
  const cycle = cycleOf(state, to, predecessorNames(vm.name, vm.spec));
  return cycle && cycleText(to, cycle);
}
