/** A build that was requested for a VM without a process. Until it is made, the VM has the size that its spec names. */
import { isHalted, type Vm } from '../../model/vm/vm.ts';
import { hasConfirmedStop } from '../volume/quiet.ts';

/** Whether the VM has no process, and its host starts none for an entry up to this one. */
export function isOff(vm: Vm): boolean {
  if (vm.status.pid !== undefined) return false;
  if (vm.room === 'released' || isHalted(vm)) return true;
  return vm.power === 'stopped' && (vm.assignment === null || hasConfirmedStop(vm));
}

function isUnbuilt({ spec, revision, status }: Vm): boolean {
  if (spec.source.kind !== 'inline' || revision?.state !== 'pending' || status.pid !== undefined) return false;
  return (status.built?.generation ?? 0) < revision.generation;
}

/** For a VM that is off: it no longer counts with the size of an earlier build. */
export function withColdBuild(vm: Vm): Vm {
  if (vm.revision === undefined || !isUnbuilt(vm)) return vm;
  const { held, ...revision } = vm.revision;
  return held === undefined && revision.isCold ? vm : { ...vm, revision: { ...revision, isCold: true } };
}

/** For a VM with a new report: once its host has made the build, the evaluated size counts again. */
export function withoutColdBuild(vm: Vm): Vm {
  if (vm.revision?.isCold === undefined || isUnbuilt(vm)) return vm;
  const { isCold: _, ...revision } = vm.revision;
  return { ...vm, revision };
}

/** `after` has the new build of `before`. If the host may be making the previous one, that keeps its room. */
export function withNextBuild(before: Vm, after: Vm): Vm {
  if (isOff(before)) return withColdBuild(after);
  if (before.revision?.isCold === undefined || after.revision === undefined || !isUnbuilt(after)) return after;
  return { ...after, revision: { ...after.revision, isCold: true } };
}
