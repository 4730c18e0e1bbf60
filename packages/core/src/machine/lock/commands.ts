/**
 * Schemas of the commands about locks. A "claim" either holds a slot of a lock or waits in its queue. Its "ticket" is
 * the log index of its request. It expires unless it is renewed within `ttlMs`.
 */
import { z } from 'zod';
import { lockHolderSchema, lockReasonSchema, lockSlotsSchema, lockTtlSchema } from '../../model/lock/lock.ts';
import { nameSchema } from '../../model/names.ts';
import { hostId } from '../command-fields.ts';

const lockToken = z.int().min(1);

export const LOCK_COMMANDS = [
  /** Claims a slot of a lock. If the holder already has a claim, it is renewed and keeps its token or ticket. */
  z.strictObject({
    type: z.literal('lockAcquire'),
    name: nameSchema,
    holder: lockHolderSchema,
    reason: lockReasonSchema,
    ttlMs: lockTtlSchema,
    /** Default: 1 for a new lock, the current number for one in use. */
    slots: lockSlotsSchema.optional(),
    /** Whether to queue when no slot is free. */
    wait: z.boolean(),
    /**
     * The host that will be out of service under this claim. Such a claim never queues, and is refused if the cluster
     * cannot spare the host.
     */
    hostId: hostId.optional(),
  }),
  /** `token` is the fencing token or the ticket of the claim. A waiting claim has only a ticket. */
  z.strictObject({ type: z.literal('lockRenew'), name: nameSchema, holder: lockHolderSchema, token: lockToken }),
  /** Releases a slot, or leaves the queue. A free slot goes to the next claim in the queue immediately. */
  z.strictObject({ type: z.literal('lockRelease'), name: nameSchema, holder: lockHolderSchema, token: lockToken }),
  /** Ends another holder's claim, chosen by `holder` or `token`. Neither is needed when the lock has one holder. */
  z.strictObject({
    type: z.literal('lockBreak'),
    name: nameSchema,
    holder: lockHolderSchema.optional(),
    token: lockToken.optional(),
    reason: lockReasonSchema.min(1),
  }),
  /** The leader has seen a claim expire. It counted from the renewal at `renewedIndex`. */
  z.strictObject({ type: z.literal('lockExpire'), name: nameSchema, ticket: lockToken, renewedIndex: z.int() }),
] as const;

type Any = z.infer<(typeof LOCK_COMMANDS)[number]>;
/** Any of these commands, or the one with the given type. */
export type LockCommand<T extends Any['type'] = Any['type']> = Extract<Any, { type: T }>;
