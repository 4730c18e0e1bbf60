/**
 * Records a build's places, which are the images and shares where its guest keeps data. Prevents a guest from starting
 * with an empty place where it had data. The source of a share is its directory on the host.
 */

import { join, relative } from 'node:path';
import { pastedWord } from '@n3x/core/base/shell-word';
import { locatePlaces } from '@n3x/core/guest/data-places';
import { droppedVolumeProblem } from '@n3x/core/host/vm/data-places';
import { isWrittenByFullPath } from '@n3x/core/model/vm/claims';
import { type DataPlace, isBelow, isInVmDirectory, isOnDisk, isSamePlace } from '@n3x/core/model/volume/data-place';
import { dataPlaceText } from '@n3x/core/model/volume/data-place-text';
import { isInput } from '@n3x/core/model/volume/place-role';
import { isOnSharedStorage, serves } from '@n3x/core/model/volume/vm-data';
import type { DriverVm } from '@n3x/core/ports/driver';
import { chmod, constants, mkdir, open, stat } from '../../base/disk.ts';
import { DriverFailure } from '../../base/failure.ts';
import { exists, namesIn, unlessCode, unlessMissing } from '../../base/files.ts';
import { readStored } from '../../base/guarded-files.ts';
import { isInMemory } from '../../base/in-memory.ts';
import { bindMountOf } from '../../base/mounts.ts';
import { nearestExisting } from '../host/space.ts';
import type { Layout } from '../microvm/layout.ts';
import type { Marker } from '../microvm/marker.ts';
import {
  findMissingMount,
  findSeparateMount,
  guardedPath,
  hostPath,
  isVacant,
  mountOf,
} from '../microvm/place-state.ts';
import { changePlacesRecord, type PlacesRecord, readPlacesRecord } from '../microvm/places-file.ts';
import { readShareSources } from '../microvm/virtiofs.ts';
import { findOtherGuest } from '../storage/declared/other-users.ts';
import { SOURCE_MODE } from '../storage/volumes/volume-data.ts';

/** What to create for a place that should start empty, for messages. */
const EMPTY_PLACE_TEXT = { share: 'an empty folder there', image: 'an empty image there with truncate and mkfs' };

async function isThere(path: string): Promise<boolean> {
  return (await unlessMissing(stat(path))) !== undefined;
}

/**
 * Returns the images and shares that are not backed by a volume. It leaves out those that the runner's own `preStart`
 * script handles, and the shares of secrets that n3x carries.
 */
function plainPlaces({ volumes = [], carriedPaths = [] }: DriverVm, places: readonly DataPlace[]): DataPlace[] {
  return places.filter(
    (place) =>
      isOnDisk(place) &&
      place.obstacle !== 'script' &&
      place.obstacle !== 'scratch' &&
      !carriedPaths.includes(place.path) &&
      !volumes.some((volume) => serves(volume, place)),
  );
}

/**
 * Updates a place from an evaluation, perhaps on another host, with the facts of this host: whether something is at its
 * path (`isOccupied`), and why it cannot become a volume (`obstacle`).
 */
async function onThisHost(layout: Layout, name: string, evaluated: DataPlace): Promise<DataPlace> {
  const { isOccupied: _, isRemote: _remote, notGrown: _notGrown, obstacle: known, ...place } = evaluated;
  if (isInput(place)) return { ...place, ...(!(await isVacant(place.path)) && { isOccupied: true }) };
  // Only root can confine the copies of a folder. An image keeps the obstacle from the evaluation.
  const obstacle = place.type === 'share' ? process.geteuid?.() !== 0 && 'mounts' : known;
  if (!isInVmDirectory(place)) return { ...place, ...(obstacle && { obstacle }) };
  const path = layout.path(name, place.path);
  const otherUse =
    (await findSeparateMount(layout, name, place.path)) ??
    (await bindMountOf(path)) ??
    (await findOtherGuest(layout, path, (other) => other === name));
  const isOccupied = otherUse !== undefined || !(await isVacant(path));
  return { ...place, ...(obstacle && { obstacle }), ...(isOccupied && { isOccupied }) };
}

