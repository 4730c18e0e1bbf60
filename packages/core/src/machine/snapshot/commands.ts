/**
 * Commands about snapshots and replicas. A snapshot's "holders" are the hosts that have it, and its "targets" are the
 * hosts that still have to fetch it.
 */

import { z } from 'zod';
import { nameSchema } from '../../model/names.ts';
import { since } from '../../model/since.ts';
import { momentSchema, percentSchema, quiesceSchema } from '../../model/snapshot/snapshot.ts';
import { vmNameSchema } from '../../model/vm/vm-name.ts';
import { REPLICAS_MAX } from '../../model/volume/protection.ts';
import { snapshotIdSchema, volumeUidSchema } from '../../model/volume/volume.ts';
import { hostId, uid } from '../command-fields.ts';

const id = snapshotIdSchema;
/**
 * With this flag, a VM that should run shuts down for the restore and starts again. The command's result then includes
 * `stops`.
 */
const restart = z.literal(true).optional();
/** `as` names the snapshot. */
const snapshotOptions = { as: nameSchema.optional(), quiesce: quiesceSchema };

/** One schema for each command type. */
export const SNAPSHOT_COMMANDS = [
  /** A user asks for a snapshot of one volume. `as` is its name. The result has its `id`. */
  z.strictObject({ type: z.literal('volumeSnapshot'), uid: volumeUidSchema, ...snapshotOptions }),
  /** A user asks for a snapshot of all volumes of a VM. The result has its `id`. */
  z.strictObject({ type: z.literal('vmSnapshot'), name: vmNameSchema, ...snapshotOptions }),
  /** A user deletes a snapshot. */
  z.strictObject({ type: z.literal('snapshotDelete'), id }),
  /**
   * A user restores a volume. A new volume with the data of the snapshot takes its place, and the old one stays as a
   * volume without a VM. With `as`, the new one gets that name and no VM instead. The result has the new `uid`.
   */
  z.strictObject({
    type: z.literal('volumeRestore'),
    uid: volumeUidSchema,
    snapshot: id,
    as: nameSchema.optional(),
    restart,
  }),
  /** A user restores all volumes of a VM. `withBuild`: it also goes back to the build that it had then. */
  z.strictObject({
    type: z.literal('vmRestore'),
    name: vmNameSchema,
    snapshot: id,
    withBuild: z.literal(true).optional(),
    restart,
  }),
  /** The host has stopped a VM for a restore. The VM gets the volumes, and starts again. */
  z.strictObject({ type: z.literal('vmStoppedForRestore'), hostId, name: vmNameSchema, uid }),
  /**
   * A VM continues on another host, with the data of its newest replica. `snapshot` must name that replica. Unless the
   * loss is accepted, the replica must be within the VM's `maxLossSeconds`. Without `host`, it goes to the first holder
   * that it fits on, or else to another host. The result has `hostId` and `lossMs`.
   */
  z.strictObject({
    type: z.literal('vmUseReplica'),
    name: vmNameSchema,
    snapshot: id,
    host: nameSchema.optional(),
    acceptLoss: z.literal(true).optional(),
  }),
  /** The leader chooses the hosts for the replicas of a VM. `problem` says why there are fewer than it should have. */
  z.strictObject({
    type: z.literal('vmReplicate'),
    name: vmNameSchema,
    uid,
    hostIds: z.array(hostId).max(REPLICAS_MAX),
    problem: z.string().max(256).optional(),
  }),
  /**
   * The leader requests a snapshot: a replica of this volume's VM, one for that VM's move, or a scheduled one of the
   * volume. Ignored if a snapshot with that purpose was requested after the index `after`.
   */
  z.strictObject({
    type: z.literal('snapshotDue'),
    purpose: z.enum(['replica', 'move', 'schedule']),
    uid: volumeUidSchema,
    after: z.int().min(0),
  }),
  /** The leader deletes a snapshot that is no longer needed. Ignored if it is still needed. */
  z.strictObject({ type: z.literal('snapshotExpire'), id }),
  /** The leader updates the targets of a snapshot, and releases the holders that no longer need it. */
  z.strictObject({ type: z.literal('snapshotSpread'), id }),
  /**
   * The host has taken a snapshot. `moment` says when, and how consistent the data is. `used` has the MiB of data in
   * each of its volumes.
   */
  z.strictObject({
    type: z.literal('snapshotTaken'),
    hostId,
    id,
    moment: momentSchema,
    /**
     * Set if the host has only a view: a temporary point-in-time image that the running QEMU serves, and that is not a
     * copy of the data.
     */
    isView: z.literal(true).optional(),
    used: z
      .array(z.strictObject({ uid: volumeUidSchema, mib: z.int().min(0) }))
      .max(16)
      .optional(),
  }),
  /** The host takes no round of a replica, because nothing was written since the earlier round `since`. */
  z.strictObject({ type: z.literal('snapshotUnchanged'), hostId, id, since: id }),
  /** The host cannot take a snapshot. */
  z.strictObject({ type: z.literal('snapshotFailed'), hostId, id, failure: z.string().max(256) }),
  /**
   * A target has fetched the whole snapshot, or reports in `problem` why it has not. An empty `problem` clears the
   * earlier one.
   */
  z.strictObject({
    type: z.literal('snapshotFetched'),
    hostId,
    id,
    /** The log index at which the host became a target, so that a late report is recognised. */
    since: z.int().min(1),
    problem: z.string().max(256).optional(),
    /** Set when the problem is a lack of disk space. */
    isFull: z.literal(true).optional(),
    /** The progress of the copy if `problem` is set, otherwise the progress of a replica's comparison. */
    percent: percentSchema.optional(),
  }),
  /** A holder no longer finds a snapshot, or has found it again. */
  z.strictObject({
    type: z.literal('snapshotSeen'),
    hostId,
    id,
    isThere: z.boolean(),
    /** Set if its files have become the volumes that were made from it. It then counts as a view that has ended. */
    isUsedUp: since(9, 'omit', z.literal(true).optional()),
  }),
] as const;

type AnySnapshotCommand = z.infer<(typeof SNAPSHOT_COMMANDS)[number]>;
/** Any of these commands, or the one with the given type. */
export type SnapshotCommand<T extends AnySnapshotCommand['type'] = AnySnapshotCommand['type']> = Extract<
  AnySnapshotCommand,
  { type: T }
>;
