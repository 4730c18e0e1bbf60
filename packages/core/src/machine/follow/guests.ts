/** Tells a follow whether a guest is healthy, and whether it was rolled back. Here, a guest is a VM or a set. */

import type { VmSet } from '../../model/set/vm-set.ts';
import { isHalted, type Vm, type VmSpec } from '../../model/vm/vm.ts';
import { type Declarable, isDeleting, settingsDigest } from '../collection/members.ts';
import { isAvailable, setProgress } from '../set/progress.ts';
import type { ClusterState } from '../state/state.ts';

/** Whether an object is a VM or a set, and is not being deleted. */
export function isGuest(object: Declarable | undefined): object is Vm | VmSet {
  return (object?.kind === 'vm' || object?.kind === 'vmset') && !isDeleting(object);
}

/** Whether a VM is assigned to an unreachable host. */
export function isAway(state: ClusterState, { assignment }: Vm): boolean {
  return assignment !== null && state.host(assignment.hostId)?.reachable !== true;
}

/** The VM itself, or the members of a set. */
export function vmsOf(state: ClusterState, guest: Vm | VmSet): Vm[] {
  return guest.kind === 'vm' ? [guest] : setProgress(state, guest).places.flatMap(({ vm }) => vm ?? []);
}

/**
 * Whether a guest should run but is not ready: it is unhealthy or has no host, its host is unreachable, or it is a set
 * with unavailable members.
 */
export function isUnwell(state: ClusterState, object: Declarable | undefined): boolean {
  if (!isGuest(object) || object.power === 'stopped') return false;
  if (object.kind === 'vmset') return setProgress(state, object).unavailable > 0;
  // A guest that has powered itself off has done its work.
  const isDone = isHalted(object) && object.status.halt?.phase === 'stopped' && !isAway(state, object);
  return !isDone && !isAvailable(state, object);
}

/** Whether an object differs from what its last apply has made of it. */
export function hasDrift(object: Declarable): boolean {
  return object.collection !== undefined && object.collection.digest !== settingsDigest(object);
}

/**
 * The build that a guest was rolled back from. `hasFailed` says that n3x rolled it back after a failure, not a user.
 */
export interface RolledBackBuild {
  readonly spec: VmSpec;
  readonly hasFailed: boolean;
}

/** Returns the build that a guest was rolled back from, or undefined if it has its newest build. */
export function rolledBackBuild(guest: Vm | VmSet): RolledBackBuild | undefined {
  if (guest.kind === 'vmset') {
    const newest = guest.revisions.findLast(({ restores }) => restores === undefined);
    if (newest === undefined || newest.number === guest.current) return undefined;
    return { spec: newest.template, hasFailed: newest.outcome === 'failed' };
  }
  // `restores` is set on a revision that returns to an earlier one.
  if (guest.revision?.restores === undefined) return undefined;
  const newest = guest.revisions?.findLast(({ restores }) => restores === undefined);
  return newest && { spec: newest.spec, hasFailed: newest.outcome === 'failed' };
}
