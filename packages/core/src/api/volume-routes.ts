/** Routes of volumes; `routes.ts` joins them with all others. */

import { z } from 'zod';
import { mirrorEngineSchema } from '../model/mirror/mirror.ts';
import { nameSchema } from '../model/names.ts';
import { volumeSchema } from '../model/vm/vm.ts';
import { vmNameSchema } from '../model/vm/vm-name.ts';
import { declarationSchema } from '../model/volume/data-place.ts';
import { keptVolumesSchema } from '../model/volume/found-volumes.ts';
import { protectionChangesSchema, protectionSchema } from '../model/volume/protection.ts';
import { fileSystemSchema, volumeSizeSchema, volumeSourceSchema } from '../model/volume/volume.ts';
import { noteShape } from './note-schemas.ts';
import { replacedViewSchema, replicasViewSchema } from './replica-schemas.ts';
import { routeTable } from './route.ts';
import { CHANGE, LIST, READ } from './route-errors.ts';
import {
  changeQuerySchema,
  changeResponseSchema,
  listQuerySchema,
  listSchema,
  poolViewSchema,
  readQuerySchema,
  vmChangeResponseSchema,
  vmDeleteQuerySchema,
} from './schemas.ts';

/** How users refer to a volume: by uid, by `VM.NAME`, by `VM-NAME`, or by name alone when that is unique. */
export const volumeRefSchema = z
  .string()
  .regex(/^[a-z0-9][a-z0-9.-]{0,159}$/, 'name a volume by its uid, by VM.NAME, by VM-NAME, or by its name');

/**
 * The state of a volume. `planned`: not created yet. `attached`: belongs to a VM. `kept`: belongs to no VM any more.
 * `moving`: kept, and being copied to another host. `deleting`: its host has yet to remove it. `lost`: its host was
 * removed from the cluster, and the data with it; or it has no VM, and its host does not find it.
 */
export const volumeStateSchema = z.enum(['planned', 'attached', 'kept', 'moving', 'deleting', 'lost']);

