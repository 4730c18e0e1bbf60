/** Plans for tests. No planner has checked them, so many fail halfway. */
import * as fc from 'fast-check';
import type { VmSpec } from '../model/vm/vm.ts';
import type { Item } from './collection/commands.ts';
import { baseOf } from './collection/members.ts';
import type { Command } from './command.ts';
import type { ClusterState } from './state/state.ts';

/** A plan that creates the missing ones of some VMs, and updates or prunes the others. */
export function arbitraryPlan(
  name: fc.Arbitrary<string>,
  spec: fc.Arbitrary<VmSpec>,
): fc.Arbitrary<(state: ClusterState) => Command> {
  const wishes = fc.uniqueArray(fc.record({ name, spec, owns: fc.boolean() }), {
    maxLength: 3,
    selector: (one) => one.name,
  });
  return wishes.map((vms) => (state) => {
    const items = vms.map(({ name, spec, owns }): Item => {
      const create = { type: 'vmCreate', name, uid: `${name}-${state.index}`, spec, power: 'running' } as const;
      const change =
        state.vm(name) === undefined ? create : ({ type: 'vmUpdate', name, spec, rebuild: false } as const);
      return { kind: 'vm', name, owns, steps: [owns ? change : { type: 'vmDelete', name, keepVolumes: true }] };
    });
    return { type: 'collectionApply', name: 'files', request: 1, base: baseOf(state, 'files', items), items };
  });
}
