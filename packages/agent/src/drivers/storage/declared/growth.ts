/**
 * Before a start, enlarges a guest's own images to the size that its configuration declares, and their file systems to
 * the size of the image. The cluster grows the images that are volumes. What cannot grow stays as it is, and the guest
 * starts with it. See `docs/internals/decisions/data-places.md`.
 */
import { describeError } from '@n3x/core/base/errors';
import { formatSizeMib } from '@n3x/core/model/quantity';
import { type DataPlace, NOT_GROWN_MAX, wantedMib } from '@n3x/core/model/volume/data-place';
import { autoResizeText } from '@n3x/core/model/volume/data-place-text';
import { isOnSharedStorage, serves } from '@n3x/core/model/volume/vm-data';
import type { DriverVm } from '@n3x/core/ports/driver';
import { type FileHandle, O_PATH, open, realpath, statfs } from '../../../base/disk.ts';
import { DriverFailure } from '../../../base/failure.ts';
import { unlessMissing } from '../../../base/files.ts';
import type { Layout } from '../../microvm/layout.ts';
import { hostPath } from '../../microvm/place-state.ts';
import { changePlacesRecord, readPlacesRecord } from '../../microvm/places-file.ts';
import { complaint, type GuestDisk, OUTPUT, runOnDisk } from '../images/intake/confine.ts';
import { usableFreeBytes } from '../pools/pool-driver.ts';
import { readSuperblock } from '../volumes/superblock.ts';
import type { VolumeStore } from '../volumes/volume-store.ts';

const MIB = 2 ** 20;
const TOOL_MS = 30 * 60_000;
/** The sandbox has neither a list of mounts, nor the file that tells of the kernel's support for unwritten tables. */
const TOOL_ENVIRONMENT = { EXT2FS_NO_MTAB_OK: '1', RESIZE2FS_FORCE_LAZY_ITABLE_INIT: '1' };

/** An open image. */
interface Disk extends GuestDisk {
  readonly file: FileHandle;
  freeBytes(): Promise<number>;
}

interface Growth {
  readonly layout: Layout;
  readonly vm: DriverVm;
  readonly place: DataPlace;
  readonly disk: Disk;
}

/** The guest must not start, because a growth has left its file system half changed. */
class HalfGrown extends DriverFailure {}

function sizeText(bytes: number): string {
  return formatSizeMib(Math.floor(bytes / MIB));
}

/** Opens the image of a place. Undefined if there is none that n3x may change. */
async function openDisk(layout: Layout, store: VolumeStore, vm: DriverVm, place: DataPlace): Promise<Disk | undefined> {
  const served = vm.volumes?.find((one) => serves(one, place));
  const volume = served && (await store.find(served));
  const path = await unlessMissing(realpath(volume?.image ?? (await hostPath(layout, vm.name, place.path))));
  if (path === undefined) return undefined;
  await using found = await open(path, O_PATH);
  const stats = await found.stat();
  const user = layout.owner ?? { uid: stats.uid, gid: stats.gid };
  // The hypervisor's user can put a link at the path, so only a file that this user may write itself is changed.
  const isWritable = stats.uid === user.uid || (stats.gid === user.gid && (stats.mode & 0o020) !== 0);
  if (!isWritable || !(stats.isFile() || volume !== undefined)) return undefined;
  const freeBytes = async () => {
    if (volume !== undefined) return await usableFreeBytes(volume.driver);
    const { bavail, bsize } = await statfs(path);
    return bavail * bsize;
  };
  const file = await open(`/proc/self/fd/${found.fd}`, 'r+');
  return { path, user, file, freeBytes, bytes: volume?.bytes ?? stats.size, isDevice: !stats.isFile() };
}

/** Runs a program of e2fsprogs on the disk. Returns its complaint, unless it ends with a code up to `goodCode`. */
async function runTool(disk: Disk, command: readonly [string, ...string[]], goodCode = 0): Promise<string | undefined> {
  const result = await runOnDisk(command, disk, { environment: TOOL_ENVIRONMENT, timeoutMs: TOOL_MS });
  return result.code !== null && result.code <= goodCode ? undefined : complaint(result);
}

/** Checks the file system. `-p` repairs only what a guest's boot would repair. */
async function check(disk: Disk, mode: '-p' | '-y'): Promise<string | undefined> {
  // e2fsck ends with 1 after a repair, but so does a sandbox that cannot be made.
  return (await runTool(disk, ['e2fsck', '-V'])) ?? (await runTool(disk, ['e2fsck', '-f', mode, OUTPUT], 1));
}

/** Repairs what resize2fs has left. The file system had no error before, so each repair is of that work. */
async function finishInterrupted({ layout, vm, place, disk }: Growth): Promise<void> {
  const why = await check(disk, '-y').catch(describeError);
  if (why !== undefined) {
    const message = `the growth of the file system in ${place.path} of ${vm.name} was interrupted, and e2fsck cannot repair that (${why}): check the space and the disk of ${disk.path}`;
    throw new HalfGrown('HostError', message, true);
  }
  await changePlacesRecord(layout, vm.name, { resizing: undefined });
}

