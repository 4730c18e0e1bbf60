/**
 * Puts declared volumes where their guest's configuration expects them. A volume is "declared" if that configuration
 * names it, and not the VM's spec. Its "place" is that path. A folder lies there itself (../volumes/site.ts), and so does
 * an image outside the VM's directory. Any other image gets a link.
 */

import { basename, dirname } from 'node:path';
import type { Declaration } from '@n3x/core/model/volume/data-place';
import { dataPlaceText } from '@n3x/core/model/volume/data-place-text';
import { placeTypeOf, serves } from '@n3x/core/model/volume/vm-data';
import type { AttachedVolume, HostVolume } from '@n3x/core/model/volume/volume';
import { holdsFiles } from '@n3x/core/model/volume/volume';
import type { DriverVm } from '@n3x/core/ports/driver';
import { lstat, mkdir, readlink, rm, unlink } from '../../../base/disk.ts';
import { DriverFailure } from '../../../base/failure.ts';
import { unlessMissing } from '../../../base/files.ts';
import { replaceLink } from '../../../base/guarded-files.ts';
import { mountOf } from '../../../base/mounts.ts';
import { setEntryAside } from '../../../base/set-aside.ts';
import { nearestExisting } from '../../host/space.ts';
import type { Layout } from '../../microvm/layout.ts';
import { hostPath, isVacant } from '../../microvm/place-state.ts';
import type { PlacesRecord } from '../../microvm/places-file.ts';
import { changePlacesRecord, readPlacesRecord } from '../../microvm/places-file.ts';
import { unmountShare } from '../folders/share-image.ts';
import { runTool } from '../folders/tools.ts';
import { DirectoryPool } from '../pools/directory-pool.ts';
import { requireRoomIn } from '../pools/directory-room.ts';
import { IMAGE_FILE } from '../pools/pool-driver.ts';
import { refuseFolder, whyFixed } from '../volumes/fixed-folders.ts';
import { isBoundary, isPooled, newSite, readSite, resolveSite, writeSite } from '../volumes/site.ts';
import {
  clearPooled,
  isInside,
  park,
  place as placeAtSite,
  setForeignAside,
  stashData,
  toPool,
} from '../volumes/site-moves.ts';
import type { FoundVolume } from '../volumes/volume-data.ts';
import { measureFolder, remeasure, unpack } from '../volumes/volume-data.ts';
import { placeOf } from '../volumes/volume-places.ts';
import type { VolumeStore } from '../volumes/volume-store.ts';
import { sitePath } from './measure.ts';
import { findOtherGuest, siteProblem } from './other-users.ts';

const MIB = 1_048_576;

/** The folder in which a release, which turns a volume back into a plain file, prepares its copy. Only root can enter it. */
export const STAGING = '.n3x-release';

/** The directories of a host's VMs, and its volumes. */
export interface DeclaredHost {
  readonly layout: Layout;
  readonly store: VolumeStore;
}

/** A volume with its place. */
type Declared = HostVolume & { readonly declared: Declaration };

async function isVolumeLink(path: string): Promise<boolean> {
  const target = (await unlessMissing(readlink(path), 'EINVAL')) ?? '';
  return basename(target) === IMAGE_FILE && placeOf('', basename(dirname(target))) !== undefined;
}

/** Whether a path is a second name of an image in a pool, as after its adoption. */
async function isSecondName(path: string, { image }: FoundVolume): Promise<boolean> {
  const [found, pooled] = await Promise.all([path, image].map((one) => unlessMissing(lstat(one))));
  return found?.isFile() === true && found.dev === pooled?.dev && found.ino === pooled.ino;
}

/** Takes the data of a volume from its site, unless others may still need it there. */
async function vacate({ store }: DeclaredHost, volume: FoundVolume): Promise<void> {
  await store.changeIfThere(volume, async (found) => {
    if (found.stamp.fsType === 'share') await unmountShare(found.image);
    // A move is refused for such a folder, and its VM then starts here again.
    if (found.site?.isInVmDirectory !== true && found.site !== undefined && (await whyFixed(found.site.path))) return;
    if (store.vacates(found) && !(await store.isUsedByOthers(found))) await park(found.sited);
  });
}

/** Call this when a guest has ended. It unmounts what an earlier release has mounted for it, and measures its folders. */
export async function afterStop({ layout, store }: DeclaredHost, name: string): Promise<void> {
  const shares = (await readPlacesRecord(layout, name)).attached.filter(({ isShare }) => isShare);
  for (const volume of await store.withPaths(shares)) {
    if (volume.stamp.fsType === 'share') await unmountShare(volume.image);
    else void remeasure(volume).catch(() => undefined);
  }
}