/** Why a build would give its guest an empty image or share at a mount point where it has data now. */
async function renameProblem(
  layout: Layout,
  vm: DriverVm,
  nextPlaces: readonly DataPlace[],
): Promise<string | undefined> {
  const { places = [], attached } = await readPlacesRecord(layout, vm.name);
  if (vm.restore !== undefined || vm.spec.disposable === true) return undefined;
  const emptied: string[] = [];
  const moves: string[] = [];
  for (const old of plainPlaces(vm, places)) {
    const successor = nextPlaces.find(({ mountPoint }) => mountPoint !== undefined && mountPoint === old.mountPoint);
    const isDetached = attached.some(({ declared }) => declared.path === old.path);
    // An old place matters only if it is writable, is gone from the new build, and has a successor at its mount point.
    // One whose volume was detached is skipped.
    if (successor === undefined || old.readOnly || isDetached || nextPlaces.some((one) => isSamePlace(one, old)))
      continue;
    const from = await hostPath(layout, vm.name, old.path);
    const to = await hostPath(layout, vm.name, successor.path);
    if ((await isVacant(from)) || !(await isVacant(to))) continue;
    emptied.push(old.mountPoint ?? '');
    moves.push(`${from} to ${to}`);
  }
  if (moves.length === 0) return undefined;
  return `the new build keeps its data at other paths, so ${emptied.join(' and ')} would be empty: declare the old ones again, or stop the VM and move ${moves.join(' and ')}`;
}

/** Why a build would give its guest the data of another VM. A flake with absolute paths does that under a second name. */
async function foreignProblem(layout: Layout, name: string, places: readonly DataPlace[]): Promise<string | undefined> {
  for (const other of (await layout.names()).filter((one) => one !== name)) {
    const inOtherDirectory = places.filter(({ path }) => isBelow(path, layout.directory(other)));
    if (inOtherDirectory.length === 0) continue;
    const { places: theirs = [], attached } = await readPlacesRecord(layout, other);
    const owned = [
      ...theirs.filter(({ type, readOnly }) => type === 'image' && !readOnly),
      ...attached.map(({ declared }) => declared),
    ];
    const taken = inOtherDirectory.find(({ path }) => owned.some((one) => isBelow(path, layout.path(other, one.path))));
    if (taken !== undefined)
      return `${dataPlaceText(taken)} belongs to VM ${other}: give ${name} a relative path in its configuration`;
  }
  return undefined;
}

/**
 * Rejects if this host lacks files that the guest needs from it. It checks only when the first build arrives from
 * another host. A move builds first, so the guest then keeps running where it is. The host module of microvm.nix
 * creates the sources of shares, so an empty source counts as missing if the VM's former host had files there.
 */
async function refuseMissingInputs(layout: Layout, vm: DriverVm, places: readonly DataPlace[]): Promise<void> {
  const { places: installed } = await readPlacesRecord(layout, vm.name);
  if (installed !== undefined || vm.made === undefined) return;
  for (const place of plainPlaces(vm, places).filter((one) => isInput(one) || isOnSharedStorage(vm.spec, one))) {
    const fullPath = await hostPath(layout, vm.name, place.path);
    const isEmptied = isInput(place) && place.isOccupied === true && (await isVacant(fullPath));
    const why = isEmptied
      ? `is missing or empty on this host: put its files at ${fullPath}`
      : await missingDataReason(vm, place, fullPath);
    if (why !== undefined)
      throw new DriverFailure('VolumeMissing', `${dataPlaceText(place)} of ${vm.name} ${why}`, true);
  }
}

/** Rejects if the build for the test of a backup can still write to something of the original. */
function refuseReachOut({ isolated }: DriverVm, places: readonly DataPlace[]): void {
  const place = isolated && places.find((one) => !isOnDisk(one) || isWrittenByFullPath(one));
  if (!place) return;
  const message = `a test could write to the original's data through ${dataPlaceText(place)}: declare its disks in microvm.volumes, or check the backup with \`n3xctl backup verify\``;
  throw new DriverFailure('Unsupported', message, false);
}

/** Records the places of a build that is about to be installed. Rejects with `DataDropped` or `VolumeMissing` if it must not be. */
export async function installPlaces(
  layout: Layout,
  vm: DriverVm,
  runner: string,
  evaluated?: readonly DataPlace[],
): Promise<void> {
  const located = locatePlaces(evaluated ?? [], layout.directory(vm.name), vm.spec);
  refuseReachOut(vm, located);
  await refuseMissingInputs(layout, vm, located);
  await noteCreatedImages(layout, vm.name);
  const places: DataPlace[] = [];
  for (const place of located) places.push(await onThisHost(layout, vm.name, place));
  const problem =
    droppedVolumeProblem(vm, places) ??
    (await renameProblem(layout, vm, places)) ??
    (await foreignProblem(layout, vm.name, places));
  if (problem !== undefined) throw new DriverFailure('DataDropped', problem, false);
  await changePlacesRecord(layout, vm.name, { places: evaluated && places, runner: evaluated && runner });
}

