/**
 * Messages about a VM's places (the disk images and shares that its own Nix code declares), and what a user can do
 * about them.
 */

import { firstFew } from '../../base/first-few.ts';
import { pastedWord } from '../../base/shell-word.ts';
import { type DataPlace, isBelow, isInVmDirectory, isOnDisk, volumePathSchema } from './data-place.ts';
import { isSystemPath } from './place-role.ts';
import { bindingPlaces, isSharedFolder, placesOf, unsavedPlaces, type VmData } from './vm-data.ts';

/** Maximum number of places that a message names. */
const NAMED_MAX = 3;

/** Entries of a VM's directory that belong to n3x or microvm.nix. */
const RESERVED =
  /^(?:current|booted|old|source|flake|toplevel|definition|template|seed|switch|n3x[^/]*|[^/]*\.(?:json|log))(?:\/|$)/;

const OBSTACLES: Readonly<Record<NonNullable<DataPlace['obstacle']>, string>> = {
  format: 'is not a raw image',
  script: 'is used by the script microvm.preStart',
  scratch: 'is deleted at each start',
  mounts: 'needs a host on which n3xd runs as root',
};

const FOREIGN: Partial<Record<NonNullable<DataPlace['role']>, string>> = {
  system: "belongs to the host's system",
  secrets: 'holds secrets of the host',
  store: "is the host's Nix store",
};

/** A place as a noun, such as `the image var.img`. */
export function dataPlaceText({ type, path }: Pick<DataPlace, 'type' | 'path'>): string {
  if (type === 'unknown') return 'any disks or shares of its Nix code';
  return type === 'other' ? path : `the ${type} ${path}`;
}

/** Formats the first few places as a list. */
export function dataPlacesText(places: readonly DataPlace[]): string {
  return firstFew(places.map(dataPlaceText), NAMED_MAX);
}

function isNested(one: DataPlace, other: DataPlace): boolean {
  return one.path !== other.path && (isBelow(one.path, other.path) || isBelow(other.path, one.path));
}

function outsideObstacle({ role, isRemote, path }: DataPlace): string | undefined {
  // Hosts report roles from command format 9 on.
  if (role === undefined) return "is outside the VM's directory, which needs this version of n3x on all hosts";
  if (isRemote === true) return 'is on a network file system';
  return role === 'secrets' && !isSystemPath(path) ? undefined : FOREIGN[role];
}

/**
 * Says why a place cannot become a volume, as a clause to follow the place's name. Undefined if it can. `all` are the
 * places of its VM.
 */
export function volumeObstacle(place: DataPlace, all: readonly DataPlace[]): string | undefined {
  const { type, path, readOnly, obstacle } = place;
  if (type === 'unknown' || type === 'other') return 'is not in microvm.volumes or microvm.shares';
  if (isBelow(path, '/dev')) return 'is a block device';
  if (readOnly === true) return 'is read-only';
  const outside = isInVmDirectory(place) ? undefined : outsideObstacle(place);
  if (outside !== undefined) return outside;
  if (obstacle !== undefined) return OBSTACLES[obstacle];
  if (RESERVED.test(path) || !volumePathSchema.safeParse(path).success) return 'has a name that n3x reserves';
  const nested = all.find((one) => isNested(one, place));
  return nested && `overlaps ${dataPlaceText(nested)}`;
}

/** The places without a volume that n3x takes over without being told their names. */
export function ownPlaces(vm: VmData): DataPlace[] {
  return bindingPlaces(vm).filter(
    (place) =>
      (place.role ?? 'own') === 'own' &&
      !isSharedFolder(vm, place) &&
      volumeObstacle(place, placesOf(vm)) === undefined,
  );
}

/** Why the host has last refused to make a volume of a place, with advice. */
export function refusalOf({ refusedPlaces }: VmData, { path }: DataPlace): string | undefined {
  return refusedPlaces?.find((one) => one.path === path)?.message;
}

