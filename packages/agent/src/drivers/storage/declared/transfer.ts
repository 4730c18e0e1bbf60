/**
 * Turns a place (an image or a shared folder in a VM's directory) into a volume (adopt), and back (release). Neither
 * deletes or overwrites the source.
 */

import { dirname, join } from 'node:path';
import { assert } from '@n3x/core/base/assert';
import { placeTypeOf } from '@n3x/core/model/volume/vm-data';
import type { VolumeAction } from '@n3x/core/ports/volumes';
import { syncDirectory } from '../../../base/atomic-file.ts';
import { CLOSED_MODE, closeToOthers } from '../../../base/close-file.ts';
import { link, lstat, mkdir, open, rename, rmdir, statfs, truncate, writeFile } from '../../../base/disk.ts';
import { exec, toolEnvironment } from '../../../base/exec.ts';
import { DriverFailure, FileRefused } from '../../../base/failure.ts';
import { unlessCode } from '../../../base/files.ts';
import { openRegular } from '../../../base/guarded-files.ts';
import { guardedPath } from '../../microvm/place-state.ts';
import { allowsNoCow } from '../pools/btrfs-health.ts';
import { DirectoryPool } from '../pools/directory-pool.ts';
import { makeFileSystem } from '../pools/file-system.ts';
import { IMAGE_FILE, type PoolDriver, usableFreeBytes } from '../pools/pool-driver.ts';
import { COPY_MS, runShare, type VmHost } from '../volumes/share-mounts.ts';
import type { FoundVolume, VolumeStore } from '../volumes/volume-store.ts';
import { clearPlace, removeStaging, STAGING, unmountShares } from './attach.ts';
import { checkAdoptable, contentBytes } from './measure.ts';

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
  return exec(argv, { env: toolEnvironment(), timeoutMs: COPY_MS });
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

async function adoptImage(path: string, driver: PoolDriver, directory: string, bytes: number): Promise<void> {
  await using source = await openRegular(path);
  const { size, blocks, ino } = source.stats;
  if (size > bytes) throw new DriverFailure('NotAdoptable', `${path} has grown meanwhile: try again`, false);
  const isFile = driver instanceof DirectoryPool;
  const image = join(directory, IMAGE_FILE);
  if (isFile && (await tryHardLink(path, image))) {
    if ((await lstat(image)).ino !== ino) throw new FileRefused(path, 'was replaced meanwhile');
    await closeToOthers(image);
  } else {
    await driver.create(directory, bytes);
    // Copy from the open file, because its path may be replaced meanwhile.
    const opened = `/proc/${process.pid}/fd/${source.file.fd}`;
    await copyImage(opened, await driver.open(directory), !isFile, () => checkPoolRoom(driver, blocks * BLOCK_BYTES));
  }
  // The size of a volume is a whole number of MiB. Growing also makes the guest's last writes durable.
  await driver.grow(directory, bytes);
}

async function adoptShare(
  host: VmHost,
  path: string,
  driver: PoolDriver,
  directory: string,
  bytes: number,
): Promise<void> {
  await checkPoolRoom(driver, await contentBytes(path));
  await driver.create(directory, bytes);
  const image = await driver.open(directory);
  await makeFileSystem(exec, image, 'share', '');
  const mountPoint = join(directory, 'mount');
  await mkdir(mountPoint, 0o700);
  await runShare(host, 'copy-in', [image, path, mountPoint]);
  await rmdir(mountPoint);
}

/** Performs an `adopt`. Rejects with a `DriverFailure` or a system error, and then leaves nothing. */
export function adoptPlace(
  host: VmHost,
  store: VolumeStore,
  { volume, vm }: Extract<VolumeAction, { type: 'adopt' }>,
): Promise<void> {
  const { declared, fsType, sizeMib } = volume;
  assert(declared !== undefined, 'only a declared volume is adopted');
  return store.make(volume, async (driver, directory) => {
    await checkAdoptable(host.layout, vm, { type: placeTypeOf(fsType), path: declared.path });
    const path = await guardedPath(host.layout, vm, declared.path);
    if (fsType === 'share') await adoptShare(host, path, driver, directory, sizeMib * MIB);
    else await adoptImage(path, driver, directory, sizeMib * MIB);
    return sizeMib;
  });
}

/** Writes the data of a volume to `copy`, as a plain image file or folder. */
async function copyOut(
  host: VmHost,
  { driver, directory, stamp, usedBytes }: FoundVolume,
  copy: string,
): Promise<void> {
  const image = await driver.open(directory);
  const assertRoom = async (): Promise<void> => {
    const { bavail, bsize } = await statfs(dirname(copy));
    checkFreeSpace(dirname(dirname(copy)), bavail * bsize, usedBytes);
  };
  if (stamp.fsType === 'share') {
    await assertRoom();
    const mountPoint = `${copy}.mount`;
    for (const folder of [copy, mountPoint]) await mkdir(folder);
    return await runShare(host, 'copy-out', [image, copy, mountPoint]);
  }
  if (driver instanceof DirectoryPool && (await lstat(image)).isFile() && (await tryHardLink(image, copy))) return;
  await writeFile(copy, '', { flag: 'wx', mode: CLOSED_MODE });
  await copyImage(image, copy, false, assertRoom);
  await host.layout.own(copy);
}

/** Performs a `release`. Rejects with a `DriverFailure` or a system error. */
export async function releasePlace(
  host: VmHost,
  store: VolumeStore,
  { volume, vm, transfer }: Extract<VolumeAction, { type: 'release' }>,
): Promise<void> {
  const { layout } = host;
  assert(volume.declared !== undefined, 'only a declared volume is released');
  const found = await store.find(volume);
  if (found === undefined) throw new DriverFailure('VolumeMissing', `volume ${volume.uid} is gone`, true);
  // The volume's `stamp.json` shows that an earlier attempt has finished this release.
  if (found.stamp.released === transfer) return;
  await unmountShares(host, vm);
  await removeStaging(layout, vm);
  await mkdir(layout.path(vm, STAGING), 0o700);
  try {
    const copy = layout.path(vm, `${STAGING}/data`);
    await copyOut(host, found, copy);
    const path = await clearPlace(layout, vm, volume.declared.path, found);
    await rename(copy, path);
    await syncDirectory(dirname(path));
  } finally {
    await removeStaging(layout, vm);
  }
  await store.stampReleased(volume, transfer);
}
