/**
 * Estimates whether a VM has disks that n3x does not manage, from the count of its disks. `apply` needs this before
 * command format 8, when VMs have no `dataPlaces`.
 */
import { buildGeneration, type Vm, vmVolumes } from '../../model/vm/vm.ts';

/** Whether the user's own Nix code may have given the VM disks that n3x does not manage. */
export function mayHaveUnmanagedDisks(vm: Vm): boolean {
  const { spec, status, revision, adoptedAt } = vm;
  if (spec.source.kind === 'inline' && spec.source.modules.length === 0) return false;
  // A host starts no build before the log knows its evaluation.
  if (status.evaluated === undefined) return adoptedAt !== undefined;
  const { disks = Number.POSITIVE_INFINITY } = status.evaluated;
  return (revision?.state ?? 'ready') !== 'ready' || disks > vmVolumes(vm).length;
}

/** Number of the disks and shares that the flake or the modules of a VM declare, as far as its last build has shown. */
export function disksBeyondVolumes(vm: Vm): number {
  const { spec, status, revision, revisions } = vm;
  if (spec.source.kind === 'inline' && spec.source.modules.length === 0) return 0;
  // Until a new build exists, the count of disks is that of the last ready build, so subtract the volumes of that
  // build's spec.
  const isCountOutdated = revision?.state === 'pending' && status.built?.generation !== buildGeneration(vm);
  const { source } = (isCountOutdated && revisions?.findLast(({ outcome }) => outcome === 'ready')?.spec) || spec;
  return Math.max(0, (status.evaluated?.disks ?? 0) - (source.kind === 'inline' ? source.volumes.length : 0));
}
