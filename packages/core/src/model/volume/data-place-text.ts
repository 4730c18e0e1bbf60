/**
 * Messages about a VM's places (the disk images and shares that its own Nix code declares), and what a user can do
 * about them.
 */

import { firstFew } from '../../base/first-few.ts';
import { pastedWord } from '../../base/shell-word.ts';
import { type DataPlace, innerPathSchema, isBelow, isInVmDirectory, isOnDisk } from './data-place.ts';
import { bindingPlaces, placesOf, unsavedPlaces, type VmData } from './vm-data.ts';

/** Maximum number of places that a message names. */
const NAMED_MAX = 3;

/** Entries of a VM's directory that belong to n3x or microvm.nix. */
const RESERVED =
  /^(?:current|booted|old|source|flake|toplevel|definition|template|seed|switch|n3x[^/]*|[^/]*\.(?:json|log))(?:\/|$)/;

const OBSTACLES: Readonly<Record<NonNullable<DataPlace['obstacle']>, string>> = {
  format: 'is not a raw image',
  script: 'is used by the script microvm.preStart',
  scratch: 'is deleted at each start',
  mounts: 'needs a host on which n3xd runs as root and has loop devices',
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

/**
 * Says why a place cannot become a volume, as a clause to follow the place's name. Undefined if it can. `all` are the
 * places of its VM.
 */
export function volumeObstacle(place: DataPlace, all: readonly DataPlace[]): string | undefined {
  const { type, path, readOnly, obstacle } = place;
  if (type === 'unknown' || type === 'other') return 'is not in microvm.volumes or microvm.shares';
  if (isBelow(path, '/dev')) return 'is a block device';
  if (!isInVmDirectory(place)) return "is outside the VM's directory";
  if (readOnly === true) return 'is read-only';
  if (obstacle !== undefined) return OBSTACLES[obstacle];
  if (RESERVED.test(path) || !innerPathSchema.safeParse(path).success) return 'has a name that n3x reserves';
  const nested = all.find((one) => one !== place && (isBelow(one.path, path) || isBelow(path, one.path)));
  return nested && `overlaps ${dataPlaceText(nested)}`;
}

/** Whether a user could move the data of a place into the VM's directory. */
export function canMoveIn(place: DataPlace): boolean {
  return isOnDisk(place) && !isInVmDirectory(place) && !isBelow(place.path, '/dev');
}

/** Returns advice on what to do about a place that only the VM's host has. */
export function placeAdvice(vm: VmData & Named, place: DataPlace): string {
  const update = `n3xctl vm update ${vm.memberOf?.set ?? vm.name}`;
  if (place.type === 'unknown' && vm.status.evaluated === undefined) return 'its first build shows which it has';
  if (place.type === 'unknown') return `\`${update} --rebuild\` finds out which it has`;
  if (volumeObstacle(place, placesOf(vm)) === undefined)
    return `run \`n3xctl volume adopt ${vm.name}${place.type === 'share' ? ` ${pastedWord(place.path)}` : ''}\``;
  const paths = [...(vm.spec.sharedStorage ?? []), place.path].map((path) => `--shared-storage ${pastedWord(path)}`);
  const sharing = `\`${update} ${paths.join(' ')}\``;
  return canMoveIn(place) && place.isRemote !== true
    ? `move it into the VM's directory. Only if all hosts mount that path from one server, run ${sharing}`
    : `change it in the configuration, or, if the other hosts have the same data, run ${sharing}`;
}

/** Says how a guest grows the file system of an image itself. */
export function autoResizeText({ mountPoint }: DataPlace): string {
  return `add \`fileSystems.${JSON.stringify(mountPoint)}.autoResize = true;\` to its configuration`;
}

/** Says why `volume adopt` leaves these shares as they are, and how to take them. */
export function unnamedSharesText({ name }: Named, shares: readonly DataPlace[]): string {
  const paths = shares.map(({ path }) => pastedWord(path)).join(' ');
  return `a share is taken only by its name, because the host then sees its files only while the guest runs. If the host does not use ${dataPlacesText(shares)}, run \`n3xctl volume adopt ${name} ${paths}\``;
}

interface Named {
  readonly name: string;
  readonly memberOf?: { readonly set: string } | undefined;
}

/**
 * Says why a VM cannot leave its host and how to fix that, as a clause to follow the VM's name. Undefined if no place
 * keeps it there.
 */
export function hostBoundText(vm: VmData & Named): string | undefined {
  const places = bindingPlaces(vm);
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
  const fixable = bindingPlaces(vm).find((one) => one.type === 'unknown' || !volumeObstacle(one, placesOf(vm)));
  const wayOut = fixable === undefined ? 'back that up by other means' : placeAdvice(vm, fixable);
  return `keeps data outside of volumes, in ${dataPlacesText(unsavedPlaces(vm))}: ${wayOut}`;
}
