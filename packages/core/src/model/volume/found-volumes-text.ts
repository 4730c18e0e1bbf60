/** Describes a guest whose volumes differ from its record. n3xctl uses this too, so it loads no schemas. */
import { firstFew } from '../../base/first-few.ts';
import type { Vm } from '../vm/vm.ts';
import type { GuestVolume, GuestVolumes } from './found-volumes.ts';

/** The reason in the status of such a VM, and the code of its warning. */
export const VOLUMES_DIFFER = 'VolumesDiffer';

type NamedVolume = Pick<GuestVolume, 'uid' | 'name'>;

/** Formats the first few volumes of `list` that `other` lacks. Empty if there are none. */
function onlyIn(list: readonly NamedVolume[], other: readonly NamedVolume[]): string {
  const only = list.filter(({ uid }) => !other.some((one) => one.uid === uid));
  return firstFew(
    only.map(({ name, uid }) => `${name} (${uid})`),
    3,
  );
}

/** Says how the found volumes differ from the recorded ones, as a clause to follow "its guest on HOST". */
function differenceText({ volumes = [] }: Vm, found: GuestVolumes): string {
  const recorded = volumes.filter(({ mirror }) => mirror === undefined);
  const onlyFound = onlyIn(found.volumes, recorded);
  const onlyRecorded = onlyIn(recorded, found.volumes);
  if (onlyFound !== '')
    return `has used ${onlyFound}, ${onlyRecorded === '' ? 'which its record lacks' : `but its record has ${onlyRecorded}`}`;
  return onlyRecorded === '' ? 'has used the images there' : `has run without ${onlyRecorded}`;
}

/** How to end the difference, once the VM is stopped. */
export function resolutionAdvice(name: string): string {
  return `run \`n3xctl vm resolve-volumes ${name} --keep found\`, or \`--keep recorded\``;
}

/** Describes in one line how the volumes differ, and how to resolve that. */
export function foundVolumesText(vm: Vm, found: GuestVolumes): string {
  const wayOut = `Stop it, and ${resolutionAdvice(vm.name)}`;
  const recordedHost = vm.volumes?.[0]?.place?.host ?? found.host;
  const newerDataNote =
    recordedHost === found.host ? '' : ` If it has run on ${recordedHost} since, that data is newer.`;
  return `a cluster recovery lost a change to its volumes: its guest on ${found.host} ${differenceText(vm, found)}.${newerDataNote} ${wayOut}`;
}

/** Why nothing may restart, copy or move a VM. Undefined if its volumes are as recorded. */
export function volumesDifferProblem(vm: Vm | undefined): string | undefined {
  return vm?.foundVolumes && foundVolumesText(vm, vm.foundVolumes);
}
