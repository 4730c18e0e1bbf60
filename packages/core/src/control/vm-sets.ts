/**
 * Brings VM sets to their requested state, one safe step after the other. Everything follows from the state, so a new
 * leader just continues. `apply` checks the limits of each step again.
 */

import type { SetStep } from '../machine/set/commands.ts';
import { isProven, nextToRestart, nextToUpdate, setProgress } from '../machine/set/progress.ts';
import { isBeyondRescue } from '../machine/set/step.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { templateRevision, type VmSet } from '../model/set/vm-set.ts';
import type { Decision } from './decision.ts';

/**
 * Returns the next steps of one set. It does not keep requesting a member that `apply` would refuse. Missing members
 * are independent, and may be created together. Updates happen one at a time.
 */
export function nextSteps(state: ClusterState, set: VmSet): SetStep[] {
  const progress = setProgress(state, set);
  const steps: SetStep[] = [];
  // `excess` are the members with numbers beyond the set's size. `forget` deletes the set's record once they are gone.
  for (const { ordinal, vm } of progress.excess) if (vm?.deleting === false) steps.push({ type: 'remove', ordinal });
  if (set.deleting) return progress.excess.length === 0 ? [{ type: 'forget' }] : steps;
  // `places` has one entry for each wanted member. `taken` means that another VM has its name.
  for (const { ordinal, vm, taken } of progress.places) {
    if (vm === undefined) {
      if (!taken && progress.noRoom === undefined) steps.push({ type: 'create', ordinal });
    } else if (isBeyondRescue(state, vm)) {
      steps.push({ type: 'remove', ordinal });
    }
  }
  const next = nextToUpdate(set, progress);
  if (next !== undefined) steps.push({ type: 'update', ordinal: next.ordinal, template: set.current });
  const toRestart = next === undefined ? nextToRestart(set, progress) : undefined;
  if (toRestart !== undefined) steps.push({ type: 'restart', ordinal: toRestart.ordinal });
  if (progress.excess.length > 0) return steps;
  const completesRevision = isProven(set, progress) && templateRevision(set, set.current)?.outcome === 'pending';
  // `settle` records that the set is as requested: its revision has succeeded, or its excess members are gone (`span`
  // bounds the members' numbers).
  if (completesRevision || set.span > set.replicas) steps.push({ type: 'settle' });
  return steps;
}

function keyOf(set: VmSet, step: SetStep): string {
  return step.type === 'create' || step.type === 'remove' ? `set/${set.name}/${step.ordinal}` : `set/${set.name}`;
}

/** The next steps of all sets. */
export function planSets(state: ClusterState): Decision[] {
  const decisions: Decision[] = [];
  for (const set of state.table('vmset').all()) {
    for (const step of nextSteps(state, set)) {
      const command = { type: 'vmSetStep', name: set.name, uid: set.uid, step } as const;
      decisions.push({ type: 'command', key: keyOf(set, step), command });
    }
  }
  return decisions;
}
