/**
 * A "place" is an image or share that a guest's own Nix code declares, and a volume "serves" a place if it provides the
 * storage for it.
 *
 * A new build can change the host path behind a guest's mount point. The volume is then reassigned to the new path, so
 * that the guest does not boot with empty storage.
 */

import type { DataPlace } from './data-place.ts';
import { volumeObstacle } from './data-place-text.ts';
import { placeTypeOf, serves } from './vm-data.ts';
import type { VmVolume } from './volume.ts';
import { holdsFiles } from './volume.ts';

type Volume = Pick<VmVolume, 'declared' | 'fsType'>;

/**
 * Returns the place that replaces a volume's place in a new build: it has the same mount point, and no volume serves it
 * yet. Undefined if the build still has the volume's own place. `all` are the VM's volumes.
 */
export function successorOf(
  volume: Volume,
  all: readonly Volume[],
  places: readonly DataPlace[],
): DataPlace | undefined {
  const mountPoint = volume.declared?.mountPoint;
  if (mountPoint === undefined || places.some((place) => serves(volume, place))) return undefined;
  return places.find((place) => place.mountPoint === mountPoint && !all.some((one) => serves(one, place)));
}

/** Whether a volume could serve one of a build's places. */
export function canServe({ fsType }: Volume, place: DataPlace, places: readonly DataPlace[]): boolean {
  if (place.type !== placeTypeOf(fsType) || volumeObstacle(place, places) !== undefined) return false;
  // The file systems must match only if both the volume and the place name one.
  return holdsFiles(fsType) || fsType === 'none' || fsType === (place.fsType ?? fsType);
}

/**
 * Returns the place that a volume is reassigned to, once a host has installed the build with these places. Undefined if
 * there is none, or the volume cannot serve it.
 */
export function nextPlaceOf(
  volume: Volume,
  all: readonly Volume[],
  places: readonly DataPlace[],
): DataPlace | undefined {
  const successor = successorOf(volume, all, places);
  return successor !== undefined && canServe(volume, successor, places) ? successor : undefined;
}
