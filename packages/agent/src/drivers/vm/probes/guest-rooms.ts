/** Measures the space in which the disks of a running guest can grow. */
import { join } from 'node:path';
import type { Room } from '@n3x/core/model/volume/headroom';
import { lstat, readlink, stat, statfs } from '../../../base/disk.ts';
import { exists, namesIn, unlessGone, unlessMissing } from '../../../base/files.ts';
import { DirectoryPool } from '../../storage/pools/directory-pool.ts';
import type { VolumeStore } from '../../storage/volumes/volume-store.ts';

/** Maximum number of descriptors that are read. A hypervisor opens its disks early. */
const DESCRIPTORS_MAX = 1024;
/** The mode of a descriptor's link, if it is open for reading and writing. */
const READ_WRITE = 0o600;
/** The type of ext4 in statfs(2). It overwrites blocks in place, so only a hole needs new space. */
const EXT4 = 0xef53;

/** Measures one place. Undefined if the guest needs no more space there. */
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
  const [file, disk] = await Promise.all([unlessMissing(stat(path)), unlessMissing(statfs(path))]);
  if (file === undefined || disk === undefined) return undefined;
  if (disk.type === EXT4 && file.blocks * 512 >= file.size) return undefined;
  return { sizeBytes: disk.blocks * disk.bsize, freeBytes: disk.bavail * disk.bsize };
}

/** One gauge for each image of a process, whether that is a volume or not, and one for each pool of devices with one of its volumes. */
export async function gaugesOf(
  pid: number,
  uids: readonly string[],
  store: Pick<VolumeStore, 'pools' | 'driver'>,
): Promise<Gauge[]> {
  const gauges = (await imagesOf(pid)).map(
    (path): Gauge =>
      () =>
        roomOfImage(path),
  );
  for (const { name, path } of store.pools) {
    const driver = store.driver(name);
    if (driver instanceof DirectoryPool) continue;
    if ((await Promise.all(uids.map((uid) => exists(join(path, uid))))).includes(true))
      gauges.push(() => driver.room());
  }
  return gauges;
}
