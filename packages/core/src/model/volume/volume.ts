/**
 * Volumes as the cluster records them: their properties, the host with the data, and the last writer.
 *
 * A stamp is a record next to a volume's image. It holds the epoch of the last VM that was started with the volume.
 */

import { z } from 'zod';
import { volumeMirrorSchema } from '../mirror/mirror.ts';
import { moveFailureSchema } from '../move/move.ts';
import { nameSchema } from '../names.ts';
import { since } from '../since.ts';
import { vmNameSchema } from '../vm/vm-name.ts';
import { type Declaration, declarationSchema } from './data-place.ts';
import { protectionSchema } from './protection.ts';

/** The pool that every host has: a directory next to the state of its VMs. */
export const DEFAULT_POOL = 'default';

/** File systems of a guest's disk. With `none`, the guest decides what is on it. */
export const diskFileSystemSchema = z.enum(['ext4', 'xfs', 'btrfs', 'ext2', 'ext3', 'vfat', 'none']);
/**
 * What a volume holds: a disk with one of these file systems, or the files of a share. That is a `folder`, or in data of
 * earlier releases a `share`: an ext4 image, which its host unpacks into a folder. No spec can ask for these two.
 */
export const fileSystemSchema = since(9, 'refuse', z.enum([...diskFileSystemSchema.options, 'share', 'folder']), [
  'folder',
]);
export type FileSystem = z.infer<typeof fileSystemSchema>;

/** Whether a volume holds the files of a share, and no disk. */
export function holdsFiles(fsType: string | undefined): fsType is 'share' | 'folder' {
  return fsType === 'share' || fsType === 'folder';
}

/**
 * How a host gets a folder at one moment. `btrfs` and `zfs`: by a snapshot of its file system. `reflinks` and `copy`: by
 * a second tree in the pool, which shares the folder's blocks or takes as much space again.
 */
export const folderWaySchema = z.enum(['btrfs', 'zfs', 'reflinks', 'copy']);
/** How a host gets a folder at one moment. */
export type FolderWay = z.infer<typeof folderWaySchema>;

/** Size of a volume in MiB. A folder has no limit, and its size follows its content. */
export const volumeSizeSchema = z
  .int()
  .min(1)
  .max(64 * 1_048_576);

/** Maximum number of volumes that one log entry can create, since their numbers have four digits. */
export const NEW_VOLUMES_MAX = 10_000;

/** Unique id of a volume: `v`, the Raft index that created it, and its number at that index. */
export const volumeUidSchema = z.string().regex(/^v\d{1,16}-\d{1,4}$/, 'the uid of a volume is like v1042-0');

/** Unique id of a snapshot: `s` and the Raft index that requested it. */
export const snapshotIdSchema = z.string().regex(/^s\d{1,16}$/, 'the id of a snapshot is like s1042');

/** Where a volume gets its first data from. */
export const volumeOriginSchema = z.discriminatedUnion('type', [
  /** `uid` is the volume's uid in the snapshot. */
  z.strictObject({ type: z.literal('snapshot'), snapshot: snapshotIdSchema, uid: volumeUidSchema }),
  /**
   * The data comes from a backup or a file: the job that reads it creates the image, and the host only waits. The
   * volumes of a lost cluster have this type too.
   */
  z.strictObject({
    type: z.literal('outside'),
    /** MiB of data that it gets, if known. */
    dataMib: z.int().min(0).optional(),
  }),
  /** A new volume without a VM. Its host creates it. */
  z.strictObject({ type: z.literal('empty') }),
]);

/** Where a volume got its first data from, for display. `name` names the snapshot, image or VM, or is a backup's short id. */
export const volumeSourceSchema = z.strictObject({
  type: z.enum(['snapshot', 'replica', 'backup', 'file', 'image', 'clone']),
  name: z.string().max(64).optional(),
});
/** Where a volume got its first data from. */
export type VolumeSource = z.infer<typeof volumeSourceSchema>;