/** The images in a VM's directory and the virtiofs shares that a runner names. */
async function placesIn(layout: Layout, name: string, runner: string): Promise<DataPlace[]> {
  const script = await readStored(join(runner, 'bin/microvm-run'));
  const images = (await namesIn(layout.directory(name))).filter(
    (file) => /\.(?:img|raw|qcow2)$/.test(file) && script.includes(file),
  );
  const places = images.map(
    (path): DataPlace => ({ type: 'image', path, ...(path.endsWith('.qcow2') && { obstacle: 'format' }) }),
  );
  for (const path of await readShareSources(runner))
    if (!path.startsWith('/nix/store')) places.push({ type: 'share', path });
  return places;
}

/** Records the places of an adopted microVM. Its runners may be older than its flake, and so have additional places. */
export async function adoptPlaces(layout: Layout, vm: DriverVm, evaluated?: readonly DataPlace[]): Promise<void> {
  const { name, spec } = vm;
  const current = await layout.readLink(name, 'current');
  await changePlacesRecord(layout, name, { places: undefined, attached: [], seen: [] });
  if (evaluated === undefined || current === undefined) return;
  const places = locatePlaces(evaluated, layout.directory(name), spec);
  for (const runner of new Set([current, (await layout.readLink(name, 'booted')) ?? current])) {
    const named = locatePlaces(await placesIn(layout, name, runner), layout.directory(name), spec);
    places.push(...named.filter(({ path }) => !places.some((one) => one.path === path)));
  }
  await installPlaces(layout, vm, current, places);
  await noteSeen(layout, vm, places);
}

/** Records which places exist at this start and on which mount, so that a later start can notice their loss. */
async function noteSeen(layout: Layout, vm: DriverVm, places: readonly DataPlace[]): Promise<void> {
  const seen: PlacesRecord['seen'] = [];
  for (const { path, type } of plainPlaces(vm, places)) {
    const fullPath = await hostPath(layout, vm.name, path);
    const isAbsent = !(await isThere(fullPath));
    if (!isAbsent || type === 'image')
      seen.push({ path, mount: await mountOf(fullPath), ...(isAbsent && { isNew: isAbsent }) });
  }
  await changePlacesRecord(layout, vm.name, { seen });
}

/** Records the images that the runner has created since its start. From now on they hold data. */
export async function noteCreatedImages(layout: Layout, name: string): Promise<void> {
  const seen: PlacesRecord['seen'] = [];
  for (const one of (await readPlacesRecord(layout, name)).seen) {
    const { isNew, ...created } = one;
    seen.push(isNew && (await isThere(await hostPath(layout, name, one.path))) ? created : one);
  }
  await changePlacesRecord(layout, name, { seen });
}

/**
 * Returns why the guest would not find its data at a place, as text that follows the place's name. Undefined if it
 * would. `seen` is the place's record from the last start.
 */
async function missingDataReason(
  { name, spec, detachedPaths, filledPaths }: DriverVm,
  place: DataPlace,
  fullPath: string,
  seen?: PlacesRecord['seen'][number],
): Promise<string | undefined> {
  const unmounted = await findMissingMount(fullPath);
  if (unmounted !== undefined) return `is on ${unmounted}, which is not mounted: mount it`;
  // The place was on a deeper mount at the last start, and is empty now, so that mount is missing.
  if (seen !== undefined && seen.mount.length > (await mountOf(fullPath)).length && (await isVacant(fullPath)))
    return `was on ${seen.mount}, which is not mounted: mount it, or copy the data to ${fullPath}`;
  if (detachedPaths?.includes(place.path) && (await isVacant(fullPath)))
    return `has lost its volume, and would be empty: stop the VM, and run \`n3xctl volume attach UID ${name}\`, or take that path out of its configuration`;
  // Without `seen`, the guest has not started here. microvm.nix's host module makes an empty folder for each share.
  if (seen === undefined && filledPaths?.includes(place.path) && (await isVacant(fullPath)))
    return `is missing or empty on this host, but had files on the last one: mount the shared storage at ${fullPath}, or copy the files there`;
  // The place must exist if it did at the last start, or if only the host can provide it.
  const isExpected = (seen !== undefined && !seen.isNew) || isOnSharedStorage(spec, place) || isInput(place);
  if (!isExpected || (await isThere(fullPath))) return undefined;
  return `is missing on this host: bring ${fullPath} back, or create ${EMPTY_PLACE_TEXT[place.type === 'share' ? 'share' : 'image']}`;
}

