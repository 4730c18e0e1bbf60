/** Turns a place (an image or a shared folder of a guest) into a volume (adopt), and back (release). Neither deletes or overwrites the source. */

import { dirname, join } from 'node:path';
import { assert } from '@n3x/core/base/assert';
import { isBelow } from '@n3x/core/model/volume/data-place';
import { placeTypeOf } from '@n3x/core/model/volume/vm-data';
import type { VolumeAction } from '@n3x/core/ports/volumes';
import { syncDirectory } from '../../../base/atomic-file.ts';
import { CLOSED_MODE, closeToOthers } from '../../../base/close-file.ts';
import { link, lstat, mkdir, open, rename, rm, statfs, symlink, truncate, writeFile } from '../../../base/disk.ts';
import { exec, toolEnvironment } from '../../../base/exec.ts';
import { DriverFailure, FileRefused } from '../../../base/failure.ts';
import { unlessCode } from '../../../base/files.ts';
import { openRegular } from '../../../base/guarded-files.ts';
import type { Layout } from '../../microvm/layout.ts';
import { changePlacesRecord, readPlacesRecord } from '../../microvm/places-file.ts';
import { TOOL_MS } from '../folders/tools.ts';
import { allowsNoCow } from '../pools/btrfs-health.ts';
import { DirectoryPool } from '../pools/directory-pool.ts';
import { IMAGE_FILE, type PoolDriver, usableFreeBytes } from '../pools/pool-driver.ts';
import { newSite, writeSite } from '../volumes/site.ts';
import type { FoundVolume } from '../volumes/volume-data.ts';
import { measureFolder, ownFiles } from '../volumes/volume-data.ts';
import type { VolumeStore } from '../volumes/volume-store.ts';
import type { DeclaredHost } from './attach.ts';
import { attachmentOf, clearPlace, needsSite, putAtPlace, STAGING, unpackIfShare } from './attach.ts';
import { checkAdoptable, sitePath } from './measure.ts';

const MIB = 1_048_576;
/** Unit of `st_blocks`: stat(2). */
const BLOCK_BYTES = 512;

/** Creates a hard link. Returns false if that is not possible, as between different file systems. */
async function tryHardLink(from: string, to: string): Promise<boolean> {
  return (
    (await unlessCode(
      link(from, to).then(() => true),
      'EXDEV',
      'EPERM',
    )) ?? false
  );
}

/** Throws `DiskFull` unless the copy fits. A copy that fills a disk would stop the other guests on it. */
function checkFreeSpace(where: string, freeBytes: number, neededBytes: number): void {
  if (neededBytes < freeBytes) return;
  const message = `the copy needs ${Math.ceil(neededBytes / MIB)} MiB, and ${where} has ${Math.floor(freeBytes / MIB)} MiB free: make room there`;
  throw new DriverFailure('DiskFull', message, true);
}

function run(...argv: [string, ...string[]]): ReturnType<typeof exec> {
  return exec(argv, { env: toolEnvironment(), timeoutMs: TOOL_MS });
}

/**
 * Tries to copy by reflink, and returns whether that worked. btrfs needs both files to agree on NOCOW, so it tries both
 * settings on the empty target. If both fail, the target keeps NOCOW, as under microvm.nix, unless it is on a RAID.
 * Other file systems refuse or ignore that flag.
 */
async function tryReflink(from: string, to: string): Promise<boolean> {
  for (const flag of ['-C', '+C']) {
    await truncate(to);
    await run('chattr', flag, to);
    if ((await run('cp', '--reflink=always', '--', from, to)).code === 0) return true;
  }
  if (!(await allowsNoCow(to))) await run('chattr', '-C', to);
  return false;
}

/**
 * Copies into an existing image that reads as zeros. Between files it first tries a reflink. Only a real copy checks
 * the free space.
 */
async function copyImage(
  from: string,
  to: string,
  isToDevice: boolean,
  assertRoom: () => Promise<void>,
): Promise<void> {
  if (isToDevice || !(await tryReflink(from, to))) {
    await assertRoom();
    const { code, stderr, spawnError } = isToDevice
      ? await run('dd', `if=${from}`, `of=${to}`, 'bs=64K', 'conv=sparse,notrunc,nocreat', 'status=none')
      : await run('cp', '--sparse=always', '--', from, to);
    if (code !== 0) throw new DriverFailure('HostError', `cannot copy an image: ${spawnError ?? stderr.trim()}`, true);
  }
  await using file = await open(to, 'r');
  await file.sync();
}

async function checkPoolRoom(driver: PoolDriver, bytes: number): Promise<void> {
  checkFreeSpace('the pool', await usableFreeBytes(driver), bytes);
}

type Adoption = Extract<VolumeAction, { type: 'adopt' }>;

/** Makes the data at a path that of the volume in a directory. */
async function adoptSite(uid: string, directory: string, path: string, place: string): Promise<void> {
  const site = await newSite(uid, path, 'placed');
  await writeSite(directory, { ...site, isOriginal: true, ...(!place.startsWith('/') && { isInVmDirectory: true }) });
}

