/**
 * Finds the file systems on a guest's disks, and where the guest mounts them. Strings hold one byte per character, as
 * in `guestfish.ts`.
 */
import { posix } from 'node:path';
import type { Disk } from './disks.ts';
import { bytesOf, fieldsOf, type Guestfish, unlessFailed } from './guestfish.ts';

/** Maximum number of file systems, and of lines of an fstab that count. */
const COUNT_MAX = 64;
/** The tags of blkid, with their names in an fstab. */
const TAGS = { UUID: 'UUID', LABEL: 'LABEL', PART_ENTRY_UUID: 'PARTUUID', PART_ENTRY_NAME: 'PARTLABEL' };
/** Types in an fstab that keep no files. */
const VIRTUAL = /^(?:swap|proc|devpts|mqueue|cgroup2?|(?:tmp|devtmp|ram|sys|debug|hugetlb|efivar)fs)$/;

/** A device that may have files. */
export interface Filesystem {
  /** `VOLUME`, `VOLUME:PARTITION` or `GROUP/LOGICAL-VOLUME`. */
  readonly name: string;
  /** Its path in the appliance, the small VM of libguestfs that reads the disks. */
  readonly device: string;
  /** The type as blkid names it, or `unknown`. */
  readonly type: string;
  /** What an fstab may call it. */
  readonly aliases: readonly string[];
  /** Where n3x mounts it in the guest. */
  readonly mountPoint: string | undefined;
}

/** A file system and its mount point (`place`) in the guest's directory tree. */
export interface Mount {
  readonly place: string;
  /** A string if the fstab names a source that is on none of the disks. */
  readonly source: Filesystem | string;
  /** The option that chooses a subvolume of btrfs. */
  readonly subvolume?: string | undefined;
}

type Device = Omit<Filesystem, 'type'>;

/**
 * Lists the disks, partitions, logical volumes and RAID devices. Those of the first volume come first, so that its root
 * file system wins over that of an attached copy.
 */
async function devicesOf(fish: Guestfish, disks: readonly Disk[]): Promise<Device[]> {
  const list = async (command: string) => (await unlessFailed(fish.ask([command])))?.match(/^\/dev\/.{1,256}$/gm) ?? [];
  const wholeDisks = await list('list-devices');
  const partitions = await list('list-partitions');
  const [first = [], ...others] = disks.map(({ name, mountPoint }, position): Device[] => {
    const wholeDisk = wholeDisks[position] ?? '';
    // Only the first disk has a known name in the guest. The letters of the others depend on the guest.
    const paths = position === 0 ? ['/dev/vda', '/dev/sda', '/dev/xvda'] : [];
    const ownPartitions = partitions.filter((device) => device.replace(/\d+$/, '') === wholeDisk);
    if (ownPartitions.length === 0)
      return [{ name, device: wholeDisk, aliases: paths, mountPoint: mountPoint && bytesOf(mountPoint) }];
    return ownPartitions.map((device) => {
      const number = device.slice(wholeDisk.length);
      return { name: `${name}:${number}`, device, aliases: paths.map((path) => path + number), mountPoint: undefined };
    });
  });
  const lvmAndRaid = [...(await list('lvs')), ...(await list('list-md-devices'))].map((device): Device => {
    const name = device.slice('/dev/'.length);
    const mapped = `/dev/mapper/${name.replaceAll('-', '--').replace('/', '-')}`;
    return { name, device, aliases: [device, mapped], mountPoint: undefined };
  });
  return [...first, ...lvmAndRaid, ...others.flat()].slice(0, COUNT_MAX);
}

/**
 * Finds all file systems with blkid. The listing of libguestfs itself would omit encrypted ones, and fail on a damaged
 * btrfs.
 */
export async function findFilesystems(fish: Guestfish, disks: readonly Disk[]): Promise<Filesystem[]> {
  const found: Filesystem[] = [];
  for (const one of await devicesOf(fish, disks)) {
    const tags = fieldsOf((await unlessFailed(fish.ask(['blkid', one.device]))) ?? '');
    const type = tags.get('TYPE') ?? 'unknown';
    if (['swap', 'LVM2_member', 'linux_raid_member'].includes(type)) continue;
    const aliases = Object.entries(TAGS).flatMap(([tag, word]) => {
      const value = tags.get(tag)?.replaceAll(/\\(.)/g, '$1');
      return value === undefined ? [] : [`${word}=${value}`, `/dev/disk/by-${word.toLowerCase()}/${value}`];
    });
    found.push({ ...one, type, aliases: [...one.aliases, ...aliases] });
  }
  return found;
}

/** The mounts with files in an fstab, without the root. */
export function fstabMounts(fstab: string, filesystems: readonly Filesystem[]): Mount[] {
  const unescapeField = (field: string) => field.replaceAll('\\040', ' ').replaceAll('"', '');
  const mounts = fstab.split('\n').flatMap((line) => {
    const [source = '', place = '', type = '', optionList = ''] = line
      .trim()
      .split(/[ \t]+/, 4)
      .map(unescapeField);
    const options = optionList.split(',');
    const isUnused = options.includes('noauto') && !options.includes('x-systemd.automount');
    if (source.startsWith('#') || VIRTUAL.test(type) || !place.startsWith('/') || isUnused) return [];
    return {
      place: posix.resolve(place),
      source: filesystems.find(({ aliases }) => aliases.includes(source)) ?? source,
      subvolume: options.find((option) => /^subvol(?:id)?=/.test(option)),
    };
  });
  return mounts.filter(({ place }) => place !== '/').slice(0, COUNT_MAX);
}
