/** Routes of snapshots, restores and manual failovers; `routes.ts` joins them with all others. */
import { z } from 'zod';
import { nameSchema } from '../model/names.ts';
import { consistencySchema, snapshotPurposeSchema } from '../model/snapshot/snapshot.ts';
import { projectNameSchema, vmNameSchema } from '../model/vm/vm-name.ts';
import { snapshotIdSchema } from '../model/volume/volume.ts';
import { replacedViewSchema } from './replica-schemas.ts';
import { routeTable } from './route.ts';
import { CHANGE, LIST, READ } from './route-errors.ts';
import {
  changeResponseSchema,
  listQuerySchema,
  listSchema,
  readQuerySchema,
  vmChangeResponseSchema,
  vmViewSchema,
} from './schemas.ts';
import { volumeChangeResponseSchema, volumeRefSchema } from './volume-routes.ts';

/** A snapshot as clients see it. */
export const snapshotViewSchema = z.object({
  kind: z.literal('snapshot'),
  id: z.string(),
  /** The name that a user gave it, or else its id. */
  name: z.string(),
  purpose: snapshotPurposeSchema,
  /**
   * `pending`: its host has yet to take it. `unreachable`: no host that has it is up. `lost`: no host has it. `ended`:
   * it was temporary and stored no copy, for a backup or a replica. It now only marks the moment since which changes
   * are recorded.
   */
  state: z.enum(['pending', 'ready', 'failed', 'unreachable', 'lost', 'ended']),
  /** The VM of its volumes, or their last VM. */
  vm: z.string(),
  /** Set if none of its volumes has a VM now. */
  isDetached: z.literal(true).optional(),
  /** Set if its last VM is gone. A VM with that name is another one. */
  vmDeleted: z.literal(true).optional(),
  project: z.string(),
  /**
   * Its volumes, as they were then. `line` identifies a volume's history across restores and failovers: a snapshot
   * belongs to the volume with the same `line`.
   */
  volumes: z.array(z.object({ uid: z.string(), line: z.string(), name: z.string(), sizeMib: z.int() })),
  /** It has everything that was written before this time, in ms since 1970. */
  atMs: z.number(),
  /**
   * Whether the guest was stopped, running or quiesced (with its file systems flushed and frozen); null until the
   * snapshot is taken.
   */
  consistency: consistencySchema.nullable(),
  /** How long the guest was paused or frozen; null when it was not. */
  pausedMs: z.int().nullable(),
  /** Why its consistency is weaker than requested. */
  note: z.string().nullable(),
  /** Why it could not be taken. */
  failure: z.string().nullable(),
  /** The hosts that have it or must get it. */
  hosts: z.array(
    z.object({
      host: z.string(),
      /** `whole`: the host has a complete copy. */
      state: z.enum(['taking', 'copying', 'whole', 'missing', 'removed']),
      reachable: z.boolean(),
      /** Why the host's attempts to copy it fail. The host retries. */
      problem: z.string().nullable(),
    }),
  ),
});
/** A snapshot as clients see it. */
export type SnapshotView = z.infer<typeof snapshotViewSchema>;

const snapshotRefSchema = z.string().regex(/^[a-z0-9][a-z0-9-]{0,62}$/, 'name a snapshot by its name or its id');

/** Only the snapshots of this volume, VM or project. */
const snapshotFilter = {
  volume: volumeRefSchema.optional(),
  vm: vmNameSchema.optional(),
  project: projectNameSchema.optional(),
};
const snapshotParams = z.strictObject({ ref: snapshotRefSchema });
const volumeParams = z.strictObject({ ref: volumeRefSchema });
const vmParams = z.strictObject({ name: vmNameSchema });

/**
 * Shuts a running VM down for the restore, and starts it again. The response then arrives before the restore happens.
 * The restore is done once the VM's `stoppedForRestore` is gone.
 */
const restart = z.boolean().optional();
const createBody = z.strictObject({
  /** Default: its id. */
  name: nameSchema.optional(),
  /** Whether the guest flushes and freezes its file systems first. Default: if its agent answers. */
  quiesce: z.boolean().optional(),
});
const createdAnswer = {
  type: 'json',
  schema: vmChangeResponseSchema.omit({ vm: true }).extend({ snapshot: snapshotViewSchema }),
} as const;

/** The volumes that the request has replaced. */
const replaced = z.array(replacedViewSchema);

