/**
 * The storage of the trial with guests, as shell commands. Both hosts have the pool `default` on their spare disk. The pool
 * `mixed` is there on n2 too, but is a directory on n1.
 */
import { type BlockType, LOAD_MODULES } from './storage.ts';

/** What n3x says while a host's storage is absent, and the command that takes it one step further. */
export type Remedy = readonly [says: RegExp, command: string];

/** One type of storage. */
export interface Layout {
  /** The keys of a pool. */
  keys(pool: 'default' | 'mixed'): string;
  /** Makes the storage of a host, and the directories of its block pools. */
  readonly make: { readonly n1: string; readonly n2: string };
  /** The steps after a boot of n2. */
  readonly remedies: readonly Remedy[];
  /** Whether the directories of the pools come and go with the storage. */
  readonly hasDirectories: boolean;
  /** Prints the bytes that `mixed` takes. */
  readonly used: string;
  /** Leaves `mixed` less than a MiB, and undoes that. */
  readonly fill: string;
  readonly free: string;
  /** Lists all devices. */
  readonly list: string;
}

const ZPOOL = `${LOAD_MODULES.zfs}; zpool create -m none -O compression=on tank /dev/vdb`;
const ENCRYPTED = '-o encryption=on -o keyformat=raw -o keylocation=file:///etc/zfs/key';

/** Without compression, zeros take room. */
function dataset(pool: string, compression: 'on' | 'off'): string {
  return `zfs create -o mountpoint=/srv/${pool} -o volmode=dev -o compression=${compression} tank/n3x/${pool}`;
}

/** The offset hides the volume group until this has run, as a disk with LUKS would. */
const OPEN_DISK = `${LOAD_MODULES['lvm-thin']}
  dmsetup create disk --table "0 $(($(blockdev --getsz /dev/vdb) - 8192)) linear /dev/vdb 8192"`;
const GROUP = `${OPEN_DISK}; vgcreate lab-vg /dev/mapper/disk`;

function thinPool(pool: string, size: string): string {
  return `lvcreate --type thin-pool --size ${size} --name ${pool} lab-vg; mkdir -p /srv/${pool}`;
}

/** On ZFS, n2 is encrypted. LVM has its default extents of 4 MiB. */
export const LAYOUTS: Readonly<Record<BlockType, Layout>> = {
  zfs: {
    keys: (pool) => `type = "zfs"\ndataset = "tank/n3x/${pool}"`,
    make: {
      n1: `${ZPOOL}; zfs create tank/n3x; ${dataset('default', 'on')}`,
      n2: `${ZPOOL}; head -c 32 /dev/urandom >/etc/zfs/key; zfs create ${ENCRYPTED} tank/n3x
        ${dataset('default', 'on')}; ${dataset('mixed', 'off')}`,
    },
    remedies: [
      [/the kernel module of ZFS is not loaded/, LOAD_MODULES.zfs],
      [/is not imported: run zpool import tank/, 'zpool import tank'],
      [/is not loaded: run zfs load-key tank\/n3x,/, 'zfs load-key tank/n3x'],
      [/is not mounted at \/srv\/mixed: run zfs mount/, 'zfs mount -a'],
    ],
    hasDirectories: true,
    used: 'zpool sync; zfs list -H -p -o used tank/n3x/mixed',
    // At a quota, ZFS reports another error than in a full pool.
    fill: 'zpool sync; zfs set quota=$(($(zfs list -H -p -o used tank/n3x/mixed) + 262144)) tank/n3x/mixed',
    free: 'zfs set quota=none tank/n3x/mixed',
    list: 'zfs list -t all -o name',
  },
  'lvm-thin': {
    keys: (pool) => `type = "lvm-thin"\nthin_pool = "lab-vg/${pool}"`,
    make: {
      n1: `${GROUP}; ${thinPool('default', '3g')}`,
      // A VM that returns needs room beside its former copy, which may not be deleted yet.
      n2: `${GROUP}; ${thinPool('default', '3g')}; ${thinPool('mixed', '192m')}`,
    },
    remedies: [[/has no volume group lab-vg: attach its disks/, OPEN_DISK]],
    hasDirectories: false,
    used: `lvs --noheadings --units b --nosuffix -o lv_size,data_percent lab-vg/mixed | awk '{ printf "%d", $1 * $2 / 100 }'`,
    // The last write fails after the kernel has waited a minute for room.
    fill: `lvcreate --thin --virtualsize 224m --name filler lab-vg/mixed
      ! dd if=/dev/zero of=/dev/lab-vg/filler bs=1M oflag=direct`,
    free: 'lvextend --size +128m lab-vg/mixed',
    list: 'lvs -o name',
  },
};
