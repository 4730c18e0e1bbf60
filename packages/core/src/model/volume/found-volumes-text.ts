/** Describes a guest whose volumes differ from its record. n3xctl uses this too, so it loads no schemas. */
import { firstFew } from '../../base/first-few.ts';
import type { Vm } from '../vm/vm.ts';
import type { GuestVolume, GuestVolumes } from './found-volumes.ts';

/** The reason in the status of such a VM, and the code of its warning. */
export const VOLUMES_DIFFER = 'VolumesDiffer';

type Named = Pick<GuestVolume, 'uid' | 'name'>;

function onlyIn(list: readonly Named[], other: readonly Named[]): string {
  const only = list.filter(({ uid }) => !other.some((one) => one.uid === uid));
  return firstFew(
    only.map(({ name, uid }) => `${name} (${uid})`),
    3,
  );
}

function differenceText({ volumes = [] }: Vm, found: GuestVolumes): string {
  const recorded = volumes.filter(({ mirror }) => mirror === undefined);
  const more = onlyIn(found.volumes, recorded);
  const fewer = onlyIn(recorded, found.volumes);
  if (more !== '')
    return `has used ${more}, ${fewer === '' ? 'which its record lacks' : `but its record has ${fewer}`}`;
  return fewer === '' ? 'has used the images there' : `has run without ${fewer}`;
}

/** Describes in one line how the volumes differ, and how to resolve that. */
export function foundVolumesText(vm: Vm, found: GuestVolumes): string {
  const wayOut = `Stop it, and run \`n3xctl vm resolve-volumes ${vm.name} --keep found\`, or \`--keep recorded\``;
  const home = vm.volumes?.[0]?.place?.host ?? found.host;
  const since = home === found.host ? '' : ` If it has run on ${home} since, that data is newer.`;
  return `a cluster recovery lost a change to its volumes: its guest on ${found.host} ${differenceText(vm, found)}.${since} ${wayOut}`;
}

/** Why nothing may restart, copy or move a VM. Undefined if its volumes are as recorded. */
export function volumesDifferProblem(vm: Vm | undefined): string | undefined {
  return vm?.foundVolumes && foundVolumesText(vm, vm.foundVolumes);
}
