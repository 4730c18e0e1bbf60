/**
 * The maintenance tasks of a schedule: it copies its backups, verifies their targets, and boots them as a test. The state and the
 * API keep them in the field `followUps`.
 */
import { z } from 'zod';
import { nameSchema } from '../names.ts';

/** The last success and the last failure of a maintenance task. Times are ms since 1970. */
export const attemptsSchema = z.strictObject({
  passedAtMs: z.number().optional(),
  /** Present if the last attempt has failed. `count` decides how long the next one waits. */
  failed: z.strictObject({ atMs: z.number(), count: z.int().min(0), message: z.string().max(512) }).optional(),
});
export type Attempts = z.infer<typeof attemptsSchema>;

/** One maintenance task of a schedule in one target. The attempts of tests are stored with each VM. */
export const maintenanceTaskSchema = attemptsSchema.extend({
  type: z.enum(['copy', 'verify', 'test']),
  target: nameSchema,
  /** When the task was turned on. For a copy that is behind, when it fell behind. */
  sinceMs: z.number(),
  /** Present while the second target may lack a backup. Only a job that was created after this log index clears it. */
  behindIndex: z.int().optional(),
  /** Set if the last copy job failed for only some backups, which shows that the target works. */
  isPartial: z.literal(true).optional(),
});
/** One maintenance task of a schedule in one target. */
export type MaintenanceTask = z.infer<typeof maintenanceTaskSchema>;

/** A maintenance task as users see it: when it last passed, and its current problem. */
export const standingSchema = z.object({
  type: maintenanceTaskSchema.shape.type,
  target: z.string(),
  /** Null until it has passed. For tests, the VM with the oldest result counts. */
  passedAtMs: z.number().nullable(),
  /** Present if it has failed or is overdue. `code` is the code of its warning. */
  problem: z.object({ code: z.string(), message: z.string() }).optional(),
});
/** A maintenance task as users see it. */
export type MaintenanceStatus = z.infer<typeof standingSchema>;
