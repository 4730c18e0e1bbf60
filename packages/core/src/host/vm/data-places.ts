/** What a host does about the places with data of its VMs. Pure. */
import { type DataPlace, isInside, isSamePlace } from '../../model/data-place.ts';
import { dataPlaceText } from '../../model/data-place-text.ts';
import type { Vm } from '../../model/vm.ts';
import { declaredVolumes, keepingOf, placeTypeOf, serves } from '../../model/vm-data.ts';
import type { DriverVm, ObservedVm } from '../../ports/driver.ts';

/** Whether the log has all places of the installed build. Until then, it could move the VM away from new data. */
export function placesAreKnown({ dataPlaces }: Vm, { evaluated }: ObservedVm): boolean {
  if (dataPlaces === undefined || evaluated?.places === undefined) return true;
  return evaluated.places.every((place) => dataPlaces.some((known) => isSamePlace(known, place)));
}

/** The declared volumes that the next build must use. A rollback may return to a build from before a volume. */
export function neededVolumes(vm: Vm): Pick<DriverVm, 'neededVolumes'> {
  const { dataPlaces, revision } = vm;
  if (dataPlaces === undefined || revision?.restores !== undefined) return {};
  const used = declaredVolumes(vm).filter((volume) => dataPlaces.some((place) => serves(volume, place)));
  return used.length === 0 ? {} : { neededVolumes: used.map(({ name }) => name) };
}

/** Why a build with these places must not be installed: its guest would start without the data of a volume. */
export function droppedVolumeProblem(vm: DriverVm, places: readonly DataPlace[] = []): string | undefined {
  const lost = vm.volumes?.find(
    (volume) => vm.neededVolumes?.includes(volume.name) && !places.some((place) => serves(volume, place)),
  );
  if (lost?.declared === undefined) return undefined;
  const what = dataPlaceText({ type: placeTypeOf(lost.fsType), path: lost.declared.path });
  const successor = places.find(
    ({ mountPoint }) => mountPoint !== undefined && mountPoint === lost.declared?.mountPoint,
  );
  const change = successor === undefined ? 'no longer has' : `has ${successor.path} instead of`;
  return `the build ${change} ${what}, whose data is in volume ${lost.name}: declare that path again, or stop the VM and run \`n3xctl volume detach ${vm.name}/${lost.name}\``;
}

/** The paths in a VM's directory that its removal deletes. The driver sets all other data aside. */
export function discardedPaths(vm: Vm): string[] {
  const isGivenUp = (place: DataPlace) =>
    vm.spec.disposable === true && !vm.deleting && place.readOnly !== true && keepingOf(vm, place) === 'host';
  const places = (vm.dataPlaces ?? []).filter((place) => place.obstacle === 'scratch' || isGivenUp(place));
  return places.filter(isInside).map(({ path }) => path);
}