/** A volume as clients see it. */
export const volumeViewSchema = z.object({
  uid: z.string(),
  name: z.string(),
  state: volumeStateSchema,
  vm: z.string().nullable(),
  /** For a volume without a VM: its last VM, which may still exist. */
  formerVm: z.string().nullable(),
  /** Set if it never had a VM. `formerVm` is then its own name, with its project. */
  standalone: z.literal(true).optional(),
  /** Set if its last VM is gone. A VM with that name is another one. */
  vmDeleted: z.literal(true).optional(),
  /** The host that has its data, or will have it. */
  host: z.string().nullable(),
  /** Whether that host is reachable. */
  reachable: z.boolean(),
  pool: z.string(),
  sizeMib: z.int(),
  fsType: fileSystemSchema,
  /**
   * Set if the guest's own Nix configuration declares an image or a share, and this volume provides it or did so
   * before.
   */
  declared: declarationSchema.optional(),
  /** Disk space it uses on its host, in bytes, as last reported. */
  usedBytes: z.int().nullable(),
  /** Epoch of the last VM that wrote to it; 0 until a VM has started with it. A restored volume has data even at 0. */
  writer: z.int(),
  /**
   * The snapshot, replica, backup, file, image or cloned VM that its first data came from. Absent when none is known.
   */
  madeFrom: volumeSourceSchema.optional(),
  /** Raft index since which the data has been on this host. */
  since: z.int().nullable(),
  /** The previous host, while it still has the old copy; otherwise null. */
  copiedFrom: z.string().nullable(),
  /** The current move of a volume without a VM; null when it is not moving. */
  move: z
    .object({
      /** The new host, which copies the data. */
      to: z.string(),
      /** Bytes copied so far, as last reported. */
      copiedBytes: z.int(),
      /** Why the last attempt failed, or null. n3x tries again. */
      problem: z.string().nullable(),
    })
    .nullable(),
  /** Set while it moves to another pool of its host. `switch` is the last step, which cannot be cancelled. */
  poolMove: z.object({ to: z.string(), step: z.enum(['copy', 'switch']), copiedBytes: z.int() }).optional(),
  /** Why the last move failed; null when it succeeded, or when there was none. */
  moveFailure: z.string().nullable(),
  /** Whether it outlives its VM. */
  keep: z.boolean(),
  /**
   * The id of its line: a volume and the volumes that replace it in restores or failovers share one line, and so their
   * snapshots. It is the uid of the first of them. Absent if this volume replaced none.
   */
  line: z.string().optional(),
  /** Set until its host has made it from a snapshot, a backup or a file. */
  restoring: z.object({ snapshot: z.string().nullable(), problem: z.string().nullable() }).optional(),
  /** Set until its host has enlarged the image to `sizeMib`. */
  growing: z.object({ problem: z.string().nullable() }).optional(),
  /** Set when a failover or a restore has replaced it. */
  replaced: replacedViewSchema.optional(),
  /** The line of the empty volume that `vm recreate-volumes` has put in its place. */
  recreatedAs: z.string().optional(),
  /** Its own settings for replicas, scheduled snapshots and backups. Absent when all have their default. */
  protection: protectionSchema.optional(),
  /** Its scheduled snapshots, and which are kept, as in `24h,7d`. Absent when it has no schedule. */
  schedule: z.object({ everySeconds: z.int(), keep: z.string(), problem: z.string().nullable() }).optional(),
  /** The replicas of its VM. Absent when the VM is not replicated. */
  replicas: replicasViewSchema.optional(),
  /** Set for a volume in a mirrored pool. `peer` has the second image of DRBD, and can take over while it is `inSync`. */
  mirror: z
    .object({
      name: z.string(),
      engine: mirrorEngineSchema,
      peer: z.object({ host: z.string(), inSync: z.boolean(), reachable: z.boolean() }).nullable(),
      /** The host that is about to replace the peer. */
      nextPeer: z.string().optional(),
      /** DRBD: when the last full comparison of both images ended, in ms since 1970. */
      comparedAtMs: z.number().optional(),
      /** DRBD: the progress of the current comparison. */
      comparedMib: z.int().optional(),
      /** DRBD: the difference that a comparison found on `host`. It stays until a full comparison finds none. */
      difference: z.object({ atMs: z.number(), kib: z.int(), host: z.string(), isRepaired: z.boolean() }).optional(),
      /** The TCP port of DRBD. */
      port: z.int().nullable(),
      problems: z.array(z.object({ host: z.string(), problem: z.string() })),
    })
    .optional(),
  /** Number of its snapshots, without replicas. Absent when it has none. */
  snapshots: z.int().optional(),
});
/** A volume as clients see it. */
export type VolumeView = z.infer<typeof volumeViewSchema>;

/**
 * A pool as all users of volumes see it. It omits size and usage, which would reveal information about other projects.
 */
export const publicPoolSchema = poolViewSchema
  .pick({ name: true, can: true, failure: true, replicateSeconds: true, replicas: true })
  .extend({ host: z.string() });
/** A pool as all users of volumes see it. */
export type PublicPool = z.infer<typeof publicPoolSchema>;

const refParams = z.strictObject({ ref: volumeRefSchema });

/** Response to a change of a volume's owner. */
export const volumeChangeResponseSchema = z.object({
  /** The volume after the change; null when it no longer exists because it was never created. */
  volume: volumeViewSchema.nullable(),
  changed: z.boolean(),
  index: z.int(),
  ...noteShape,
});

const volumeCreateResponseSchema = volumeChangeResponseSchema.extend({
  /**
   * Notes that say which protections of the VM's data end because of the new volume. They are separate from `notes`,
   * because n3xctl infers from `notes` that the VM runs.
   */
  ended: z.object(noteShape).optional(),
});