/** Where the data of a volume is. */
export const volumePlaceSchema = z.strictObject({
  hostId: z.int().min(1),
  /** Name of that host for display, kept even when the host has left the cluster. */
  host: nameSchema,
  /** Raft index since which the data has been there. */
  since: z.int().min(1),
  /** Raft index at which the move that brought it there, or into its pool, began; absent for data that was created there. */
  move: z.int().min(1).optional(),
  /** Set if it was moved there by itself, while it had no VM. */
  alone: z.literal(true).optional(),
});
/** Where the data of a volume is. */
export type VolumePlace = z.infer<typeof volumePlaceSchema>;

/** A move of a volume to another pool of its host, which reserves space there. */
export const poolMoveSchema = z.strictObject({
  /** Raft index at which its present copy began. */
  index: z.int().min(1),
  pool: nameSchema,
  /**
   * `copy`: the old image still holds the volume. `switch`: the old or the new image may hold it, and only the host
   * knows which.
   */
  step: z.enum(['copy', 'switch']),
  /** As last reported. */
  copiedBytes: z.int().min(0).optional(),
  /** How often it has gone back from the step `switch` to `copy`. */
  switches: z.int().min(1).optional(),
});
/** A move of a volume to another pool of its host. */
export type PoolMove = z.infer<typeof poolMoveSchema>;

const commonVolumeFields = {
  uid: volumeUidSchema,
  name: nameSchema,
  sizeMib: volumeSizeSchema,
  fsType: fileSystemSchema,
  pool: nameSchema,
  /** The name that it was created with, which its file system's label still has. Set only if it was renamed since. */
  madeAs: nameSchema.optional(),
  /** Set if it serves an image or a share of the guest's own configuration. */
  declared: declarationSchema.optional(),
  /** Where its data is. Absent until a host is chosen. */
  place: volumePlaceSchema.optional(),
  /** Where the old copy is after a move. It is kept until a VM has run with the new one. */
  former: volumePlaceSchema.optional(),
  /** Whether its image exists. It is created only once. After that, only the host in `place` may start a VM with it. */
  created: z.boolean(),
  /** The epoch of its last writer: the highest epoch known to be in its stamp. 0 before the first writer. */
  writer: z.int().min(0),
  /** Disk space it uses on its host, in bytes, as last reported. */
  usedBytes: z.int().min(0).optional(),
  /** Set by hosts of the last release while the image of a share is nearly full. */
  isNearlyFull: z.literal(true).optional(),
  /** For a folder, as last reported. */
  way: folderWaySchema.optional(),
  /** Set while its host finds no image of it in a pool that works. */
  missing: z.literal(true).optional(),
  /** The identity of its history; see {@link lineOf}. Absent when that is its uid. */
  line: volumeUidSchema.optional(),
  /**
   * Where its first data is to come from. Set until its host has reported the image. Meanwhile it counts as created,
   * but no VM starts with it.
   */
  origin: volumeOriginSchema.optional(),
  /** Where its first data came from, for display. Set when `origin` is removed. */
  madeFrom: volumeSourceSchema.optional(),
  /** Set until its host has enlarged the image to `sizeMib`. */
  growing: z.literal(true).optional(),
  /** Why its host cannot restore or grow it. The host keeps trying. */
  problem: z.string().max(256).optional(),
  /** Its settings for replicas, snapshots and backups. Absent when all have their default. */
  protection: protectionSchema.optional(),
  /** Set for a volume in a mirrored pool, once its mirror is planned. */
  mirror: volumeMirrorSchema.optional(),
  /** Set while it moves to another pool. */
  poolMove: poolMoveSchema.optional(),
  /** Why its last move to another pool has failed. */
  poolMoveFailure: z.strictObject({ pool: nameSchema, message: z.string().max(256) }).optional(),
};

export const vmVolumeSchema = z.strictObject({
  ...commonVolumeFields,
  /** Whether it is kept when the VM is deleted. Absent when it is not. */
  keep: z.literal(true).optional(),
});
export type VmVolume = z.infer<typeof vmVolumeSchema>;

