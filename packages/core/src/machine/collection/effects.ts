/**
 * Classifies what one item of a collection's plan does to guests and data. The state machine's `apply` depends on the
 * result, so this logic is part of the command format.
 */

import { templateRevision } from '../../model/set/vm-set.ts';
import { deletionsOf } from '../deletion/deletions.ts';
import type { ClusterState } from '../state/state.ts';
import { needsBuild } from '../vm/spec-changes.ts';
import { splitUpdate } from '../vm/split-update.ts';
import type { Item, Step } from './commands.ts';

/** The effects of an item. */
export interface Effects {
  /** It restarts or stops a guest that should run. A deletion does not count. */
  readonly interrupts: boolean;
  /** It deletes its object, VMs of its set, or data. It may also let n3x delete data later. */
  readonly deletes: boolean;
  /** It gives a VM or set another build. */
  readonly isRebuilt: boolean;
  /** It creates, starts, stops or rebuilds guests. */
  readonly changesGuests: boolean;
}

const REMOVING: ReadonlySet<Step['type']> = new Set([
  'networkDelete',
  'projectDelete',
  'backupTargetRemove',
  'backupScheduleRemove',
  'imageDelete',
  'deviceDelete',
  'vmDelete',
  'vmSetDelete',
]);

/** Whether an item deletes its object. */
export function removes({ steps }: Item): boolean {
  return steps.some(({ type }) => REMOVING.has(type));
}

function rebuilds(state: ClusterState, step: Step): boolean {
  if (step.type === 'vmUpdate') {
    const vm = state.vm(step.name);
    return step.rebuild || (vm !== undefined && needsBuild(vm.spec, splitUpdate(state, vm, step).now));
  }
  if (step.type !== 'vmSetUpdate') return false;
  const set = state.table('vmset').get(step.name);
  const template = set && templateRevision(set, set.current)?.template;
  return step.rebuild || needsBuild(template ?? step.template, step.template);
}

function stops(step: Step): boolean {
  return (
    (step.type === 'vmSetPower' && step.power === 'stopped') || (step.type === 'vmSetRun' && step.action !== 'start')
  );
}

function shouldRun(state: ClusterState, { kind, name }: Item): boolean {
  if (kind === 'vm') return state.vm(name)?.power === 'running';
  const set = kind === 'vmset' ? state.table('vmset').get(name) : undefined;
  return set !== undefined && set.power !== 'stopped' && set.replicas > 0;
}

function shrinks(state: ClusterState, step: Step): boolean {
  return step.type === 'vmSetScale' && step.replicas < (state.table('vmset').get(step.name)?.replicas ?? 0);
}

/** The effects of an item, if it is applied to this state. */
export function effectsOf(state: ClusterState, item: Item): Effects {
  const { steps } = item;
  const isRebuilt = steps.some((step) => rebuilds(state, step));
  const singleItemPlan = { type: 'collectionApply' as const, name: item.name, request: 0, base: 0, items: [item] };
  const guestChangingSteps = ['vmCreate', 'vmSetPower', 'vmSetCreate', 'vmSetScale', 'vmSetRun'];
  return {
    interrupts: shouldRun(state, item) && (isRebuilt || steps.some(stops)),
    deletes:
      removes(item) || steps.some((step) => shrinks(state, step)) || deletionsOf(state, singleItemPlan).length > 0,
    isRebuilt,
    changesGuests: isRebuilt || steps.some(({ type }) => guestChangingSteps.includes(type)),
  };
}