/** Whether nobody expects the files of a place after a reboot of the host. */
function isTransient({ spec }: DriverVm, place: DataPlace): boolean {
  const { type, path, fullPath = path, mountPoint = path } = place;
  const isIn = (name: string, folders: readonly string[]) => folders.some((folder) => isBelow(name, folder));
  return (
    // Sockets and credentials that the host exchanges with the guest.
    (type === 'share' && isIn(path, ['/run', '/var/run'])) ||
    // Logs, and the overlay of the store.
    isIn(place.mountPoint ?? '', ['/var/log', '/nix/.rw-store', '/tmp']) ||
    [path, fullPath, mountPoint].some((name) => isIn(name, spec.backupExclude ?? []))
  );
}

/** Rejects if the guest would begin to keep data on a tmpfs, as outside the persistent folders of impermanence. */
async function refuseMemory(vm: DriverVm, place: DataPlace, fullPath: string): Promise<void> {
  if (place.readOnly === true || vm.spec.disposable === true || vm.isolated === true || isTransient(vm, place)) return;
  if (!(await isInMemory(await nearestExisting(fullPath))) || !(await isVacant(fullPath))) return;
  const message = `${dataPlaceText(place)} of ${vm.name} is in memory, so a reboot would delete its data: put ${fullPath} on a disk. If that data does not matter, give the VM --disposable, or --backup-exclude ${pastedWord(place.path)}`;
  throw new DriverFailure('VolumeMissing', message, true);
}

/**
 * Creates the source of a nested share inside the outer share. The guest controls the folders there, so existing ones
 * keep their owners, and links are not followed.
 */
async function createInShare(layout: Layout, outer: string, path: string): Promise<void> {
  await using opened = new AsyncDisposableStack();
  let parent = opened.use(await open(outer, 'r'));
  for (const part of path.split('/')) {
    const child = `/proc/self/fd/${parent.fd}/${part}`;
    const isNew = await unlessCode(
      mkdir(child).then(() => true),
      'EEXIST',
    );
    parent = opened.use(await open(child, constants.O_DIRECTORY | constants.O_NOFOLLOW));
    if (!isNew) continue;
    await parent.chmod(SOURCE_MODE);
    if (layout.owner !== undefined) await parent.chown(layout.owner.uid, layout.owner.gid);
  }
}

/** Creates the source of a new share. */
async function createSource(layout: Layout, name: string, place: DataPlace, all: readonly DataPlace[]): Promise<void> {
  const outer = all.find((one) => one !== place && one.type === 'share' && isBelow(place.path, one.path));
  if (outer !== undefined)
    return await createInShare(layout, await hostPath(layout, name, outer.path), relative(outer.path, place.path));
  const path = isInVmDirectory(place) ? await guardedPath(layout, name, place.path) : place.path;
  if ((await mkdir(path, { recursive: true })) === undefined) return;
  await chmod(path, SOURCE_MODE);
  await layout.own(path);
}

/**
 * Rejects if one of the images that held data is missing, because the runner would create an empty one in its place.
 */
async function refuseLostImages(layout: Layout, name: string, images: readonly string[]): Promise<void> {
  for (const image of images) {
    if (await exists(layout.path(name, image))) continue;
    const message = `the volume image ${image} of ${name} is missing on this host, and a start would create an empty one: bring it back, or create ${EMPTY_PLACE_TEXT.image}`;
    throw new DriverFailure('VolumeMissing', message, false);
  }
}

/**
 * Checks the places without a volume before a start, and creates the sources of new shares. Rejects with
 * `VolumeMissing`. With `allowsTmpfs`, new places may be in memory.
 */
export async function preparePlaces(layout: Layout, vm: DriverVm, marker: Marker, allowsTmpfs = false): Promise<void> {
  const { name } = vm;
  const { places, seen } = await readPlacesRecord(layout, name);
  if (places === undefined) return await refuseLostImages(layout, name, marker.volumes);
  // An outer share comes before those in it.
  const plain = plainPlaces(vm, places).sort((a, b) => a.path.length - b.path.length);
  // An image of the marker counts if the build names it, or if the build has places that n3x cannot identify.
  const isUsed = (image: string) => plain.some(({ path }) => path === image) || places.some((one) => !isOnDisk(one));
  await refuseLostImages(layout, name, marker.volumes.filter(isUsed));
  for (const place of plain) {
    const fullPath = await hostPath(layout, name, place.path);
    const last = seen.find(({ path }) => path === place.path);
    const why = await missingDataReason(vm, place, fullPath, last);
    if (why !== undefined) throw new DriverFailure('VolumeMissing', `${dataPlaceText(place)} of ${name} ${why}`, true);
    if (!allowsTmpfs && (last === undefined || last.isNew)) await refuseMemory(vm, place, fullPath);
    if (place.type === 'share' && !(await exists(fullPath))) await createSource(layout, name, place, plain);
  }
  await noteSeen(layout, vm, places);
}
