/**
 * Records a divergence: a host's replicated state differs from that of other hosts. Its witnesses are the servers that
 * had the majority's state. See `docs/internals/decisions/state-comparison.md`.
 */
import { z } from 'zod';

/** Maximum number of witnesses that are recorded. */
export const WITNESSES_MAX = 64;

/** The servers that had the state of the majority. Empty if no state had a majority. */
export const witnessIdsSchema = z.array(z.int().min(1)).max(WITNESSES_MAX);

/** A host's divergence. Only a later comparison of the states ends it. */
export const divergenceSchema = z.strictObject({
  /** Index of the first state that was found to differ. */
  index: z.int(),
  sinceMs: z.number(),
  witnessIds: witnessIdsSchema,
  /**
   * Set from a request for a fresh copy of the state until the host has stored one. `index` is that of the request, and
   * `fromId` is the host that the user has named as the source.
   */
  resync: z.strictObject({ index: z.int(), fromId: z.int().min(1).optional() }).optional(),
});
