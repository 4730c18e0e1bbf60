/**
 * Schemas of the log commands about volumes. `name` is usually the name of the VM. A "stamp" is the epoch that a host
 * stores next to a volume's data when a VM writes to it. A command with `ifModifiedIndex` is refused if the VM has
 * changed since that index.
 */

import { z } from 'zod';
import { nameSchema } from '../../model/names.ts';
import { since } from '../../model/since.ts';
import { volumeSchema } from '../../model/vm/vm.ts';
import { vmNameSchema } from '../../model/vm/vm-name.ts';
import { PLACES_MAX, volumePathSchema } from '../../model/volume/data-place.ts';
import { foundVolumeListSchema, keptVolumesSchema } from '../../model/volume/found-volumes.ts';
import { protectionChangesSchema } from '../../model/volume/protection.ts';
import { folderWaySchema, volumeSizeSchema, volumeUidSchema } from '../../model/volume/volume.ts';
import { epoch, hostId, uid } from '../command-fields.ts';

const counter = z.uint32();
const problem = z.string().max(256).optional();

export const VOLUME_COMMANDS = [
  /**
   * The host has created volumes for a VM that is assigned to it at this epoch. It may start the VM only after this.
   */
  z.strictObject({
    type: z.literal('volumesCreated'),
    hostId,
    name: vmNameSchema,
    uid,
    epoch,
    volumes: z.array(volumeUidSchema).min(1).max(16),
  }),
  /**
   * A host reports the epochs stamped next to its volumes, and their disk usage. Reports about volumes that are placed
   * elsewhere are ignored.
   */
  z.strictObject({
    type: z.literal('volumeReport'),
    hostId,
    reports: z
      .array(
        z.strictObject({
          uid: volumeUidSchema,
          epoch: z.int().min(0),
          usedBytes: z.int().min(0),
          /** From hosts of the last release. */
          isNearlyFull: z.literal(true).optional(),
          /** Set for a folder, also if the log still knows it as the image of a share. */
          way: since(9, 'omit', folderWaySchema.optional()),
          /** Set while the host finds no image of the volume. */
          missing: z.literal(true).optional(),
        }),
      )
      .min(1)
      .max(256),
  }),
  /**
   * A host reports that it has the files of a VM that is assigned to no host. The host was removed from the cluster,
   * and has joined again with the same name.
   */
  z.strictObject({ type: z.literal('vmDataFound'), hostId, name: vmNameSchema, uid }),
  /**
   * A host has built or started a VM for log entries that a recovery of the cluster has lost. The generations and
   * `restarts` are the values on its disk.
   */
  z.strictObject({
    type: z.literal('vmChangesLost'),
    hostId,
    name: vmNameSchema,
    uid,
    /**
     * The VM's generation that the host has compared its disk with. The command is ignored if the VM has another by
     * now.
     */
    ifGeneration: z.int(),
    builtGeneration: counter,
    startedGeneration: counter,
    restarts: counter,
    /** The volumes that the guest has used. Set only if they differ from the VM's record. */
    volumes: foundVolumeListSchema.optional(),
  }),
  /**
   * After `vmChangesLost` has reported different volumes, a user decides which ones the VM keeps. The result lists the
   * others, which stay detached, in `kept`.
   */
  z.strictObject({
    type: z.literal('vmResolveVolumes'),
    name: vmNameSchema,
    keep: keptVolumesSchema,
    ifModifiedIndex: z.int().optional(),
  }),
  /** The host has deleted a volume without a VM, or the old copy of a moved volume. */
  z.strictObject({ type: z.literal('volumeRemoved'), hostId, uid: volumeUidSchema }),
  /** A user deletes a volume without a VM. */
  z.strictObject({ type: z.literal('volumeDelete'), uid: volumeUidSchema }),
  /** A user replaces volumes of a VM with empty ones: all of them, or only the named ones. */
  z.strictObject({
    type: z.literal('volumeRecreate'),
    name: vmNameSchema,
    ifModifiedIndex: z.int().optional(),
    volumes: z.array(nameSchema).max(16).optional(),
  }),
  /** Attaches a volume without a VM to an existing VM. `as` gives it another name. */
  z.strictObject({
    type: z.literal('volumeAttach'),
    name: vmNameSchema,
    uid: volumeUidSchema,
    as: nameSchema.optional(),
    mountPoint: volumeSchema.shape.mountPoint,
    ifModifiedIndex: z.int().optional(),
  }),
  /** Creates a new volume for an existing VM, empty or from an image. */
  z.strictObject({
    type: z.literal('volumeCreate'),
    name: vmNameSchema,
    volume: volumeSchema.omit({ from: true }),
    ifModifiedIndex: z.int().optional(),
  }),
  /**
   * Creates an empty volume without a VM. `name` is the volume's name, including its project. The result has its `uid`.
   */
  z.strictObject({
    type: z.literal('volumeCreateDetached'),
    name: vmNameSchema,
    ...volumeSchema.pick({ sizeMib: true, fsType: true, pool: true }).shape,
    host: nameSchema.optional(),
  }),
  /** Detaches a volume from its VM. The data stays where it is. */
  z.strictObject({ type: z.literal('volumeDetach'), uid: volumeUidSchema, ifModifiedIndex: z.int().optional() }),
  /** A user moves a volume without a VM to another host. */
  z.strictObject({ type: z.literal('volumeMove'), uid: volumeUidSchema, host: nameSchema }),
  /** A user cancels a move to another host or pool. Changes nothing when the volume is no longer moving. */
  z.strictObject({ type: z.literal('volumeMoveCancel'), uid: volumeUidSchema }),
  /** The target of a volume's move reports its progress. */
  z.strictObject({
    type: z.literal('volumeMoveCopying'),
    hostId,
    uid: volumeUidSchema,
    /** Raft index at which the move began. */
    index: z.int(),
    copiedBytes: z.int().min(0),
    /** The current problem. The target tries again. */
    problem: z.string().max(256).optional(),
  }),
  /** The target has a complete copy of the volume, or cannot get one. Only a complete copy moves the volume. */
  z.strictObject({
    type: z.literal('volumeMoveCopied'),
    hostId,
    uid: volumeUidSchema,
    /** Raft index at which the move began. */
    index: z.int(),
    /** The epoch stamped next to the copy. */
    epoch: z.int().min(0),
    failure: z.string().max(256).optional(),
  }),
  /** A user moves a volume to another pool of its host. Its VM may be running. */
  z.strictObject({ type: z.literal('volumePoolMove'), uid: volumeUidSchema, pool: nameSchema }),
  /**
   * The host reports on the copy for a move to another pool. `whole`: the copy is complete, and the host asks for
   * permission to switch to it. `unswitched`: the copy was removed without being used.
   */
  z.strictObject({
    type: z.literal('volumePoolCopy'),
    hostId,
    uid: volumeUidSchema,
    /** Raft index at which this copy began. */
    index: z.int(),
    news: z.enum(['progress', 'whole', 'failed', 'unswitched']),
    copiedBytes: z.int().min(0).optional(),
    failure: problem,
  }),
  /** The host has the volume in another pool, since the move that began at `index`. */
  z.strictObject({
    type: z.literal('volumePoolMoved'),
    hostId,
    uid: volumeUidSchema,
    index: z.int().min(1),
    pool: nameSchema,
  }),
  /**
   * A user turns existing images and shares of a VM into volumes. The result has the transfer's index in `transfer`.
   */
  z.strictObject({
    type: z.literal('vmAdoptVolumes'),
    name: vmNameSchema,
    /** `mib` is the size of an image or the content of a share, as the VM's host has measured it. */
    places: z.array(z.strictObject({ path: volumePathSchema, mib: volumeSizeSchema })).max(PLACES_MAX),
    pool: nameSchema.optional(),
    /** Before format 9: the size of each share's image. */
    shareMib: volumeSizeSchema.optional(),
    /** Whether others use these folders too. Default: only those that may be the host's are `shared`. */
    use: since(9, 'refuse', z.enum(['shared', 'exclusive']).optional()),
    /** In place of `places`: `all` of the guest's own places, or the `rest` that its host has not just refused. */
    own: since(9, 'refuse', z.enum(['all', 'rest']).optional()),
  }),
  /** The host has converted all data of the transfer that began at `index`, or gives up with `failure`. */
  z.strictObject({
    type: z.literal('vmVolumesTransferred'),
    hostId,
    name: vmNameSchema,
    index: z.int(),
    failure: z.string().max(512).optional(),
    /** For a transfer in place: the volume that has failed, or else the size of each. */
    refused: since(9, 'omit', volumeUidSchema.optional()),
    sizes: since(
      9,
      'omit',
      z
        .array(z.strictObject({ uid: volumeUidSchema, mib: volumeSizeSchema }))
        .max(16)
        .optional(),
    ),
  }),
  /** A user enlarges a volume. Its VM may be running. */
  z.strictObject({ type: z.literal('volumeGrow'), uid: volumeUidSchema, sizeMib: volumeSizeSchema }),
  /** A user changes a volume's settings for replicas, scheduled snapshots and backups. */
  z.strictObject({ type: z.literal('volumeSet'), uid: volumeUidSchema, changes: protectionChangesSchema }),
  /**
   * The host has filled the image of a volume from its `origin`, or says in `problem` why it could not. A VM may start
   * with the volume only after this.
   */
  z.strictObject({ type: z.literal('volumeRestored'), hostId, uid: volumeUidSchema, problem }),
  /** The host has enlarged the image to this size, or says in `problem` why it could not. */
  z.strictObject({ type: z.literal('volumeGrown'), hostId, uid: volumeUidSchema, sizeMib: volumeSizeSchema, problem }),
] as const;

type AnyVolumeCommand = z.infer<(typeof VOLUME_COMMANDS)[number]>;
/** Any of these commands, or the one with the given type. */
export type VolumeCommand<T extends AnyVolumeCommand['type'] = AnyVolumeCommand['type']> = Extract<
  AnyVolumeCommand,
  { type: T }
>;
