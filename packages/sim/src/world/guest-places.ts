/**
 * Defines the places that simulated flakes and modules declare. A place is a disk image or a share of a guest. A source
 * lists its places by name, and so does its runner's path.
 */
import type { DataPlace } from '@n3x/core/model/volume/data-place';

/** A folder that all hosts have. */
export const SHARED_STORAGE = '/mnt/nas';

/** A folder that a host adopts only if a user says who uses it. */
export const BUSY_FOLDER = '/persist/busy';

const PLACES = {
  var: { type: 'image', path: 'var.img', mountPoint: '/var', sizeMib: 64, fsType: 'ext4' },
  renamed: { type: 'image', path: 'state.img', mountPoint: '/var', sizeMib: 64, fsType: 'ext4' },
  // Without a size, only `volume adopt` makes it a volume.
  tuned: { type: 'image', path: 'tuned.img', mountPoint: '/srv', fsType: 'ext4' },
  persist: { type: 'share', path: 'persist', mountPoint: '/persist' },
  folder: { type: 'share', path: '/persist/guest', mountPoint: '/var/lib', role: 'own' },
  disk: { type: 'image', path: '/persist/guest.img', mountPoint: '/data', sizeMib: 64, fsType: 'ext4', role: 'own' },
  /** A folder that looks like the guest's own, but that the host uses too. */
  busy: { type: 'share', path: BUSY_FOLDER, mountPoint: '/var/lib/busy', role: 'own' },
  outside: { type: 'share', path: '/srv/media', mountPoint: '/media', role: 'host' },
  /** A share on storage that all hosts have. */
  nas: { type: 'share', path: SHARED_STORAGE, mountPoint: '/nas', role: 'host', isRemote: true },
  /** The store's overlay, which the runner deletes at each start. It therefore cannot become a volume. */
  overlay: { type: 'image', path: 'overlay.img', mountPoint: '/nix/.rw-store', obstacle: 'scratch' },
  store: { type: 'share', path: '/nix/store', readOnly: true },
} as const satisfies Record<string, DataPlace>;

export type PlaceName = keyof typeof PLACES;

/** The text with which a source declares these places. */
export function declarationText(names: readonly PlaceName[]): string {
  return ['declares', 'store', ...names].join('-');
}

/** The places in the text of a source or a runner. */
export function declaredIn(text: string): DataPlace[] {
  const names = /declares-([a-z-]+)/.exec(text)?.[1]?.split('-');
  if (names === undefined) return [];
  return Object.entries(PLACES).flatMap(([name, place]) => (names.includes(name) ? place : []));
}

/** The mount point of the place with this path. */
export function mountPointOf(path: string): string | undefined {
  const places: readonly DataPlace[] = Object.values(PLACES);
  return places.find((place) => place.path === path)?.mountPoint;
}

/**
 * Returns the paths of the places in `text` that hold persistent data on the disk of one host. A guest expects to find
 * its last writes there.
 */
export function dataPathsIn(text: string): string[] {
  const withoutLocalData: readonly DataPlace[] = [PLACES.nas, PLACES.overlay, PLACES.store];
  return declaredIn(text).flatMap((place) => (withoutLocalData.includes(place) ? [] : place.path));
}
