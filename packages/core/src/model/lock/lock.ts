/**
 * A lock or semaphore: a name with slots, their holders and a queue. A "claim" is one client's request for a slot,
 * whether it waits or holds one. A lock exists from its first claim until its last one ends, so unused locks do not
 * exist.
 *
 * Each holder has a fencing token: the Raft index at which it got its slot. The tokens of a lock name only ever grow,
 * even if the lock vanishes and comes back, so whatever the lock protects can refuse older ones.
 */
import { z } from 'zod';
import { nameSchema } from '../names.ts';
import { LOCK_TTL_MS_RANGE } from './lock-timing.ts';

/** Maximum number of locks at the same time. */
export const LOCK_LIMIT = 4096;
/** Maximum number of slots of a lock. */
export const LOCK_SLOTS_MAX = 128;
/** Maximum number of clients that may wait for a lock. */
export const LOCK_WAITERS_MAX = 128;

/** Name of a holder. The client chooses it and uses it in all requests about one claim. */
export const lockHolderSchema = z
  .string()
  .regex(
    /^[A-Za-z0-9](?:[A-Za-z0-9._:@/+-]{0,126}[A-Za-z0-9])?$/,
    'a holder is 1 to 128 characters from A-Z a-z 0-9 . _ : @ / + -, with a letter or digit at both ends',
  );

/** Number of slots of a lock. */
export const lockSlotsSchema = z.int().min(1).max(LOCK_SLOTS_MAX);

/** Lifetime of a session in ms. A claim that is not renewed for this long expires. */
export const lockTtlSchema = z.int().min(LOCK_TTL_MS_RANGE[0]).max(LOCK_TTL_MS_RANGE[1]);

/** Reason for the claim, for people. */
export const lockReasonSchema = z.string().max(256);

/** A claim that waits for a slot. */
export const lockWaiterSchema = z.strictObject({
  holder: lockHolderSchema,
  reason: lockReasonSchema,
  /** Raft index of the request. Identifies this claim among all claims of the holder. */
  ticket: z.int().min(1),
  ttlMs: lockTtlSchema,
  /** Raft index of the last renewal, or of another event that restarted the session's lifetime. */
  renewedIndex: z.int().min(1),
  /** Wall clock of the request, for display. */
  requestedAtMs: z.number(),
  /** Wall clock of the last renewal, for display. */
  renewedAtMs: z.number(),
});
/** A claim that waits for a slot. */
export type LockWaiter = z.infer<typeof lockWaiterSchema>;

/** A claim that holds a slot. */
export const heldClaimSchema = lockWaiterSchema.extend({
  /** Fencing token: the Raft index at which it got its slot. */
  token: z.int().min(1),
  /** Wall clock of that moment, for display. */
  acquiredAtMs: z.number(),
  /** Id of the host that is out of service while this claim holds its slot, for example because it reboots. */
  hostId: z.int().min(1).optional(),
  /**
   * The rollout that holds this slot for the host. Nobody renews such a claim: it ends with the host's part of the
   * rollout.
   */
  rollout: nameSchema.optional(),
});
/** A claim that holds a slot. */
export type HeldClaim = z.infer<typeof heldClaimSchema>;

export const lockSchema = z.strictObject({
  kind: z.literal('lock'),
  name: nameSchema,
  modifiedIndex: z.int(),
  createdAtMs: z.number(),
  slots: lockSlotsSchema,
  /** Sorted by token. */
  holders: z.array(heldClaimSchema).max(LOCK_SLOTS_MAX),
  /** Sorted by ticket; the first one is next. */
  waiters: z.array(lockWaiterSchema).max(LOCK_WAITERS_MAX),
});
export type Lock = z.infer<typeof lockSchema>;
