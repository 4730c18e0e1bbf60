/** The images that VMs and sets still need. A volume that exists needs none. */

import type { VmSet } from '../set/vm-set.ts';
import { type Vm, type VmSpec, type Volume, vmVolumes } from '../vm/vm.ts';

/** One place where a spec names an image. */
export interface ImageUse {
  readonly ref: string;
  /** Absent for a CD-ROM. */
  readonly volume?: Volume;
}

const NONE: readonly ImageUse[] = [];

/**
 * Returns the images that a spec uses for its CD-ROMs and volumes. `includesVolume` filters the volumes, by default to those
 * that do not reuse an existing volume.
 */
export function specImages(
  { source }: VmSpec,
  includesVolume: (volume: Volume) => boolean = ({ from }) => from === undefined,
): readonly ImageUse[] {
  if (source.kind !== 'inline' || source.boot === undefined) return NONE;
  return [
    ...source.volumes.flatMap((volume) =>
      volume.image && includesVolume(volume) ? { ref: volume.image, volume } : [],
    ),
    ...source.boot.cdroms.flatMap((ref) => (ref === null ? [] : { ref })),
  ];
}

/** The images that a VM needs for its next start on its host. */
export function startImages(vm: Vm): readonly ImageUse[] {
  return specImages(vm.spec, ({ name }) => vmVolumes(vm).some((one) => one.name === name && !one.created));
}

/** Whether a volume of the VM is yet to be made from an image. */
export function awaitsImages(vm: Vm): boolean {
  return startImages(vm).some(({ volume }) => volume !== undefined);
}

/** The images that a VM or set needs, now or later. A disposable VM gets new volumes on each host. */
export function neededImages(owner: Vm | VmSet): readonly ImageUse[] {
  if (owner.deleting) return NONE;
  if (owner.kind === 'vm')
    return owner.spec.disposable === true ? specImages(owner.spec, () => true) : startImages(owner);
  // A set needs the images of its current template, and of the last good one, which it may roll back to.
  const revisions = owner.revisions.filter(({ number }) => number === owner.current || number === owner.good);
  return revisions.flatMap(({ template }) => specImages(template));
}

/** Returns the uses in `after` that `before` lacks. */
export function newUses(before: readonly ImageUse[], after: readonly ImageUse[]): ImageUse[] {
  return after.filter(({ ref, volume }) => !before.some((one) => one.ref === ref && one.volume?.name === volume?.name));
}
