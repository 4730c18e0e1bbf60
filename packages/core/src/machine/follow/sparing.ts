/** A guest that is unwell before its step says nothing about a commit. It gets its declaration, and the commit goes on. */
import { type Change, type Changing, type FollowStep, isAmong, UNATTENDED_SINCE } from '../../model/follow/follow.ts';
import { hasNewSystem } from '../../model/rollout/rollout-host.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { type Declarable, findDeclarable } from '../collection/members.ts';
import { inForce } from '../in-force.ts';
import { hostOf } from '../rollout/guard.ts';
import { isAvailable } from '../set/progress.ts';
import type { ClusterState } from '../state/state.ts';
import { isAway, isGuest, isUnwell, vmsOf } from './guests.ts';
import { rolloutOf } from './next.ts';

/** The guests of `steps` that are unwell now. Undefined if there are none. */
export function unwellIn(state: ClusterState, steps: readonly FollowStep[]): Change['unwell'] {
  const items = inForce(state, UNATTENDED_SINCE) ? steps.flatMap((step) => step.items) : [];
  const unwell = items.filter((one) => isUnwell(state, findDeclarable(state, one)));
  return unwell.length === 0 ? undefined : unwell.map(({ kind, name }) => ({ kind, name }));
}

/** Whether a VM is down on a system of this change. */
function mayBeHarmed(state: ClusterState, change: Change, vm: Vm): boolean {
  const rollout = rolloutOf(state, change);
  const host = rollout && vm.assignment && hostOf(state, rollout, vm.assignment.hostId);
  return !!host && hasNewSystem(host) && !isAway(state, vm) && !isAvailable(state, vm);
}

/** Whether a step does not wait for an object, which is still as it was before that step. */
export function isSpared(
  state: ClusterState,
  { change, strays }: Changing,
  before: Declarable | undefined,
  isRemoved: boolean,
): boolean {
  if (!inForce(state, UNATTENDED_SINCE) || !isGuest(before)) return false;
  const vms = vmsOf(state, before);
  const hasAwayHost = vms.some((vm) => isAway(state, vm));
  if (isRemoved) return hasAwayHost;
  // On the way back, a guest is unwell because of the commit.
  if (change.phase === 'stepsBack') return hasAwayHost || isAmong(change.spared, before);
  if (!isUnwell(state, before)) return false;
  // A commit that was replaced has left it without a host, so this one must prove that it is the fix.
  if (isAmong(strays, before) && vms.some(({ assignment }) => assignment === null)) return false;
  return isAmong(change.unwell, before) || !vms.some((vm) => mayBeHarmed(state, change, vm));
}
