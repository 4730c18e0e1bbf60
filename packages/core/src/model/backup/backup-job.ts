/**
 * Schemas of backup jobs: work that one host does with a repository or with an exported file. Also the schema of
 * `vm.json`, the description of a VM that every backup contains.
 */

import { z } from 'zod';
import { annotationsSchema, attributeSchema, nameSchema } from '../names.ts';
import { since } from '../since.ts';
import { consistencySchema } from '../snapshot/snapshot.ts';
import { bootIdentitySchema } from '../vm/boot.ts';
import { pinSchema, stateVersionSchema } from '../vm/built.ts';
import { VOLUMES_MAX, vmSpecSchema } from '../vm/vm.ts';
import { hardwareRevisionSchema } from '../vm/vm-io.ts';
import { vmNameSchema } from '../vm/vm-name.ts';
import { protectionSchema } from '../volume/protection.ts';
import {
  declaredVolumeSchema,
  fileSystemSchema,
  snapshotIdSchema,
  volumeSizeSchema,
  volumeUidSchema,
} from '../volume/volume.ts';
import { slicesSchema } from './backup-target.ts';
import { backupIdSchema } from './vm-backups.ts';

/** The fields that a backup stores about each of its volumes. */
export const savedVolumeFields = {
  name: nameSchema,
  sizeMib: volumeSizeSchema,
  fsType: fileSystemSchema,
  /** The name in its file system's label, if the volume was renamed since. */
  madeAs: nameSchema.optional(),
  /** MiB that were not empty. */
  dataMib: z.int().min(0).optional(),
};

/** The fields that a backup stores about its VM. */
const savedFields = {
  name: vmNameSchema,
  uid: z.string().max(64),
  spec: vmSpecSchema,
  /** For a guest in a host's `microvm.vms`: the attribute that names both. */
  guestAttribute: since(9, 'omit', attributeSchema.optional()),
  /** What the flake references of its build resolved to. */
  pins: z.array(pinSchema).max(32),
  /** Its data has the formats of this release of NixOS. */
  stateVersion: stateVersionSchema.optional(),
  /** The hardware revision that the VM was created with. */
  hardware: hardwareRevisionSchema.optional(),
  /** What identifies the virtual machine of an image-based VM, such as its machine type. */
  identity: bootIdentitySchema.optional(),
  /** The number of disks and shares in its flake or its modules that were not volumes. The backup lacks them. */
  otherDisks: z.int().min(1).optional(),
  /** The volumes that served images and shares of its own configuration. They follow those of the spec. */
  declared: z.array(declaredVolumeSchema).max(VOLUMES_MAX).optional(),
  /**
   * The volumes that had their own settings for replicas, snapshots or backups. A restore lists these settings, but
   * does not apply them.
   */
  protections: z
    .array(z.object({ ...protectionSchema.shape, volume: nameSchema }))
    .max(VOLUMES_MAX)
    .optional(),
  /** The volumes that were excluded from the backup, each with its position among all volumes of the VM. */
  excluded: z
    .array(z.object({ ...savedVolumeFields, position: z.int().min(0) }))
    .max(VOLUMES_MAX)
    .optional(),
  annotations: annotationsSchema.optional(),
  protected: z.literal(true).optional(),
};

/** `vm.json`: everything but the data that a new cluster needs to create the VM again. */
export const manifestSchema = z.object({
  format: z.literal(1),
  ...savedFields,
  cluster: z.string().max(64),
  /** The moment of the data, in ms since 1970. */
  atMs: z.number(),
  consistency: consistencySchema,
  /** The volumes whose data the backup contains, in the order of the spec. */
  volumes: z.array(z.object(savedVolumeFields)).max(VOLUMES_MAX),
});
/** `vm.json`. */
export type Manifest = z.infer<typeof manifestSchema>;
/** The part of `vm.json` from which a restore is planned. */
export type SavedVm = Pick<
  Manifest,
  | 'name'
  | 'uid'
  | 'spec'
  | 'guestAttribute'
  | 'volumes'
  | 'declared'
  | 'stateVersion'
  | 'hardware'
  | 'identity'
  | 'excluded'
  | 'annotations'
>;

/** All volumes that a saved VM had, in their order. An excluded one comes back without data. */
export function allVolumes({ volumes, excluded = [] }: Pick<SavedVm, 'volumes' | 'excluded'>): SavedVm['volumes'] {
  return excluded.reduce(
    (all, { position, ...volume }) => all.toSpliced(position, 0, { ...volume, dataMib: 0 }),
    volumes,
  );
}

/** The kinds of settings that a restore can leave out. Most are named after their flag. */
const LEFT_OUT_RULES = [
  'host',
  'require',
  'feature',
  'near',
  'apart',
  'at-most',
  'label',
  'max-loss',
  'failover',
  'vcpu',
  'forward',
  'pool',
  'mirror',
  'address',
  'network',
  'secret',
  'cdrom',
  'device',
  'share',
  'start',
] as const;

/**
 * The settings that a restore has left out, each with the reason and how to put it back. `start` means that a host has
 * the VM's data, but cannot run it.
 */
export const leftOutSchema = z
  .array(z.strictObject({ rule: z.enum(LEFT_OUT_RULES), message: z.string().max(1024) }))
  .max(LEFT_OUT_RULES.length);
/** One thing that a restore has left out. */
export type LeftOut = z.infer<typeof leftOutSchema>[number];

