/** The progress of one host in one rollout. */
import { z } from 'zod';
import { nameSchema } from '../names.ts';
import { vmNameSchema } from '../vm/vm-name.ts';

/** Maximum number of VMs of one host that a rollout follows. */
export const ROLLOUT_VMS_MAX = 1024;

/** A store path of a NixOS system. */
export const systemPathSchema = z
  .string()
  .max(256)
  .regex(/^\/nix\/store\/[0-9a-z]{32}-[A-Za-z0-9+._?=-]+$/, 'a system is a path in /nix/store');

/**
 * `building`: it builds or fetches its new system. `ready`: it waits for its turn. `draining`: its VMs move away
 * before it reboots. `switching`: it may change its system. `keeping`: it passed its checks and may keep the new system.
 *
 * The others are final. `updated`; `unchanged`, because it already ran the new system; `tried`, for a rollout that only
 * tests; `returned` to its previous system; `failed` before anything was changed; `skipped`.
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
/** How far a host is. */
export type RolloutStep = z.infer<typeof rolloutStepSchema>;

/** How a host takes a new system. `reboot`: parts of it, like the kernel, need one. */
export const rolloutModeSchema = z.enum(['live', 'reboot']);
/** How a host takes a new system. */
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
  way: rolloutModeSchema.optional(),
  /** Why it needs a reboot, and what differs between the two systems. */
  changes: z.string().max(2048).optional(),
  /** Set when it did not stay well after its update. It keeps the new system, and counts as a failure. */
  ill: z.literal(true).optional(),
  /** Set when it went back for another reason than the new system, for example because the rollout was aborted. */
  interrupted: z.literal(true).optional(),
  /** Set while it repeats a build that has failed for a reason that may pass. Only in the rollout of a follow. */
  retrying: z.literal(true).optional(),
  /** How many of its turns were interrupted, and begun again. Only in the rollout of a follow. */
  repeats: z.int().min(1).optional(),
  /** Set when the rollout has cordoned the host, and must end that. */
  drained: z.literal(true).optional(),
  /** Set when the rollout was aborted and takes the host back: `to` is then the system from before the rollout. */
  back: z.literal(true).optional(),
  /**
   * The VMs that were ready on it before its reboot, until they are ready again and have returned. `sent`: the rollout
   * does not move this one to the host again.
   */
  vms: z
    .array(z.strictObject({ name: vmNameSchema, uid: z.string(), sent: z.literal(true).optional() }))
    .max(ROLLOUT_VMS_MAX)
    .optional(),
  /** Set when its reboot may stop more VMs of a set than the set allows, because the rollout has paused for that. */
  mayStop: z.literal(true).optional(),
  /** Set when it is the only voter and its turn has come. Until that is over, another host should vote. */
  yields: z.literal(true).optional(),
});
/** The progress of one host in one rollout. */
export type RolloutHost = z.infer<typeof rolloutHostSchema>;

/** Name of the record. */
export function rolloutHostName({ rollout, hostId }: Pick<RolloutHost, 'rollout' | 'hostId'>): string {
  return `${rollout}.${hostId}`;
}

/** Whether the host is away from service for its rollout. */
export function isTaken({ step }: Pick<RolloutHost, 'step'>): boolean {
  return step === 'draining' || step === 'switching' || step === 'keeping';
}

/** Whether the host was updated to another system than it had. */
export function hasNewSystem({ step, back, from, to }: RolloutHost): boolean {
  return step === 'updated' && back !== true && from !== to;
}

/** Whether the host's part in its rollout is over. */
export function isThrough({ step }: Pick<RolloutHost, 'step'>): boolean {
  return step !== 'building' && step !== 'ready' && !isTaken({ step });
}
