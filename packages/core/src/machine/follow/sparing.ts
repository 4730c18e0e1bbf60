/**
 * Decides which guests a follow spares, that is, does not wait for. A guest that was unhealthy before its step is no
 * evidence against a commit. It gets its new declaration, and the deployment continues.
 */
import { type Change, type DeployingFollow, type FollowStep, isAmong } from '../../model/follow/follow.ts';
import { hasNewSystem } from '../../model/rollout/rollout-host.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { type Declarable, findDeclarable } from '../collection/members.ts';
import { hostOf } from '../rollout/guard.ts';
import { isAvailable } from '../set/progress.ts';
import type { ClusterState } from '../state/state.ts';
import { isAway, isGuest, isUnwell, vmsOf } from './guests.ts';
import { rolloutOf } from './next.ts';

/** The guests of `steps` that are unwell now. Undefined if there are none. */
export function unwellIn(state: ClusterState, steps: readonly FollowStep[]): Change['unwell'] {
  const unwell = steps.flatMap((step) => step.items).filter((one) => isUnwell(state, findDeclarable(state, one)));
  return unwell.length === 0 ? undefined : unwell.map(({ kind, name }) => ({ kind, name }));
}

/**
 * Whether a VM is unavailable on a reachable host that has the new system of this change, so that the commit may be the
 * cause.
 */
function mayBeHarmed(state: ClusterState, change: Change, vm: Vm): boolean {
  const rollout = rolloutOf(state, change);
  const host = rollout && vm.assignment && hostOf(state, rollout, vm.assignment.hostId);
  return !!host && hasNewSystem(host) && !isAway(state, vm) && !isAvailable(state, vm);
}

/** Whether a step skips waiting for an object. `before` is the object as it was before the step. */
export function isSpared(
  state: ClusterState,
  { change, strays }: DeployingFollow,
  before: Declarable | undefined,
  isRemoved: boolean,
): boolean {
  if (!isGuest(before)) return false;
  const vms = vmsOf(state, before);
  const hasAwayHost = vms.some((vm) => isAway(state, vm));
  if (isRemoved) return hasAwayHost;
  // During a rollback, an unhealthy guest is not excused, because the commit is the cause.
  if (change.phase === 'stepsBack') return hasAwayHost || isAmong(change.spared, before);
  if (!isUnwell(state, before)) return false;
  // A stray still has the declaration of an earlier commit that failed or was replaced. If it has no host, the current
  // commit must prove that it fixes that.
  if (isAmong(strays, before) && vms.some(({ assignment }) => assignment === null)) return false;
  return isAmong(change.unwell, before) || !vms.some((vm) => mayBeHarmed(state, change, vm));
}