/** Takes the declared volumes away from a VM whose guest has ended, except the sites of those in `kept`. */
export async function detachDeclared(host: DeclaredHost, name: string, kept: readonly string[] = []): Promise<void> {
  const { layout, store } = host;
  await rm(layout.path(name, STAGING), { recursive: true, force: true });
  const { attached } = await readPlacesRecord(layout, name);
  const gone = attached.filter(({ uid }) => !kept.includes(uid));
  for (const volume of await store.withPaths(gone)) await vacate(host, volume);
  for (const { uid, declared, isShare } of attached) {
    const path = await hostPath(layout, name, declared.path);
    if (await isVolumeLink(path)) await unlink(path);
    else if (!isShare && !kept.includes(uid)) await unlinkSecondName(store, uid, path);
  }
}

async function unlinkSecondName(store: VolumeStore, uid: string, path: string): Promise<void> {
  for (const { name: pool } of store.pools) {
    const found = await store.find({ uid, pool }).catch(() => undefined);
    if (found !== undefined && store.vacates(found) && (await isSecondName(path, found))) await unlink(path);
  }
}

/** Takes other volumes away from a path: the one that lies there, and those with a stash in that directory. */
async function displaceVolumes({ store }: DeclaredHost, path: string, own: string): Promise<void> {
  for (const volume of await store.withPaths()) {
    if (volume.site?.path !== path || volume.uid === own) continue;
    await store.changeIfThere(volume, async (found) => {
      if (store.vacates(found)) await park(found.sited);
      const site = await readSite(found.directory);
      if (site?.state === 'parked' && isInside(site)) await toPool(found.sited, site);
    });
  }
}

/** Clears the path of a place for `volume`, which is not placed there. Data that is no volume is set aside. */
export async function clearPlace(
  host: DeclaredHost,
  name: string,
  place: string,
  volume: FoundVolume,
): Promise<string> {
  const { layout } = host;
  const path = await sitePath(layout, name, place);
  const site = await stashData(volume.sited);
  if (site !== undefined && isInside(site)) await toPool(volume.sited, site);
  await displaceVolumes(host, path, volume.uid);
  await mkdir(dirname(path), { recursive: true, mode: 0o755 });
  const found = await unlessMissing(lstat(path));
  if (found === undefined) return path;
  if (found.isDirectory()) refuseFolder(await whyFixed(path));
  const isFixed = await isBoundary(path);
  if (isFixed && !volume.sited.isFolder)
    throw new DriverFailure(
      'HostError',
      `${path} is mounted where volume ${volume.stamp.name} of ${name} belongs: unmount it`,
      true,
    );
  if ((await isSecondName(path, volume)) || (await isVolumeLink(path))) await unlink(path);
  // The tmpfiles rules of a host create empty folders at each boot.
  else if (await isVacant(path))
    await runTool(['find', path, '-xdev', '-mindepth', isFixed ? '1' : '0', '-type', 'd', '-empty', '-delete']);
  else if (isFixed || place.startsWith('/')) await setForeignAside(volume.sited, path, dirname(path));
  else await setEntryAside(layout.directory(name), place, name);
  return path;
}

/** Rejects unless a volume may be put at its place outside the VM's directory. */
async function checkSite({ layout, store }: DeclaredHost, vm: string, { declared, fsType }: Declared): Promise<string> {
  const path = await resolveSite(declared.path);
  const guest = declared.isShared === true ? undefined : await findOtherGuest(layout, path, (name) => name === vm);
  const problem =
    (await siteProblem(layout, store.pools, path)) ??
    (guest && `is used by the microVM ${guest} on this host: give one of them another path in its configuration`);
  if (problem === undefined) return path;
  throw new DriverFailure(
    'VolumeMissing',
    `${dataPlaceText({ type: placeTypeOf(fsType), path: declared.path })} of ${vm} ${problem}`,
    true,
  );
}

/** The declared volumes of a VM. One outside its directory counts only while the build has that place. */
async function declaredOf(layout: Layout, { name, volumes = [], isolated }: DriverVm) {
  const { places: known } = await readPlacesRecord(layout, name);
  return volumes.filter((volume): volume is AttachedVolume & Declared => {
    if (volume.declared?.path.startsWith('/') !== true) return volume.declared !== undefined;
    return isolated !== true && (known?.some((place) => serves(volume, place)) ?? true);
  });
}

