/**
 * A host's rules for the data places of its VMs. Pure. A "place" is a disk image, share or device in which a guest's
 * own Nix configuration keeps data. A "declared" volume is one that holds the data of ("serves") such a place.
 */

import { pastedWord } from '../../base/shell-word.ts';
import { type Vm, vmVolumes } from '../../model/vm/vm.ts';
import { type DataPlace, isInVmDirectory, isSamePlace, wantedMib } from '../../model/volume/data-place.ts';
import { dataPlaceText } from '../../model/volume/data-place-text.ts';
import { canServe, nextPlaceOf, successorOf } from '../../model/volume/renamed-places.ts';
import { declaredVolumes, placeTypeOf, serves, storageOf } from '../../model/volume/vm-data.ts';
import type { AttachedVolume } from '../../model/volume/volume.ts';
import type { DriverVm, ObservedVm } from '../../ports/driver.ts';

/**
 * Whether the log has all places of the installed build. Until it has, the cluster could move the VM away from new
 * data.
 */
export function placesAreKnown(vm: Vm, { evaluated }: ObservedVm): boolean {
  const { dataPlaces } = vm;
  const places = evaluated?.places;
  if (dataPlaces === undefined || places === undefined) return true;
  // The log must first reassign any volume whose place the build has replaced with another.
  if (vmVolumes(vm).some((volume) => nextPlaceOf(volume, vmVolumes(vm), places) !== undefined)) return false;
  // The entry that brings a larger size to the log also grows the volume, and the guest must boot with that.
  if (places.some((place) => isLargerThanIn(vm.status.evaluated?.places ?? [], place))) return false;
  return places.every((place) => dataPlaces.some((known) => isSamePlace(known, place)));
}

function isLargerThanIn(reported: readonly DataPlace[], place: DataPlace): boolean {
  const known = reported.find((one) => isSamePlace(one, place));
  // Before command format 9, the log lacks some sizes.
  const knownMib = known && wantedMib(known);
  return knownMib !== undefined && knownMib < (wantedMib(place) ?? 0);
}

/**
 * Returns the declared volumes and their paths that the next build must still have. A rollback needs none, because it
 * may return to a build from before a volume existed. The paths are needed only in an update: at other times a new path
 * may be meant to give an empty disk.
 */
export function neededVolumes(vm: Vm): Pick<DriverVm, 'neededVolumes' | 'neededPaths' | 'detachedPaths'> {
  const { dataPlaces, revision, detachedPaths } = vm;
  const detached = detachedPaths && { detachedPaths };
  const used = declaredVolumes(vm).filter((volume) => dataPlaces?.some((place) => serves(volume, place)));
  if (used.length === 0 || revision?.restores !== undefined) return { ...detached };
  const paths = used.flatMap(({ declared }) => declared?.path ?? []);
  const neededPaths = revision === undefined ? [] : paths.filter((path) => !detachedPaths?.includes(path));
  return { ...detached, neededVolumes: used.map(({ name }) => name), neededPaths };
}

/** Returns the shares on shared storage that had files when the guest last ran. */
export function filledPaths(vm: Vm): Pick<DriverVm, 'filledPaths'> {
  if (vm.spec.sharedStorage === undefined) return {};
  const filled = (vm.dataPlaces ?? []).filter(
    (place) => place.type === 'share' && place.isOccupied === true && storageOf(vm, place) === 'shared',
  );
  return filled.length === 0 ? {} : { filledPaths: filled.map(({ path }) => path) };
}

/** Returns why a build with these places would drop the data of this volume, if it would. */
function volumeProblem(vm: DriverVm, volume: AttachedVolume, places: readonly DataPlace[]): string | undefined {
  const { name, declared, fsType, uid } = volume;
  if (declared === undefined || places.some((place) => serves(volume, place))) return undefined;
  const placeText = `${dataPlaceText({ type: placeTypeOf(fsType), path: declared.path })}, whose data is in volume ${name}`;
  const detach = `stop the VM and run \`n3xctl volume detach ${vm.name}/${name}\``;
  const replacementPlace = successorOf(volume, vm.volumes ?? [], places);
  if (replacementPlace === undefined)
    return vm.neededVolumes?.includes(name)
      ? `the build no longer has ${placeText}: declare that path again, or ${detach}`
      : undefined;
  const renamedText = `the build has ${replacementPlace.path} instead of ${placeText}: write ${declared.path} in its configuration`;
  if (!canServe(volume, replacementPlace, places)) return `${renamedText}. To go on without that data, ${detach}`;
  if (!vm.neededPaths?.includes(declared.path)) return undefined;
  return `${renamedText}. Or ${detach}, update the VM, and run \`n3xctl volume attach ${uid} ${vm.name} --mount ${pastedWord(replacementPlace.mountPoint ?? '')}\``;
}

/** Why a build with these places must not be installed: its guest would start without the data of a volume. */
export function droppedVolumeProblem(vm: DriverVm, places: readonly DataPlace[] = []): string | undefined {
  return vm.volumes?.flatMap((volume) => volumeProblem(vm, volume, places) ?? [])[0];
}

/**
 * Returns the paths in a VM's directory that its removal deletes: `scratch` places, which the runner's own script
 * deletes too, and the writable local data of a disposable VM that leaves this host. The driver moves all other data
 * aside.
 */
export function discardedPaths(vm: Vm): string[] {
  const isGivenUp = (place: DataPlace) =>
    vm.spec.disposable === true && !vm.deleting && place.readOnly !== true && storageOf(vm, place) === 'host';
  const places = (vm.dataPlaces ?? []).filter((place) => place.obstacle === 'scratch' || isGivenUp(place));
  return places.filter(isInVmDirectory).map(({ path }) => path);
}