/** The {@link ownPlaces} that their host has not refused. */
export function adoptablePlaces(vm: VmData): DataPlace[] {
  return ownPlaces(vm).filter((place) => refusalOf(vm, place) === undefined);
}

/** Says what `volume adopt` does with a folder that may be the host's. */
export const HOST_FOLDER_TEXT =
  'That backs it up. If only this guest uses it, add --exclusive, and it moves with the VM';

/** Returns advice on what to do about a place that only the VM's host has. */
export function placeAdvice(vm: VmData & Named, place: DataPlace): string {
  const update = `n3xctl vm update ${vm.memberOf?.set ?? vm.name}`;
  if (place.type === 'unknown' && vm.status.evaluated === undefined) return 'its first build shows which it has';
  if (place.type === 'unknown') return `\`${update} --rebuild\` finds out which it has`;
  const adopt = `\`n3xctl volume adopt ${vm.name} ${pastedWord(place.path)}`;
  if (isSharedFolder(vm, place)) return `others use that folder too. If they no longer do, run ${adopt} --exclusive\``;
  if (volumeObstacle(place, placesOf(vm)) === undefined) {
    // Without a path, one command takes all of the guest's own places.
    const command =
      (place.role ?? 'own') === 'own' ? `\`n3xctl volume adopt ${vm.name}\`` : `${adopt}\`. ${HOST_FOLDER_TEXT}`;
    return refusalOf(vm, place) ?? `run ${command}`;
  }
  if (place.role === 'system' && place.type === 'share')
    return 'share a folder that is only for this guest instead, by its path on a disk, or make the share read-only';
  if (isOnDisk(place) && placesOf(vm).some((one) => isNested(one, place)))
    return 'give the two separate paths in the configuration, or drop the inner one if the outer share has its files';
  const paths = [...(vm.spec.sharedStorage ?? []), place.path].map((path) => `--shared-storage ${pastedWord(path)}`);
  return `change it in the configuration, or, if all hosts mount that path from one server, run \`${update} ${paths.join(' ')}\``;
}

/** Says how a guest grows the file system of an image itself. */
export function autoResizeText({ mountPoint }: DataPlace): string {
  return `add \`fileSystems.${JSON.stringify(mountPoint)}.autoResize = true;\` to its configuration`;
}

/** Says why `volume adopt` leaves these shares as they are, and how to take them. */
export function unnamedSharesText({ name }: Named, shares: readonly DataPlace[]): string {
  const paths = shares.map(({ path }) => pastedWord(path)).join(' ');
  return `${dataPlacesText(shares)} may be the host's, so n3x takes that only by its name: run \`n3xctl volume adopt ${name} ${paths}\`. ${HOST_FOLDER_TEXT}`;
}

interface Named {
  readonly name: string;
  readonly memberOf?: { readonly set: string } | undefined;
}

/**
 * Says why a VM cannot leave its host and how to fix that, as a clause to follow the VM's name. Undefined if no place
 * keeps it there. `places` are those that count.
 */
export function hostBoundText(vm: VmData & Named, places = bindingPlaces(vm)): string | undefined {
  const [first] = places;
  if (first === undefined) return undefined;
  const problem = places.every(({ type }) => type === 'unknown')
    ? 'may have data that only its host has, because n3x does not know its disks and shares'
    : `has data that only its host has, in ${dataPlacesText(places)}`;
  return `${problem}: ${placeAdvice(vm, first)}`;
}

/**
 * Says which data of a VM is missing from its snapshots and backups and how to fix that, as a clause to follow the VM's
 * name.
 */
export function unsavedText(vm: VmData & Named): string {
  // Finds a place that keeps the VM on its host, and that is still unknown or can become a volume.
  const fixable = bindingPlaces(vm).find(
    (one) => one.type === 'unknown' || !(isSharedFolder(vm, one) || volumeObstacle(one, placesOf(vm))),
  );
  const wayOut = fixable === undefined ? 'back that up by other means' : placeAdvice(vm, fixable);
  return `keeps data outside of volumes, in ${dataPlacesText(unsavedPlaces(vm))}: ${wayOut}`;
}