const replacesSchema = z.strictObject({
  name: vmNameSchema,
  uid: z.string(),
  /** Whether the VM starts once it has its data. */
  start: z.boolean(),
  /** The moment of the backup's data, in ms since 1970. */
  atMs: z.number(),
  /** The volumes that the job fills, with the names that they have in the backup. */
  volumes: z.array(z.strictObject({ uid: volumeUidSchema, name: nameSchema })).max(VOLUMES_MAX),
  /** Set once the job has stopped the VM. */
  hasStopped: z.literal(true).optional(),
});
/** The existing VM whose data a restore replaces. */
export type Replaces = z.infer<typeof replacesSchema>;

const cursorSchema = z.strictObject({ position: z.int().min(0), offset: z.int().min(0), bytes: z.int().min(0) });
/**
 * A position in a backup: the index of a volume (`position`) and a byte offset in it. `bytes` is the amount of data
 * before that position.
 */
export type Cursor = z.infer<typeof cursorSchema>;

/** How far a job is. `leftMs` is an estimate from its recent speed. */
export const progressSchema = z.strictObject({
  percent: z.number().min(0).max(100),
  leftMs: z.int().min(0).optional(),
  /** The bytes of volumes that all its attempts must read or write. Absent for work that counts none. */
  totalBytes: z.int().min(0).optional(),
  /** Where the check of a single backup resumes. */
  cursor: cursorSchema.optional(),
});
/** How far a job is. */
export type Progress = z.infer<typeof progressSchema>;

const retriesSchema = z.strictObject({
  /**
   * `failures` and `restarts` (of n3xd) count since an attempt last got further than the best progress so far, which is
   * in `bytes` and `percent`.
   */
  failures: z.int().min(0),
  restarts: z.int().min(0),
  bytes: z.int().min(0),
  percent: z.number(),
  /** The number of snapshots that the job was given to replace lost ones. */
  snapshots: z.int().min(0),
  /** Set if the last attempt could not read its backup, and no prune has been seen that may explain a second failure. */
  isUnreadable: z.literal(true).optional(),
});
/** Counts the failures and other setbacks of a job. */
export type Retries = z.infer<typeof retriesSchema>;

/** A backup job. It is named like a VM of its project: `j` and the Raft index that created it. */
export const backupJobSchema = z.strictObject({
  kind: z.literal('backup'),
  name: vmNameSchema,
  /** `prune` applies the retention of all schedules of a target. */
  type: z.enum(['backup', 'export', 'restore', 'import', 'test', 'verify', 'delete', 'prune', 'copy']),
  /** The Raft index that created it. */
  index: z.int().min(1),
  /** The host that does the work. */
  hostId: z.int().min(1),
  /** The name of that host, for display. */
  host: nameSchema,
  state: z.enum(['waiting', 'running', 'done', 'failed']),
  /** Absent for exports and imports. */
  target: nameSchema.optional(),
  /** The target that a copy reads. */
  source: nameSchema.optional(),
  /** The VM whose data it is about. Absent for work on a whole repository. */
  vm: vmNameSchema.optional(),
  /** The backup that it reads, or that it has made. */
  backup: backupIdSchema.optional(),
  /** The schedule that it works for, if any. */
  schedule: vmNameSchema.optional(),
  /** The VM as it was at the request. Dropped when the job ends. */
  saved: z.strictObject(savedFields).optional(),
  /** The snapshot that it reads the volumes from. Absent for a VM without volumes. */
  snapshot: snapshotIdSchema.optional(),
  /** Read and store everything, whatever earlier backups have. A prune frees unused data even if no backup expires. */
  full: z.literal(true).optional(),
  /** The VM that it creates, and whether that starts once it has its data. */
  creates: z
    .strictObject({
      name: vmNameSchema,
      uid: z.string(),
      start: z.boolean(),
      leftOut: leftOutSchema.optional(),
      /** Set if the VM is protected against deletion once it has its data. */
      protect: z.literal(true).optional(),
    })
    .optional(),
  /** In place of `creates`: the existing VM whose data it replaces. */
  replaces: replacesSchema.optional(),
  /** The uids of the new volumes that stay empty, because they are excluded from backups. */
  empty: z.array(volumeUidSchema).max(VOLUMES_MAX).optional(),
  /** How often its host has begun it. Each attempt counts, and so does each slice (part) of a check. */
  starts: z.int().min(0),
  /** Bytes of volumes that it has read or written. */
  bytes: z.int().min(0),
  /** Absent until its host knows how much there is to do, and after its end. */
  progress: progressSchema.optional(),
  /**
   * The progress of a `verify` job. The check of a single backup has two slices: the structure of the repository, and
   * the backup's data.
   */
  slices: slicesSchema.optional(),
  /** Absent until the job's first setback. */
  retries: retriesSchema.optional(),
  /** Present while it waits after a failure. */
  paused: z.strictObject({ atMs: z.number(), message: z.string().max(512) }).optional(),
  /** Its result, or why it failed. */
  message: z.string().max(512).optional(),
  createdAtMs: z.number(),
  endedAtMs: z.number().optional(),
  modifiedIndex: z.int(),
});
export type BackupJob = z.infer<typeof backupJobSchema>;

/** Whether a job has not ended yet. */
export function isActive({ state }: Pick<BackupJob, 'state'>): boolean {
  return state === 'waiting' || state === 'running';
}
