/** The progress of one host in one rollout. */
import { z } from 'zod';
import { nameSchema } from '../names.ts';
import { vmNameSchema } from '../vm/vm-name.ts';

/** Maximum number of VMs of one host that a rollout tracks. */
export const ROLLOUT_VMS_MAX = 1024;

/** A store path of a NixOS system. */
export const systemPathSchema = z
  .string()
  .max(256)
  .regex(/^\/nix\/store\/[0-9a-z]{32}-[A-Za-z0-9+._?=-]+$/, 'a system is a path in /nix/store');

/**
 * A host's step in a rollout. `building`: it builds or fetches its new system. `ready`: it waits for its turn.
 * `draining`: its VMs move away before it reboots. `switching`: it may change its system. `keeping`: it passed its
 * checks and may keep the new system.
 *
 * The others are final:
 *
 * - `updated`: it runs the new system.
 * - `unchanged`: it already ran the new system.
 * - `tried`: it has tested the new system, in a rollout that only tests.
 * - `returned`: it went back to its previous system.
 * - `failed`: it failed before anything was changed.
 * - `skipped`: the rollout left it out.
 */
export const rolloutStepSchema = z.enum([
  'building',
  'ready',
  'draining',
  'switching',
  'keeping',
  'updated',
  'unchanged',
  'tried',
  'returned',
  'failed',
  'skipped',
]);
/** A host's step in a rollout. */
export type RolloutStep = z.infer<typeof rolloutStepSchema>;

/**
 * How a host activates a new system. `live`: while it keeps running. `reboot`: parts of the system, like the kernel,
 * need a reboot.
 */
export const rolloutModeSchema = z.enum(['live', 'reboot']);
/** How a host activates a new system. */
export type RolloutMode = z.infer<typeof rolloutModeSchema>;

/** The progress of one host in one rollout. */
export const rolloutHostSchema = z.strictObject({
  kind: z.literal('rollouthost'),
  rollout: nameSchema,
  hostId: z.int().min(1),
  /** The host's name, which stays readable after the host has left. */
  host: nameSchema,
  modifiedIndex: z.int(),
  createdAtMs: z.number(),
  step: rolloutStepSchema,
  /** Wall clock since when it has this step. */
  sinceMs: z.number(),
  /** Why it has this step, in one line. */
  message: z.string().max(1024),
  /** Raft index at which it was allowed to switch. Identifies this attempt on the host. */
  token: z.int().min(1).optional(),
  /** The system that it ran before, and the new one. Absent until it has built. */
  from: systemPathSchema.optional(),
  to: systemPathSchema.optional(),
  /** Whether it activates the new system live or by a reboot. */
  way: rolloutModeSchema.optional(),
  /** Why it needs a reboot, and what differs between the two systems. */
  changes: z.string().max(2048).optional(),
  /** Set if the host did not stay healthy after its update. It keeps the new system, and counts as a failure. */
  ill: z.literal(true).optional(),
  /**
   * Set if the host rolled back for a reason other than the new system, for example because the rollout was aborted.
   */
  interrupted: z.literal(true).optional(),
  /**
   * Set while the host retries a build that has failed for a reason that may be temporary. Only in the rollout of a
   * follow.
   */
  retrying: z.literal(true).optional(),
  /** How many of its turns (attempts to update) were interrupted, and begun again. Only in the rollout of a follow. */
  repeats: z.int().min(1).optional(),
  /** Set if the rollout has cordoned the host, and must uncordon it. */
  drained: z.literal(true).optional(),
  /** Set if the rollout was aborted and rolls the host back: `to` is then the system from before the rollout. */
  back: z.literal(true).optional(),
  /**
   * The VMs that were ready on the host before its reboot, until they are ready again and have returned. `sent`: the
   * rollout will not try again to move this VM back to the host.
   */
  vms: z
    .array(z.strictObject({ name: vmNameSchema, uid: z.string(), sent: z.literal(true).optional() }))
    .max(ROLLOUT_VMS_MAX)
    .optional(),
  /**
   * Set once the rollout has paused because this host's reboot would stop more VMs of a set than the set allows. When
   * it continues, the reboot may do so.
   */
  mayStop: z.literal(true).optional(),
  /** Set if the host is the only voter and its turn has come. Another host should vote until that turn is over. */
  yields: z.literal(true).optional(),
});
/** The progress of one host in one rollout. */
export type RolloutHost = z.infer<typeof rolloutHostSchema>;

/** Name of the record. */
export function rolloutHostName({ rollout, hostId }: Pick<RolloutHost, 'rollout' | 'hostId'>): string {
  return `${rollout}.${hostId}`;
}

/** Whether the rollout currently has the host out of service. */
export function isTaken({ step }: Pick<RolloutHost, 'step'>): boolean {
  return step === 'draining' || step === 'switching' || step === 'keeping';
}

/** Whether the host was updated to a different system. */
export function hasNewSystem({ step, back, from, to }: RolloutHost): boolean {
  return step === 'updated' && back !== true && from !== to;
}

/** Whether the host's part in its rollout is over. */
export function isHostDone({ step }: Pick<RolloutHost, 'step'>): boolean {
  return step !== 'building' && step !== 'ready' && !isTaken({ step });
}