/** What is needed to create a declared volume, for a backup or a clone. */
export const declaredVolumeSchema = vmVolumeSchema
  .pick({ name: true, sizeMib: true, fsType: true, pool: true })
  .extend({ declared: declarationSchema });
/** What is needed to create a declared volume. */
export type DeclaredVolume = z.infer<typeof declaredVolumeSchema>;

/** A transfer of data between a VM's places and its volumes. */
export const volumeTransferSchema = z.strictObject({
  /** `adopt`: into the volumes. `release`: back into the directory. */
  type: z.enum(['adopt', 'release']),
  /** Raft index of the request. */
  index: z.int().min(1),
  volumes: z.array(volumeUidSchema),
  /** Set if the data stays where it lies, and the guest runs on. Otherwise the guest is stopped meanwhile. */
  isInPlace: z.literal(true).optional(),
  /** Set if a user has said that nobody else uses these folders. */
  isExclusive: z.literal(true).optional(),
});
/** A transfer of data between a VM's places and its volumes. */
export type VolumeTransfer = z.infer<typeof volumeTransferSchema>;

/** The reason in the status of a VM whose guest is stopped for a transfer. */
export const TRANSFERRING = 'TransferringData';

/**
 * A move of a volume without a VM. The new host copies it. The volume counts as on its old host until the copy is
 * complete.
 */
export const volumeMoveSchema = z.strictObject({
  /** Raft index at which the move began. Identifies it among all moves of the volume. */
  index: z.int().min(1),
  /** The host that reserves space for it. */
  targetId: z.int().min(1),
  /** Wall clock of the start, for display. */
  sinceMs: z.number(),
  /** Bytes that the target has copied, as last reported. Absent before the first report. */
  copiedBytes: z.int().min(0).optional(),
  /** Why the last attempt failed. n3x tries again. */
  problem: z.string().max(256).optional(),
});
/** A move of a volume without a VM. */
export type VolumeMove = z.infer<typeof volumeMoveSchema>;

/** A volume without a VM: it was kept when its VM was deleted or it was detached, or it is being deleted. */
export const storedVolumeSchema = z.strictObject({
  kind: z.literal('volume'),
  ...commonVolumeFields,
  /** Name of its last VM. */
  formerVm: vmNameSchema,
  /** Set if it never had a VM. `formerVm` is then its own name, with its project. */
  standalone: z.literal(true).optional(),
  /** Set once its last VM is gone, so that a VM called `formerVm` is another one. Absent before command format 9. */
  vmDeleted: z.literal(true).optional(),
  modifiedIndex: z.int(),
  createdAtMs: z.number(),
  /** Set until its host has removed it. */
  deleting: z.literal(true).optional(),
  /** Set while another host copies it. */
  moving: volumeMoveSchema.optional(),
  /** Why its last move failed. Cleared when it moves again. */
  moveFailure: moveFailureSchema.optional(),
  /** The line (see {@link lineOf}) of the empty volume that `vm recreate-volumes` has put in its place. */
  recreatedAs: volumeUidSchema.optional(),
  /** Set when a failover or a restore replaced it with older data. It has what was written after that. */
  replaced: z
    .strictObject({
      by: z.enum(['failover', 'restore']),
      /** Absent for a backup. */
      snapshot: snapshotIdSchema.optional(),
      /** Wall clock of the older data. The writes after this time are only in this volume. */
      afterMs: z.number(),
      /** Set if a failover has lost writes: the wall clock of the last one that may be among them. */
      untilMs: z.number().optional(),
    })
    .optional(),
});
/** A volume without a VM. */
export type StoredVolume = z.infer<typeof storedVolumeSchema>;

/** Whether a detached volume comes from the VM that has this name now, and not from an earlier VM of that name. */
export function comesFrom(
  { formerVm, standalone, vmDeleted }: Pick<StoredVolume, 'formerVm' | 'standalone' | 'vmDeleted'>,
  vm: string,
): boolean {
  return formerVm === vm && (standalone ?? vmDeleted) === undefined;
}