/** Grows an ext2, ext3 or ext4. Returns why it has kept its size, if it has. */
async function resize(growth: Growth, addedBytes: number): Promise<string | undefined> {
  const { layout, vm, place, disk } = growth;
  // The tables of inodes take up to a fiftieth.
  const neededBytes = addedBytes / 50 + 16 * MIB;
  if ((await disk.freeBytes()) < neededBytes)
    return `its growth needs ${sizeText(neededBytes)} of free space on the host: free that, and restart the VM`;
  const refusal = await check(disk, '-p');
  if (refusal !== undefined) return `its check has failed (${refusal}): fix that, and restart the VM`;
  await changePlacesRecord(layout, vm.name, { resizing: place.path });
  // With -f, it does not compare the time of the check with the guest's clock.
  const failure = await runTool(disk, ['resize2fs', '-f', OUTPUT, `${Math.floor(disk.bytes / 1024)}K`]);
  // resize2fs cuts off the end of a file that it does not use.
  if (!disk.isDevice && (await disk.file.stat()).size < disk.bytes) await disk.file.truncate(disk.bytes);
  await disk.file.sync();
  if (failure === undefined) await changePlacesRecord(layout, vm.name, { resizing: undefined });
  return failure && `resize2fs has failed (${failure}): ${autoResizeText(place)}`;
}

/** Grows the file system to its disk. Returns why it is smaller, with advice, if it stays so. */
async function growFileSystem(growth: Growth): Promise<string | undefined> {
  const { vm, place, disk } = growth;
  // A disk that the guest does not mount may hold more than this file system.
  if (place.mountPoint === undefined || place.isResizedByGuest === true) return undefined;
  const found = await readSuperblock(disk.file);
  if (found === undefined || !(found.bytes + found.slackBytes < disk.bytes)) return undefined;
  // After a failover, another host may start the guest on shared storage while this one still works on it.
  const isSafe =
    place.fsType?.startsWith('ext') === true && disk.bytes <= found.inPlaceBytes && !isOnSharedStorage(vm.spec, place);
  const why = isSafe
    ? await resize(growth, disk.bytes - found.bytes)
    : `only the guest can grow it safely: ${autoResizeText(place)}`;
  return why && `has ${sizeText(disk.bytes)}, but its file system only ${sizeText(found.bytes)}, and ${why}`;
}

/** Returns why an image or its file system stays too small, as text that follows the image's name. */
async function growDisk(growth: Growth): Promise<string | undefined> {
  const { vm, place, disk } = growth;
  const bytes = (wantedMib(place) ?? 0) * MIB;
  if (bytes <= disk.bytes || vm.volumes?.some((one) => serves(one, place))) return await growFileSystem(growth);
  const freeBytes = await disk.freeBytes();
  if (bytes - disk.bytes > freeBytes)
    return `has ${sizeText(disk.bytes)} instead of ${sizeText(bytes)}, because its host has only ${sizeText(freeBytes)} free there: free some space, and restart the VM`;
  await disk.file.truncate(bytes);
  await disk.file.sync();
  return await growFileSystem({ ...growth, disk: { ...disk, bytes } });
}

async function growPlace(growth: Growth): Promise<string | undefined> {
  const { layout, vm, place } = growth;
  const isHalfGrown = async () => (await readPlacesRecord(layout, vm.name)).resizing === place.path;
  if (await isHalfGrown()) await finishInterrupted(growth);
  try {
    return await growDisk(growth);
  } finally {
    if (await isHalfGrown()) await finishInterrupted(growth);
  }
}

/**
 * Grows the images of a VM that is about to start, and records those that stay too small. Call it when its volumes are
 * stamped. Rejects with a `DriverFailure` only if a file system is left half grown.
 */
export async function growImages(layout: Layout, store: VolumeStore, vm: DriverVm): Promise<void> {
  const { places = [], resizing } = await readPlacesRecord(layout, vm.name);
  const images = places.filter((one) => one.type === 'image' && !one.readOnly && one.obstacle === undefined);
  if (images.length === 0 || vm.isolated === true) return;
  const notGrown: { path: string; why: string }[] = [];
  // An interrupted growth is finished before the record names another one.
  for (const place of images.toSorted((a, b) => Number(b.path === resizing) - Number(a.path === resizing))) {
    let why: string | undefined;
    try {
      const disk = await openDisk(layout, store, vm, place);
      await using _file = disk?.file;
      why = disk && (await growPlace({ layout, vm, place, disk }));
    } catch (error) {
      if (error instanceof HalfGrown) throw error;
      why = `cannot grow: ${describeError(error)}`;
    }
    if (why !== undefined) notGrown.push({ path: place.path, why: why.slice(0, NOT_GROWN_MAX) });
  }
  await changePlacesRecord(layout, vm.name, {
    resizing: undefined,
    notGrown: notGrown.length > 0 ? notGrown : undefined,
  });
}