/** Rejects if a VM that is arriving could not start here. Its guest then keeps running where it is. */
export async function checkArrival(host: DeclaredHost, vm: DriverVm): Promise<void> {
  if (vm.made === undefined || (await readPlacesRecord(host.layout, vm.name)).places !== undefined) return;
  for (const volume of await declaredOf(host.layout, vm)) {
    if (!volume.declared.path.startsWith('/') || volume.declared.isShared === true) continue;
    // After a failed move, a VM comes back to its data.
    const found = await host.store.find(volume);
    if (found?.site !== undefined && !(await isPooled(found.directory, found.sited.isFolder))) continue;
    const directory = await nearestExisting(await checkSite(host, vm.name, volume));
    const isElsewhere =
      (await mountOf(directory))?.device !==
      (await mountOf(await nearestExisting(host.store.pool(volume.pool))))?.device;
    if (isElsewhere && volume.fsType === 'folder')
      await requireRoomIn(directory, volume.sizeMib * MIB, `the folder ${volume.declared.path}`);
  }
}

/** Makes a volume stand for the folder that others use at a path. Files of its own are set aside. */
async function pointAt({ sited }: FoundVolume, path: string): Promise<void> {
  await park(sited);
  const site = await readSite(sited.directory);
  if (site !== undefined) await toPool(sited, site);
  await writeSite(sited.directory, { ...(await newSite(sited.uid, path, 'placed')), isOriginal: true });
  await clearPooled(sited, path);
}

/** Whether the data of a volume belongs at its place itself. */
export function needsSite({ sited, driver, site }: FoundVolume, place: string, path: string): boolean {
  return (
    sited.isFolder ||
    (site?.state === 'placed' && site.path === path) ||
    (place.startsWith('/') && driver instanceof DirectoryPool)
  );
}

/** Puts a volume or its link at its place. Call it in the volume's turn, while no guest has the volume. */
export async function putAtPlace(host: DeclaredHost, vm: string, volume: Declared, found: FoundVolume): Promise<void> {
  const { path: place, isShared } = volume.declared;
  const isOutside = place.startsWith('/');
  const path = await sitePath(host.layout, vm, place);
  const { site, sited } = found;
  // A new record ends the snapshots that read the data in place.
  if (site?.state === 'placed' && site.path === path) return void (await writeSite(found.directory, site));
  if (isOutside) await checkSite(host, vm, volume);
  if (isShared === true && !(await isVacant(path))) await pointAt(found, path);
  else {
    await clearPlace(host, vm, place, found);
    if (needsSite(found, place, path)) await placeAtSite(sited, path, isOutside ? {} : { isInVmDirectory: true });
    else await linkPooled(host.store, found, path);
  }
  if (sited.isFolder) await measureFolder(found.directory, path);
}

async function linkPooled(store: VolumeStore, found: FoundVolume, path: string): Promise<void> {
  const site = await readSite(found.directory);
  if (site !== undefined) await toPool(found.sited, site);
  await store.openForRunner(found);
  await replaceLink(path, found.image);
}

/** Unpacks the image of a share. No guest may use it. */
export async function unpackIfShare(store: VolumeStore, volume: HostVolume): Promise<void> {
  await store.change(volume, async (found) => void (found.stamp.fsType === 'share' && (await unpack(found))));
}

function whereText({ declared: { path }, pool }: Declared): string {
  return path.startsWith('/') ? `at ${path} or in the pool ${pool}: is its disk mounted?` : `in the pool ${pool}`;
}

/**
 * Attaches the declared volumes of a VM that is about to start, and detaches those that it no longer has. Call it
 * before the volumes' `stamp.json` is updated for this start. Rejects with a `DriverFailure` or a system error.
 */
export async function attachDeclared(host: DeclaredHost, vm: DriverVm): Promise<void> {
  const { layout, store } = host;
  const volumes = await declaredOf(layout, vm);
  for (const volume of volumes) {
    const found = await store.find(volume);
    // A guest must never write the blocks of what the host takes for the image of a share.
    if (found === undefined || holdsFiles(found.stamp.fsType) !== holdsFiles(volume.fsType))
      throw new DriverFailure('VolumeMissing', `volume ${volume.name} of ${vm.name} is not ${whereText(volume)}`, true);
    await unpackIfShare(store, volume);
  }
  await detachDeclared(
    host,
    vm.name,
    volumes.map(({ uid }) => uid),
  );
  await changePlacesRecord(layout, vm.name, { attached: volumes.map(attachmentOf) });
  for (const volume of volumes) await store.change(volume, (found) => putAtPlace(host, vm.name, volume, found));
}

/** The entry of a volume in its VM's `places.json`. */
export function attachmentOf({ uid, name, declared, fsType }: Declared): PlacesRecord['attached'][number] {
  return { uid, name, declared, isShare: holdsFiles(fsType) };
}