/** Everything a host needs to create a volume or find it. */
export interface HostVolume {
  readonly uid: string;
  readonly name: string;
  readonly pool: string;
  readonly sizeMib: number;
  readonly fsType: FileSystem;
  readonly declared?: Declaration | undefined;
}

/** A volume that a VM should start with. */
export interface AttachedVolume extends HostVolume {
  /** The lowest epoch that must be stamped next to the data. */
  readonly writer: number;
  /** Name in its file system's label, if that is not its own name. */
  readonly madeAs?: string;
  /** Name of its mirror, if it has one. */
  readonly mirror?: string;
}

/**
 * Longest label by file system: mke2fs(8), mkfs.xfs(8), mkfs.btrfs(8). None for vfat, whose labels are upper case only.
 */
const LABEL_LENGTH_MAX: Partial<Record<FileSystem, number>> = { ext2: 16, ext3: 16, ext4: 16, xfs: 12, btrfs: 255 };

/** The file system label of a volume; undefined when its name is too long for one. */
export function fileSystemLabel(name: string, fsType: FileSystem): string | undefined {
  return name.length <= (LABEL_LENGTH_MAX[fsType] ?? 0) ? name : undefined;
}

/** Smallest size in MiB that mkfs.xfs (since xfsprogs 5.19) and mkfs.btrfs accept. */
const SMALLEST_MIB: Partial<Record<FileSystem, number>> = { xfs: 300, btrfs: 109 };

/** Returns an error message if a new volume is too small for its file system. */
export function tooSmall({
  name,
  sizeMib,
  fsType,
}: Pick<HostVolume, 'name' | 'sizeMib' | 'fsType'>): string | undefined {
  const minMib = SMALLEST_MIB[fsType] ?? 0;
  return sizeMib >= minMib ? undefined : `volume ${name} has ${sizeMib}M, but ${fsType} needs at least ${minMib}M`;
}

/** The volume with a new name. Its file system keeps the label that it was created with. */
export function renamedVolume<T extends VmVolume>(volume: T, name: string): T {
  const next: T = { ...volume, name, madeAs: volume.madeAs ?? volume.name };
  if (next.madeAs === name) delete next.madeAs;
  return next;
}

/** Returns a volume's fields without its move to another pool, which a replacement volume must not inherit. */
export function withoutPoolMove<T extends VmVolume>({ poolMove: _m, poolMoveFailure: _f, ...rest }: T) {
  return rest;
}

/**
 * The identity of a volume's history. A restore or a failover gives a VM a new volume with a new uid. The new volume
 * continues the line of the old one, and so has its snapshots. Each line has at most one volume.
 */
export function lineOf({ uid, line }: Pick<VmVolume, 'uid' | 'line'>): string {
  return line ?? uid;
}

/** The uid of the `number`-th volume that the entry at `index` creates. */
export function volumeUid(index: number, number: number): string {
  return `v${index}-${number}`;
}

/** The Raft index that created the volume. */
export function createdIndexOf(uid: string): number {
  return Number(uid.slice(1, uid.indexOf('-')));
}

/**
 * Returns the MiB of data in a volume, as last reported or as its restore expects. If neither is known, the volume
 * counts as full.
 */
export function usedMib({ usedBytes, sizeMib, origin }: Pick<VmVolume, 'usedBytes' | 'sizeMib' | 'origin'>): number {
  const expected = origin?.type === 'outside' ? origin.dataMib : undefined;
  return Math.min(sizeMib, expected ?? Math.ceil((usedBytes ?? Number.POSITIVE_INFINITY) / 1_048_576));
}

/** The size of a folder with this much content. A shared one takes no room in a pool, because n3x never copies it there. */
export function folderMib({ declared }: Pick<VmVolume, 'declared'>, usedBytes: number): number {
  return declared?.isShared === true ? 1 : Math.min(64 * 1_048_576, Math.max(1, Math.ceil(usedBytes / 1_048_576)));
}

/** Whether a host other than this one has, or may have, its data. */
export function isElsewhere(volume: Pick<VmVolume, 'created' | 'place'>, hostId: number): boolean {
  return volume.created && volume.place?.hostId !== hostId;
}