/** The routes by operation id. */
export const SNAPSHOT_ROUTES = routeTable('snapshots', {
  listSnapshots: {
    method: 'GET',
    path: '/v1/snapshots',
    summary: 'List snapshots and replicas, the oldest first',
    access: { action: 'read', resource: 'snapshot', verb: 'list', anywhere: true },
    query: listQuerySchema.extend(snapshotFilter),
    answer: { type: 'json', schema: listSchema(snapshotViewSchema) },
    errors: [...LIST, 'N3X_NOT_FOUND', 'N3X_CONFLICT'],
  },
  getSnapshot: {
    method: 'GET',
    path: '/v1/snapshots/:ref',
    summary: 'Show one snapshot, by id or by name',
    description: 'A name must be unique among the snapshots of `volume`, `vm` or `project`.',
    access: { action: 'read', resource: 'snapshot', verb: 'get', anywhere: true },
    params: snapshotParams,
    query: readQuerySchema.extend(snapshotFilter),
    answer: { type: 'json', schema: snapshotViewSchema },
    errors: [...READ, 'N3X_NOT_FOUND', 'N3X_CONFLICT'],
  },
  deleteSnapshot: {
    method: 'DELETE',
    path: '/v1/snapshots/:ref',
    summary: 'Delete a snapshot, for all its volumes and on all hosts',
    access: { action: 'write', resource: 'snapshot', verb: 'delete', anywhere: true },
    params: snapshotParams,
    answer: { type: 'json', schema: changeResponseSchema },
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
  snapshotVolume: {
    method: 'POST',
    path: '/v1/volumes/:ref/snapshots',
    summary: 'Take a snapshot of one volume',
    description: 'Answers once the request is durable. The snapshot is `pending` until its host has taken it.',
    access: { action: 'write', resource: 'snapshot', verb: 'create', anywhere: true },
    params: volumeParams,
    body: createBody,
    answer: createdAnswer,
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
  snapshotVm: {
    method: 'POST',
    path: '/v1/vms/:name/snapshots',
    summary: 'Take a snapshot of all volumes of a VM at one moment',
    description: 'Answers once the request is durable. The snapshot is `pending` until its host has taken it.',
    access: { action: 'write', resource: 'snapshot', verb: 'create' },
    dryRun: true,
    params: vmParams,
    body: createBody,
    answer: createdAnswer,
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
  restoreVolume: {
    method: 'POST',
    path: '/v1/volumes/:ref/restore',
    summary: 'Restore a volume from a snapshot',
    description:
      'A new volume takes its place, and the old one stays as a volume without a VM. The VM must be stopped, unless `restart` is set. With `as`, ' +
      'the new volume gets that name and no VM, and the old one does not change. The answer has the new volume.',
    access: { action: 'write', resource: 'volume', verb: 'restore', anywhere: true },
    params: volumeParams,
    body: z.strictObject({ snapshot: snapshotRefSchema, as: nameSchema.optional(), restart }),
    /** `stopping` is the VM, if it must first shut down for the restore. */
    answer: {
      type: 'json',
      schema: volumeChangeResponseSchema.extend({ replaced, stopping: vmViewSchema.optional() }),
    },
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
  restoreVm: {
    method: 'POST',
    path: '/v1/vms/:name/restore',
    summary: 'Restore all volumes of a VM from one snapshot',
    description:
      'The default is the newest snapshot of all its volumes that a user took. With `withBuild`, the VM also rolls back to ' +
      'the build that it had then. The old volumes stay as volumes without a VM, and volumes that came later do not change. ' +
      'The VM must be stopped, unless `restart` is set.',
    access: { action: 'write', resource: 'volume', verb: 'restore' },
    dryRun: true,
    params: vmParams,
    body: z.strictObject({ snapshot: snapshotRefSchema.optional(), withBuild: z.boolean().default(false), restart }),
    answer: { type: 'json', schema: vmChangeResponseSchema.extend({ snapshot: snapshotViewSchema, replaced }) },
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
  failoverVm: {
    method: 'POST',
    path: '/v1/vms/:name/failover',
    summary: 'Continue a VM on another host, with the data of its newest replica',
    description:
      "Refused while the VM may still run on its old host. Without `acceptLoss`, the replica must be within the VM's " +
      '`maxLossSeconds`. With `snapshot`, it is refused unless that is the newest replica. The old volumes stay as ' +
      'volumes without a VM. With `acceptLoss`, a VM on DRBD continues on a peer that was never compared.',
    access: { action: 'write', resource: 'vm', verb: 'failover' },
    params: vmParams,
    body: z.strictObject({
      host: nameSchema.optional(),
      acceptLoss: z.boolean().default(false),
      snapshot: snapshotIdSchema.optional(),
    }),
    answer: {
      type: 'json',
      schema: vmChangeResponseSchema.extend({
        /** The replica that it continues with. Absent if it continues on the peer of its mirrors. */
        snapshot: snapshotViewSchema.optional(),
        /** Length of the time span whose writes the VM may have lost. Absent without `snapshot`. */
        lossMs: z.number().optional(),
        replaced,
      }),
    },
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
});
