/**
 * Requests and responses of the lock routes. A claim is one client's request for a lock: it either holds a slot or
 * waits in the queue.
 */
import { z } from 'zod';
import { lockHolderSchema, lockReasonSchema, lockSchema, lockSlotsSchema, lockTtlSchema } from '../model/lock/lock.ts';
import { LOCK_DEFAULT_TTL_MS } from '../model/lock/lock-timing.ts';

/** A lock as clients see it. */
export const lockViewSchema = lockSchema.extend({
  /** Slots that are not taken. */
  free: z.int(),
});
/** A lock as clients see it. */
export type LockView = z.infer<typeof lockViewSchema>;

const token = z.int().min(1);

/** Body of `POST /v1/locks/:name/acquire`. */
export const lockAcquireRequestSchema = z.strictObject({
  /** Who claims the lock. A second request of the same holder renews its claim and returns the same token. */
  holder: lockHolderSchema,
  /** Reason for the claim, shown to other users. */
  reason: lockReasonSchema.default(''),
  /** The claim expires when it is not renewed for this long, in ms. */
  ttlMs: lockTtlSchema.default(LOCK_DEFAULT_TTL_MS),
  /** How many holders the lock may have. Default: 1 for a free lock, the current number for one in use. */
  slots: lockSlotsSchema.optional(),
  /** Whether to queue while others hold the lock. */
  wait: z.boolean().default(false),
});

/** The state of a claim. */
export const lockClaimSchema = z.object({
  state: z.enum(['held', 'waiting']),
  /** Identifies the claim while it waits and while it holds. */
  ticket: z.int(),
  /** Fencing token; null while the claim waits. */
  token: z.int().nullable(),
  /** Place in the queue, from 1; null when the claim holds the lock. */
  position: z.int().nullable(),
  /**
   * Time in ms after which the holder must have stopped the work that the lock protects, unless it has renewed the
   * claim. Count it on the holder's own monotonic clock, from the moment the request was sent.
   */
  holdMs: z.number(),
});
/** The state of a claim. */
export type LockClaim = z.infer<typeof lockClaimSchema>;

/** Response to an acquisition or renewal: the claim and its lock. */
export const lockClaimResponseSchema = z.object({
  claim: lockClaimSchema,
  lock: lockViewSchema,
  index: z.int(),
});

/** Body of a renewal or release: `token` is the fencing token, or the ticket of the claim. */
export const lockTokenRequestSchema = z.strictObject({ holder: lockHolderSchema, token });

/**
 * Body of a break, which ends another holder's claim. Names the claim by holder or token; neither is needed when the
 * lock has one holder.
 */
export const lockBreakRequestSchema = z.strictObject({
  holder: lockHolderSchema.optional(),
  token: token.optional(),
  /** The reason, kept in the event history. */
  reason: lockReasonSchema.min(1),
});

/** Response to a break: the claim that was ended. */
export const lockBreakResponseSchema = z.object({
  holder: z.string(),
  /** Its fencing token, or its ticket if it was still waiting. */
  token: z.int(),
  changed: z.boolean(),
  index: z.int(),
});
