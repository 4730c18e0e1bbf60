/** Draining a host: moving all its VMs away. */
import { z } from 'zod';

/**
 * `drain`: moves a few VMs at a time and builds each on its target before stopping it. `evacuate`: moves all at the
 * same time, and chooses targets by hard requirements only, without preferences.
 */
export const drainModeSchema = z.enum(['drain', 'evacuate']);
/** How a host is emptied. */
export type DrainMode = z.infer<typeof drainModeSchema>;

/** Maximum number of VMs that may leave one host at the same time. */
export const DRAIN_PARALLEL_MAX = 256;
/** Default for the number of VMs that leave a host at the same time. */
export const DRAIN_PARALLEL = 4;
/** Longest deadline, in seconds: a week. */
export const DRAIN_DEADLINE_MAX_SECONDS = 604_800;

/** How many VMs leave at the same time. */
export const drainParallelSchema = z.int().min(1).max(DRAIN_PARALLEL_MAX);

/**
 * How a drain ended. `drained`: the host is empty, and the VMs that ran there have started elsewhere. `stuck`: VMs fit
 * nowhere now, or do not start; the drain continues when they do. `expired`: the deadline passed and the remaining VMs
 * stay.
 */
export const drainOutcomeSchema = z.enum(['drained', 'stuck', 'expired']);

/** A drain. It is stored with the host, so that a new leader continues it. */
export const drainSchema = z.strictObject({
  mode: drainModeSchema,
  parallel: drainParallelSchema,
  /**
   * Set if an operator has declared the host to be off, so its VMs skip their grace period. It ends when the host is
   * back.
   */
  isOff: z.literal(true).optional(),
  /** Raft index of the request. Identifies this drain among all drains of the host. */
  index: z.int().min(1),
  startedAtMs: z.number(),
  /** Wall clock at which the drain ends, finished or not; absent when it continues until the host is empty. */
  deadlineMs: z.number().optional(),
  /** VMs on the host when the drain began. */
  total: z.int().min(0),
  /** Absent while VMs are still moving. */
  outcome: drainOutcomeSchema.optional(),
  /** VMs left on the host when `outcome` was set. */
  left: z.int().min(0).optional(),
  /**
   * With an `outcome`: which VMs stayed and why. Without an `outcome`: the sets and failed VMs that the drain waits
   * for.
   */
  message: z.string().max(1024).optional(),
});
export type Drain = z.infer<typeof drainSchema>;

/** Whether VMs should still move away. */
export function isDraining(drain: Drain | undefined): drain is Drain {
  return drain !== undefined && drain.outcome !== 'expired';
}
