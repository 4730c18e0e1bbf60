/** Records why a VM was placed on its host, or on none, so that it can be explained much later. */
import { z } from 'zod';
import { moveCauseSchema } from '../move/move.ts';
import { weighingSchema } from './weighing.ts';

/**
 * Who or what placed the VM, or found that it must wait. `adoption`: n3x took it over on its host. `attachment`: it was
 * assigned again for a volume that it got. `replica`: it continues from a replica.
 */
export const decisionMakerSchema = z.enum(['scheduler', 'user', 'move', 'adoption', 'attachment', 'replica']);

/** The last decision about where a VM runs. */
export const decisionSchema = z.strictObject({
  /** Wall clock of the decision maker, ms since 1970. For display only. */
  atMs: z.number(),
  /** Why the VM moved. Set for moves only. */
  cause: moveCauseSchema.optional(),
  /** The chosen host; absent when none was found. */
  hostId: z.int().min(1).optional(),
  /** Index of the log entry that decided. */
  index: z.int().min(1),
  maker: decisionMakerSchema,
  /** Why no host was found, and what would have helped. Set only without `hostId`. */
  message: z.string().max(1024).optional(),
  /** Absent when hosts were not compared, because a user or an adoption named this one. */
  weighing: weighingSchema.optional(),
});
/** The last decision about where a VM runs. */
export type PlacementDecision = z.infer<typeof decisionSchema>;