/** The routes by operation id. */
export const VOLUME_ROUTES = routeTable('volumes', {
  listVolumes: {
    method: 'GET',
    path: '/v1/volumes',
    summary: 'List all volumes, with and without a VM',
    access: { action: 'read', resource: 'volume', verb: 'list', anywhere: true },
    query: listQuerySchema,
    answer: { type: 'json', schema: listSchema(volumeViewSchema) },
    errors: LIST,
  },
  listPools: {
    method: 'GET',
    path: '/v1/pools',
    summary: 'List the pools of all hosts, and what they can do',
    access: { action: 'read', resource: 'volume', verb: 'list', anywhere: true },
    query: listQuerySchema,
    answer: { type: 'json', schema: listSchema(publicPoolSchema) },
    errors: LIST,
  },
  getVolume: {
    method: 'GET',
    path: '/v1/volumes/:ref',
    summary: 'Show one volume, by uid, by VM.NAME, by VM-NAME or by a unique name',
    access: { action: 'read', resource: 'volume', verb: 'get', anywhere: true },
    params: refParams,
    query: readQuerySchema,
    answer: { type: 'json', schema: volumeViewSchema },
    errors: [...READ, 'N3X_NOT_FOUND', 'N3X_CONFLICT'],
  },
  deleteVolume: {
    method: 'DELETE',
    path: '/v1/volumes/:ref',
    summary: 'Delete a volume without a VM, and its data',
    description: 'Answers once the request is durable. The host that has the volume then removes it.',
    access: { action: 'write', resource: 'volume', verb: 'delete', anywhere: true },
    params: refParams,
    answer: { type: 'json', schema: changeResponseSchema },
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
  attachVolume: {
    method: 'POST',
    path: '/v1/volumes/:ref/attach',
    summary: 'Attach a volume without a VM to an existing VM',
    description:
      'The volume keeps its name unless `name` is given. `mountPoint` says where to mount it. The VM must be stopped and on ' +
      'the host that has the volume. A VM of a set gives up its volume of that name, which is kept.',
    access: { action: 'write', resource: 'volume', verb: 'attach', anywhere: true },
    dryRun: true,
    params: refParams,
    query: changeQuerySchema,
    body: z.strictObject({
      vm: vmNameSchema,
      name: nameSchema.optional(),
      mountPoint: volumeSchema.shape.mountPoint,
    }),
    answer: { type: 'json', schema: volumeChangeResponseSchema.extend({ mountPoint: z.string().optional() }) },
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
  detachVolume: {
    method: 'POST',
    path: '/v1/volumes/:ref/detach',
    summary: 'Detach a volume from its VM and keep its data',
    description: 'The volume stays on its host without a VM. Refused unless the VM is stopped.',
    access: { action: 'write', resource: 'volume', verb: 'detach', anywhere: true },
    dryRun: true,
    params: refParams,
    query: changeQuerySchema,
    answer: { type: 'json', schema: volumeChangeResponseSchema },
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
  createVolume: {
    method: 'POST',
    path: '/v1/vms/:name/volumes',
    summary: 'Add a new, empty volume to an existing VM',
    description: 'A running VM keeps running. `notes` says whether its guest gets the disk now, or at its next start.',
    access: { action: 'write', resource: 'volume', verb: 'create' },
    dryRun: true,
    params: z.strictObject({ name: vmNameSchema }),
    query: changeQuerySchema,
    body: volumeSchema.omit({ from: true }),
    answer: { type: 'json', schema: volumeCreateResponseSchema },
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
  createDetachedVolume: {
    method: 'POST',
    path: '/v1/volumes',
    summary: 'Create an empty volume without a VM',
    description:
      '`name` is `NAME` or `PROJECT.NAME`. Without `host`, the host with the most free space in the pool gets it.',
    access: { action: 'write', resource: 'volume', verb: 'create' },
    body: volumeSchema
      .pick({ sizeMib: true, fsType: true, pool: true })
      .extend({ name: vmNameSchema, host: nameSchema.optional() }),
    answer: { type: 'json', schema: volumeChangeResponseSchema, created: true },
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
  moveVolume: {
    method: 'POST',
    path: '/v1/volumes/:ref/move',
    summary: 'Move a volume to another pool, or one without a VM to another host',
    description:
      'Answers once the request is durable. The volume is copied, and the old copy is deleted. With `pool`, it stays on its ' +
      'host, its VM may be running, and `notes` says what happens to its snapshots and replicas. With `host`, it must have no VM.',
    access: { action: 'operate', resource: 'volume', verb: 'move', anywhere: true },
    dryRun: true,
    params: refParams,
    body: z
      .strictObject({ host: nameSchema.optional(), pool: nameSchema.optional() })
      .refine(({ host, pool }) => (host === undefined) !== (pool === undefined), 'name either a host or a pool'),
    answer: { type: 'json', schema: volumeChangeResponseSchema },
    errors: [...CHANGE, 'N3X_NOT_FOUND', 'N3X_VERSION'],
  },
  cancelVolumeMove: {
    method: 'POST',
    path: '/v1/volumes/:ref/move/cancel',
    summary: 'Cancel the move of a volume',
    description: 'The volume stays where it is. Changes nothing when the move has ended.',
    access: { action: 'operate', resource: 'volume', verb: 'move', anywhere: true },
    params: refParams,
    answer: { type: 'json', schema: volumeChangeResponseSchema },
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
  replaceVolumePeer: {
    method: 'POST',
    path: '/v1/volumes/:ref/peer',
    summary: 'Mirror a volume on DRBD to another host',
    description:
      'Also changes the peer of the other volumes of its VM. Without `host`, the cluster chooses. The VM keeps running, and ' +
      'cannot fail over until the new peer is in sync. The former peer then deletes its image.',
    access: { action: 'operate', resource: 'volume', verb: 'move', anywhere: true },
    dryRun: true,
    params: refParams,
    body: z.strictObject({ host: nameSchema.optional() }),
    answer: { type: 'json', schema: volumeChangeResponseSchema },
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
  growVolume: {
    method: 'POST',
    path: '/v1/volumes/:ref/grow',
    summary: 'Make a volume larger',
    description: '`sizeMib` is the new size. A volume never shrinks.',
    access: { action: 'write', resource: 'volume', verb: 'grow', anywhere: true },
    dryRun: true,
    params: refParams,
    body: z.strictObject({ sizeMib: volumeSizeSchema }),
    answer: { type: 'json', schema: volumeChangeResponseSchema },
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
  setVolume: {
    method: 'POST',
    path: '/v1/volumes/:ref/settings',
    summary: 'Change the replicas, the scheduled snapshots or the backups of a volume',
    description: 'Only the named settings change. Null restores the default.',
    access: { action: 'write', resource: 'volume', verb: 'set', anywhere: true },
    dryRun: true,
    params: refParams,
    body: protectionChangesSchema.refine((changes) => Object.keys(changes).length > 0, 'name at least one setting'),
    answer: { type: 'json', schema: volumeChangeResponseSchema },
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
  deleteVm: {
    method: 'DELETE',
    path: '/v1/vms/:name',
    tag: 'vms',
    summary: 'Stop and delete a VM',
    description:
      'Answers once the request is durable. The VM is gone when its host has removed it. Its volumes are deleted too, except ' +
      'those marked to be kept. With `keepVolumes` all of them stay, as volumes without a VM.',
    access: { action: 'write', resource: 'vm', verb: 'delete' },
    params: z.strictObject({ name: vmNameSchema }),
    query: vmDeleteQuerySchema,
    answer: { type: 'json', schema: changeResponseSchema.extend(noteShape) },
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
  resolveVolumes: {
    method: 'POST',
    path: '/v1/vms/:name/resolve-volumes',
    tag: 'vms',
    summary: 'Choose the volumes of a VM after a recovery',
    description:
      'For a stopped VM with `foundVolumes`. It keeps the volumes that its guest has used, or the volumes in its record. ' +
      'The others stay as volumes without a VM, but a moved volume keeps only one image. Changes nothing for any other VM.',
    access: { action: 'write', resource: 'vm', verb: 'wipe' },
    params: z.strictObject({ name: vmNameSchema }),
    query: changeQuerySchema,
    body: z.strictObject({ keep: keptVolumesSchema }),
    answer: { type: 'json', schema: vmChangeResponseSchema },
    errors: [...CHANGE, 'N3X_NOT_FOUND', 'N3X_VERSION'],
  },
  recreateVolumes: {
    method: 'POST',
    path: '/v1/vms/:name/recreate-volumes',
    tag: 'vms',
    summary: 'Replace the volumes of a VM with empty ones',
    description:
      'For a VM whose data is lost, or is on a host that will not come back. Replaces all volumes, or only those in ' +
      '`volumes`. The old ones stay where they are, as volumes without a VM. Refused while the VM runs or may be running.',
    access: { action: 'write', resource: 'vm', verb: 'wipe' },
    params: z.strictObject({ name: vmNameSchema }),
    query: changeQuerySchema,
    body: z.strictObject({ volumes: z.array(nameSchema).min(1).max(16).optional() }),
    answer: { type: 'json', schema: vmChangeResponseSchema },
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
});
