/** Measures the space in which the disks of a running guest can grow. */
import { join } from 'node:path';
import type { Room } from '@n3x/core/model/volume/headroom';
import { lstat, readlink, stat, statfs } from '../../../base/disk.ts';
import { exists, namesIn, unlessGone, unlessMissing } from '../../../base/files.ts';
import { findStorageDaemon } from '../../microvm/storage-daemon.ts';
import { DirectoryPool } from '../../storage/pools/directory-pool.ts';
import type { PoolDriver } from '../../storage/pools/pool-driver.ts';
import type { VolumeStore } from '../../storage/volumes/volume-store.ts';

/** Maximum number of descriptors that are read. A hypervisor opens its disks early. */
const DESCRIPTORS_MAX = 1024;
/** The mode of a descriptor's link, if it is open for reading and writing. */
const READ_WRITE = 0o600;
/** Time in ms for which the measurement of a pool of devices counts. Each one runs a program. */
const POOL_MS = 1_000;

/** Measures one place. Undefined if it is gone. */
export type Gauge = () => Promise<Room | undefined>;

/** The plain files that a process reads and writes. Its memory has no name, and it only writes its logs. */
async function imagesOf(pid: number): Promise<string[]> {
  const images = new Set<string>();
  const descriptors = ((await unlessGone(namesIn(`/proc/${pid}/fd`))) ?? []).map(Number).sort((a, b) => a - b);
  for (const fd of descriptors.filter((one) => one > 2).slice(0, DESCRIPTORS_MAX)) {
    const link = `/proc/${pid}/fd/${fd}`;
    const path = (await unlessGone(readlink(link))) ?? '';
    if (!path.startsWith('/') || (((await unlessGone(lstat(link)))?.mode ?? 0) & READ_WRITE) !== READ_WRITE) continue;
    const file = await unlessGone(stat(link));
    if (file?.isFile() === true && file.nlink > 0) images.add(path);
  }
  return [...images];
}

async function roomOfImage(path: string): Promise<Room | undefined> {
  const disk = await unlessMissing(statfs(path));
  return disk && { sizeBytes: disk.blocks * disk.bsize, freeBytes: disk.bavail * disk.bsize };
}

function poolGauge(driver: PoolDriver): Gauge {
  let last: { readonly room: Room; readonly atMs: number } | undefined;
  return async () => {
    if (last !== undefined && performance.now() - last.atMs < POOL_MS) return last.room;
    const { sizeBytes, freeBytes, keptBytes = 0 } = await driver.room();
    last = { room: { sizeBytes, freeBytes: freeBytes + keptBytes }, atMs: performance.now() };
    return last.room;
  };
}

/** One gauge for each image of a process, whether that is a volume or not, and one for each pool of devices with one of its volumes. */
export async function gaugesOf(
  pid: number,
  uids: readonly string[],
  store: Pick<VolumeStore, 'pools' | 'driver'>,
): Promise<Gauge[]> {
  const daemon = await findStorageDaemon(`/proc/${pid}/cwd`);
  const gauges = [...(await imagesOf(pid)), ...(daemon === undefined ? [] : await imagesOf(daemon))].map(
    (path): Gauge =>
      () =>
        roomOfImage(path),
  );
  for (const { name, path } of store.pools) {
    const driver = store.driver(name);
    if (driver instanceof DirectoryPool) continue;
    if ((await Promise.all(uids.map((uid) => exists(join(path, uid))))).includes(true)) gauges.push(poolGauge(driver));
  }
  return gauges;
}