/** Returns the size of the image in MiB. */
async function adoptImage(
  { volume, isInPlace }: Adoption,
  path: string,
  driver: PoolDriver,
  directory: string,
): Promise<number> {
  await using source = await openRegular(path);
  const { size, blocks, ino } = source.stats;
  const place = volume.declared?.path ?? '';
  const bytes = isInPlace ? Math.max(1, Math.ceil(size / MIB)) * MIB : volume.sizeMib * MIB;
  if (size > bytes) throw new DriverFailure('NotAdoptable', `${path} has grown meanwhile: try again`, false);
  const isFile = driver instanceof DirectoryPool;
  const image = join(directory, IMAGE_FILE);
  if (isFile && !place.startsWith('/') && (await tryHardLink(path, image))) {
    if ((await lstat(image)).ino !== ino) throw new FileRefused(path, 'was replaced meanwhile');
    await closeToOthers(image);
  } else if (isFile && (isInPlace || place.startsWith('/'))) {
    await adoptSite(volume.uid, directory, path, place);
    await symlink(path, image);
  } else {
    assert(isInPlace !== true, 'the guest is stopped for a copy');
    await driver.create(directory, bytes);
    // Copy from the open file, because its path may be replaced meanwhile.
    const opened = `/proc/${process.pid}/fd/${source.file.fd}`;
    await copyImage(opened, await driver.open(directory), !isFile, () => checkPoolRoom(driver, blocks * BLOCK_BYTES));
  }
  // The size of a volume is a whole number of MiB. Growing also makes the guest's last writes durable.
  await driver.grow(directory, bytes);
  return bytes / MIB;
}

/** Rejects if a volume that the cluster knows lies at or around a path. Two volumes must never have the same files. */
async function refuseTaken(store: VolumeStore, { volume, vm }: Adoption, path: string): Promise<void> {
  const other = (await store.withPaths()).find(
    (one) =>
      one.site?.state === 'placed' &&
      (isBelow(one.site.path, path) || isBelow(path, one.site.path)) &&
      store.vacates(one),
  );
  if (other === undefined || other.uid === volume.uid) return;
  const message = `${path} of ${vm} overlaps ${other.site?.path}, which is the volume ${other.uid}: give each a path of its own`;
  throw new DriverFailure('NotAdoptable', message, false);
}

/** Performs an `adopt`, while nothing starts or stops the guest. Rejects with a `DriverFailure` or a system error, and then leaves nothing. */
export async function adoptPlace({ layout, store }: DeclaredHost, action: Adoption): Promise<void> {
  const { volume, vm } = action;
  const { declared, fsType } = volume;
  assert(declared !== undefined, 'only a declared volume is adopted');
  if (fsType === 'share')
    throw new DriverFailure('NotAdoptable', 'a share needs this version of n3x on all hosts: upgrade them', false);
  const use = declared.isShared ? 'shared' : action.isExclusive && 'exclusive';
  await store.make(volume, async (driver, directory) => {
    await checkAdoptable(layout, store.pools, vm, { type: placeTypeOf(fsType), path: declared.path, use });
    const path = await sitePath(layout, vm, declared.path);
    await refuseTaken(store, action, path);
    // The guest runs on with this data, so it counts as started with the volume.
    const others = (await readPlacesRecord(layout, vm)).attached.filter((one) => one.declared.path !== declared.path);
    if (action.isInPlace)
      await changePlacesRecord(layout, vm, { attached: [...others, attachmentOf({ ...volume, declared })] });
    if (fsType !== 'folder') return await adoptImage(action, path, driver, directory);
    await adoptSite(volume.uid, directory, path, declared.path);
    return await measureFolder(directory, path);
  });
}

/** Writes the data of an image in a pool to `copy`, as a plain file. */
async function copyOut(layout: Layout, { driver, directory, usedBytes }: FoundVolume, copy: string): Promise<void> {
  const image = await driver.open(directory);
  const assertRoom = async (): Promise<void> => {
    const { bavail, bsize } = await statfs(dirname(copy));
    checkFreeSpace(dirname(dirname(copy)), bavail * bsize, usedBytes);
  };
  if (driver instanceof DirectoryPool && (await lstat(image)).isFile() && (await tryHardLink(image, copy))) return;
  await writeFile(copy, '', { flag: 'wx', mode: CLOSED_MODE });
  await copyImage(image, copy, false, assertRoom);
  await layout.own(copy);
}

/** Performs a `release`. Rejects with a `DriverFailure` or a system error. */
export async function releasePlace(
  host: DeclaredHost,
  { volume, vm, transfer }: Extract<VolumeAction, { type: 'release' }>,
): Promise<void> {
  const { layout, store } = host;
  const { declared } = volume;
  assert(declared !== undefined, 'only a declared volume is released');
  await unpackIfShare(store, volume);
  await store.change(volume, ownFiles);
  await store.change(volume, async (found) => {
    // The volume's `stamp.json` shows that an earlier attempt has finished this release.
    if (found.stamp.released === transfer) return;
    const path = await sitePath(layout, vm, declared.path);
    if (needsSite(found, declared.path, path)) return await putAtPlace(host, vm, { ...volume, declared }, found);
    const staging = declared.path.startsWith('/')
      ? join(dirname(path), `${STAGING}-${volume.uid}`)
      : layout.path(vm, STAGING);
    await rm(staging, { recursive: true, force: true });
    await mkdir(staging, 0o700);
    try {
      await copyOut(layout, found, join(staging, 'data'));
      await rename(join(staging, 'data'), await clearPlace(host, vm, declared.path, found));
      await syncDirectory(dirname(path));
    } finally {
      await rm(staging, { recursive: true, force: true });
    }
  });
  await store.stampReleased(volume, transfer);
}
