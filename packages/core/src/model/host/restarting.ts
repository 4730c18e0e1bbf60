/**
 * The record of a host that restarts n3xd under a restart lease, and the setting for that lease. It is longer than a
 * normal one, so that fenced VMs keep running meanwhile; see `restart-lease.ts`.
 */
import { z } from 'zod';

/** Default lifetime of a restart lease in seconds. */
export const RESTART_LEASE_SECONDS = 60;
/** Longest lifetime in seconds. If the host does not come back, its VMs stay down for as long. */
export const RESTART_LEASE_MAX_SECONDS = 3_600;

/** The setting in seconds; 0 for none. */
export const restartLeaseSchema = z.int().min(0).max(RESTART_LEASE_MAX_SECONDS);

/**
 * Why a host holds the longer lease, other than for a restart of n3xd. `shutdown`: the whole host goes down. `switch`:
 * it activates another NixOS system. `quorum`: other hosts have announced that they are going down, and the cluster
 * loses its quorum without them.
 */
export const restartCauseSchema = z.enum(['shutdown', 'switch', 'quorum']);
/** Why a host holds the longer lease. */
export type RestartCause = z.infer<typeof restartCauseSchema>;

/**
 * A host's restart. It is stored with the host from the promise (the log entry that grants the restart lease) until the
 * restart is over.
 */
export const restartingSchema = z.strictObject({
  /** Index of the promise. Messages that end the restart refer to it. */
  index: z.int().min(1),
  /** Identifies the host's request. Absent after a recovery that could not know the promise. */
  bootId: z.string().max(64).optional(),
  /** Absent for a restart of n3xd. */
  cause: restartCauseSchema.optional(),
  /** Wall clock, for display only. */
  sinceMs: z.number(),
  /**
   * How long in ms fenced VMs may keep running. The host counts this on its own clock, from before it asked for the
   * lease.
   */
  holdMs: z.int(),
  /**
   * How long in ms fenced VMs must not start elsewhere. A leader counts this on its own clock, from after it learned of
   * the promise.
   */
  waitMs: z.int(),
});
/** A host's restart. */
export type Restarting = z.infer<typeof restartingSchema>;

/** Whether the host itself has announced a restart of n3xd alone. */
export function isDaemonRestart(restarting: Restarting | undefined): boolean {
  return restarting?.bootId !== undefined && restarting.cause === undefined;
}
