/**
 * Schemas of the commands that move VMs between hosts. A move is identified by `index`, the log index at which it
 * began. In reports, `hostId` is the reporting host.
 */
import { z } from 'zod';
import { liveProgressSchema, MOVE_OPTIONS } from '../../model/move/live.ts';
import { moveCauseSchema, TOGETHER_MAX } from '../../model/move/move.ts';
import { weighingSchema } from '../../model/placement/weighing.ts';
import { vmNameSchema } from '../../model/vm/vm-name.ts';
import { volumeUidSchema } from '../../model/volume/volume.ts';
import { epoch, hostId, uid } from '../command-fields.ts';

/** Maximum number of VMs that one plan moves. */
export const REBALANCE_MAX = 64;

/** One move of a plan. Valid only while the VM has the assignment from `epoch`. */
const plannedMoveSchema = z.strictObject({ name: vmNameSchema, uid, epoch, targetId: hostId });

/** A host, and the move that it reports on. */
const OF_MOVE = { hostId, name: vmNameSchema, uid, index: z.int() } as const;

export const MOVE_COMMANDS = [
  /** Starts to move a VM off its host. Refused if the VM no longer has the assignment from `epoch`. */
  z.strictObject({
    type: z.literal('vmMove'),
    name: vmNameSchema,
    uid,
    epoch,
    cause: moveCauseSchema,
    /** Only a stopped VM may move without a target, because it needs no capacity until it starts. */
    targetId: hostId.optional(),
    ifModifiedIndex: z.int().optional(),
    /** The comparison of hosts that led to the target; absent when a user named the target. */
    weighing: weighingSchema.optional(),
    // The user's options: live or offline, and the bandwidth.
    ...MOVE_OPTIONS,
  }),
  /** Moves VMs with an affinity to each other off their host together: all of them or none. */
  z.strictObject({
    type: z.literal('vmMoveTogether'),
    cause: moveCauseSchema,
    targetId: hostId,
    moves: z
      .array(z.strictObject({ name: vmNameSchema, uid, epoch, weighing: weighingSchema.optional() }))
      .min(2)
      .max(TOGETHER_MAX),
    ...MOVE_OPTIONS,
  }),
  /** The target of a move has built the VM, or failed to. `index` is the index at which the move began. */
  z.strictObject({
    type: z.literal('vmMoveBuilt'),
    hostId,
    name: vmNameSchema,
    uid,
    index: z.int(),
    failure: z.string().max(256).optional(),
    /** For a live migration: the runner that the target has built. */
    runner: z.string().max(512).optional(),
  }),
  /** One of the two hosts of a live migration reports progress, or ends the move with a failure. */
  z.strictObject({
    type: z.literal('vmMoveStreaming'),
    ...OF_MOVE,
    progress: liveProgressSchema.optional(),
    failure: z.string().max(256).optional(),
  }),
  /**
   * The source of a live migration has released the guest, and the paused process `pid` on the target has its complete
   * state.
   */
  z.strictObject({ type: z.literal('vmHandedOver'), ...OF_MOVE, pid: z.int() }),
  /** A guest that was handed over has resumed, or its process has ended (`isLost`). */
  z.strictObject({
    type: z.literal('vmArrived'),
    ...OF_MOVE,
    /** How long the guest was paused. */
    pauseMs: z.int().min(0).optional(),
    isLost: z.literal(true).optional(),
  }),
  /** The target of a move reports its progress with the VM's volumes. */
  z.strictObject({
    type: z.literal('vmMoveCopying'),
    hostId,
    name: vmNameSchema,
    uid,
    /** Raft index at which the move began. */
    index: z.int(),
    copiedBytes: z.int().min(0),
    /** The current problem. The target tries again. */
    problem: z.string().max(256).optional(),
  }),
  /**
   * The target of a move has complete copies of the VM's volumes, or cannot get them. Only complete copies move the VM
   * to it.
   */
  z.strictObject({
    type: z.literal('vmMoveCopied'),
    hostId,
    name: vmNameSchema,
    uid,
    index: z.int(),
    /** Each volume with the epoch of its last writer, as recorded next to its data. */
    volumes: z.array(z.strictObject({ uid: volumeUidSchema, epoch: z.int().min(0) })).max(16),
    failure: z.string().max(256).optional(),
  }),
  /** Cancels a move. The VM keeps running where it is, or is started there again if it has already stopped. */
  z.strictObject({
    type: z.literal('vmMoveCancel'),
    name: vmNameSchema,
    uid,
    index: z.int(),
    reason: z.string().min(1).max(256),
  }),
  /** A user cancels the move of a VM. Changes nothing when it is no longer moving. */
  z.strictObject({ type: z.literal('vmMigrateCancel'), name: vmNameSchema, ifModifiedIndex: z.int().optional() }),
  /** Carries out a plan made from an earlier state. VMs that have moved since are skipped. */
  z.strictObject({
    type: z.literal('clusterRebalance'),
    moves: z.array(plannedMoveSchema).min(1).max(REBALANCE_MAX),
  }),
] as const;

type Any = z.infer<(typeof MOVE_COMMANDS)[number]>;
/** Any of these commands, or the one with the given type. */
export type MoveCommand<T extends Any['type'] = Any['type']> = Extract<Any, { type: T }>;
