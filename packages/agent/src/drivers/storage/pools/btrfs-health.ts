/** Reads the health of a btrfs file system's disks from /sys, so that n3xd needs no btrfs tools. */
import { basename, join } from 'node:path';
import { realpath } from '../../../base/disk.ts';
import { exists, namesIn, readIfThere, unlessMissing } from '../../../base/files.ts';
import { type Mount, mountOf } from '../../../base/mounts.ts';

const SYS = '/sys/fs/btrfs';

/** Returns the sysfs directory, below `root`, of the btrfs that includes the device `source`. */
async function directoryOf(root: string, source: string): Promise<string | undefined> {
  const device = basename((await unlessMissing(realpath(source))) ?? source);
  for (const id of await namesIn(root)) if (await exists(join(root, id, 'devices', device))) return join(root, id);
  return undefined;
}

/**
 * Whether new images in a directory on btrfs may do without copy on write, and so without checksums. A RAID needs them
 * to tell which of its copies is right.
 */
export async function allowsNoCow(path: string, root = SYS): Promise<boolean> {
  const mount = await mountOf(path);
  const directory = mount && (await directoryOf(root, mount.source));
  return directory !== undefined && (await namesIn(join(directory, 'devinfo'))).length === 1;
}

/**
 * Returns a warning if a RAID holds data with only one copy. A RAID that was mounted without a disk stores new data
 * only once, and a repair does not convert that data.
 */
async function unmirroredText(directory: string, mountPoint: string): Promise<string | undefined> {
  const profiles = await namesIn(join(directory, 'allocation/data'));
  const raid = profiles.find((name) => /^raid[156]/.test(name));
  if (raid === undefined || !profiles.includes('single')) return undefined;
  if (!(Number(await readIfThere(join(directory, 'allocation/data/single/used_bytes'))) > 0)) return undefined;
  return `btrfs has only one copy of some data: run \`btrfs balance start -dconvert=${raid},soft -mconvert=${raid},soft ${mountPoint}\``;
}

/** Returns why a mounted btrfs is degraded, or undefined when it is healthy. Its error counters survive reboots. */
export async function btrfsDegradation({ source, point }: Mount, root = SYS): Promise<string | undefined> {
  const directory = await directoryOf(root, source);
  if (directory === undefined) return undefined;
  const disks = join(directory, 'devinfo');
  const failing: string[] = [];
  const diskIds = (await namesIn(disks)).sort();
  for (const id of diskIds) {
    // Images with NOCOW have no checksums, so a scrub would not repair a disk that has missed writes.
    const replaceAdvice = `run \`btrfs replace start -r ${id} NEW-DISK ${point}\`. A scrub does not repair VMs' images with NOCOW`;
    if ((await readIfThere(join(disks, id, 'missing')))?.trim() === '1')
      return `btrfs has lost its disk ${id}: ${replaceAdvice}`;
    const errors = (await readIfThere(join(disks, id, 'error_stats'))) ?? '';
    if (diskIds.length > 1 && /(?:write|flush)_errs [1-9]/.test(errors))
      return `btrfs could not write to its disk ${id}: ${replaceAdvice}`;
    if (/_errs [1-9]/.test(errors)) failing.push(id);
  }
  if (failing.length === 0) return await unmirroredText(directory, point);
  const advice = `run \`btrfs scrub start ${point}\`. Then replace the disk, or reset the counters with \`btrfs device stats -z ${point}\``;
  return `btrfs has counted errors on its disk ${failing.join(' and ')}: ${advice}`;
}
