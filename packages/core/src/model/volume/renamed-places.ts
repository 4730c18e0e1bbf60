/** A build may give a mount point another path than its volume serves. The guest must then not start on an empty one. */
import type { DataPlace } from './data-place.ts';
import { volumeObstacle } from './data-place-text.ts';
import { placeTypeOf, serves } from './vm-data.ts';
import type { VmVolume } from './volume.ts';

type Volume = Pick<VmVolume, 'declared' | 'fsType'>;

/** The place that a build has at the mount point of a volume, instead of the volume's own. `all` are the VM's volumes. */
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
  return fsType === 'share' || fsType === 'none' || fsType === (place.fsType ?? fsType);
}

/** The place that a volume goes over to, once a host has installed the build with these places. */
export function nextPlaceOf(
  volume: Volume,
  all: readonly Volume[],
  places: readonly DataPlace[],
): DataPlace | undefined {
  const successor = successorOf(volume, all, places);
  return successor !== undefined && canServe(volume, successor, places) ? successor : undefined;
}
