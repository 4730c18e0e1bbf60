/**
 * Tracks "cold" builds: those that were requested while the VM had no process. Until such a build is made, the VM
 * counts with the size that its spec names.
 */
import { isHalted, type Vm } from '../../model/vm/vm.ts';
import { hasConfirmedStop } from '../volume/quiet.ts';

/** Whether the VM has no process, and its host will not start one because of any entry so far. */
export function isOff(vm: Vm): boolean {
  if (vm.status.pid !== undefined) return false;
  // A VM whose `room` is `released` has given up its vCPUs and memory, and cannot start before it gets them back.
  if (vm.room === 'released' || isHalted(vm)) return true;
  return vm.power === 'stopped' && (vm.assignment === null || hasConfirmedStop(vm));
}

/** Whether a VM with an inline source has no process, and a pending build that its host has not made yet. */
function isUnbuilt({ spec, revision, status }: Vm): boolean {
  if (spec.source.kind !== 'inline' || revision?.state !== 'pending' || status.pid !== undefined) return false;
  return (status.built?.generation ?? 0) < revision.generation;
}

/**
 * Marks the pending build of a VM that is off as cold, so that the VM no longer counts with the size of an earlier
 * build.
 */
export function withColdBuild(vm: Vm): Vm {
  if (vm.revision === undefined || !isUnbuilt(vm)) return vm;
  const { held, ...revision } = vm.revision;
  return held === undefined && revision.isCold ? vm : { ...vm, revision: { ...revision, isCold: true } };
}

/** Clears the cold mark once a report shows that the host has made the build. The evaluated size then counts again. */
export function withoutColdBuild(vm: Vm): Vm {
  if (vm.revision?.isCold === undefined || isUnbuilt(vm)) return vm;
  const { isCold: _, ...revision } = vm.revision;
  return { ...vm, revision };
}

/**
 * Sets the cold mark on `after`, which is `before` with a new build. If the VM is not off, its host may be making the
 * previous build, so the resources for that stay reserved.
 */
export function withColdMarkAfterUpdate(before: Vm, after: Vm): Vm {
  if (isOff(before)) return withColdBuild(after);
  if (before.revision?.isCold === undefined || after.revision === undefined || !isUnbuilt(after)) return after;
  return { ...after, revision: { ...after.revision, isCold: true } };
}
