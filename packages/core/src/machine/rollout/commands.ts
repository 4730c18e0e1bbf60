/**
 * Schemas of the log's commands about rollouts: the requests of users, the reports of hosts, and the steps of the
 * leader's controller. A host's "turn" is the time in which it is out of service to drain and switch to its new system.
 * A `token` is the log index at which the host was allowed to switch, and identifies that attempt.
 */
import { z } from 'zod';
import { flakeRefSchema, labelsSchema, nameSchema } from '../../model/names.ts';
import { ROLLOUT_HOSTS_MAX, rolloutSpecSchema } from '../../model/rollout/rollout.ts';
import { rolloutModeSchema, systemPathSchema } from '../../model/rollout/rollout-host.ts';
import { vmNameSchema } from '../../model/vm/vm-name.ts';
import { epoch, hostId, uid } from '../command-fields.ts';

/** Maximum number of VMs in one `overdue` step. */
export const OVERDUE_MAX = 256;

const index = z.int().min(1);
const message = z.string().max(1024);

/** What a host reports about its part in a rollout. */
export const rolloutReportSchema = z.discriminatedUnion('type', [
  /** The host has resolved the revision of the flake. All hosts build the first reported revision. */
  z.strictObject({ type: z.literal('locked'), flake: flakeRefSchema }),
  /**
   * The host has built its new system `to`, and now runs `from`. `way` says whether it will activate it live or with a
   * reboot. `changes` describes what differs. `unchanged`: it already runs that system, and would also boot into it.
   */
  z.strictObject({
    type: z.literal('built'),
    from: systemPathSchema,
    to: systemPathSchema,
    way: rolloutModeSchema,
    changes: z.string().max(2048),
    unchanged: z.boolean(),
  }),
  /** The host cannot build the system, or may not run it. Nothing was changed. */
  z.strictObject({ type: z.literal('failed'), message }),
  /**
   * The host's build has failed for a reason that may be transient, and it retries. Only for the rollout of a follow.
   */
  z.strictObject({ type: z.literal('retrying'), message }),
  /** Somebody has switched the host to another system since its build. Only for the rollout of a follow. */
  z.strictObject({ type: z.literal('drifted'), from: systemPathSchema }),
  /** The new system has passed its checks. The host asks to keep it. */
  z.strictObject({ type: z.literal('passed'), token: index }),
  /**
   * The host's switch is over. `kept`: it runs the new system, otherwise the previous one. `interrupted`: it rolled
   * back, but not because of the new system.
   */
  z.strictObject({
    type: z.literal('ended'),
    token: index,
    kept: z.boolean(),
    message,
    interrupted: z.literal(true).optional(),
    /** The host has kept its new system, and its hook has failed. */
    ill: z.literal(true).optional(),
  }),
  /** The host runs the new system, but no longer passes its health checks. */
  z.strictObject({ type: z.literal('ill'), message }),
]);
/** What a host reports about its part in a rollout. */
export type RolloutReport = z.infer<typeof rolloutReportSchema>;

/** One step of the leader's rollout controller. `apply` checks each step again, whatever the leader believed. */
export const rolloutControlSchema = z.discriminatedUnion('type', [
  /** Gives a host its turn. `lost`: other hosts that the leader does not hear from now. */
  z.strictObject({ type: z.literal('begin'), hostId, lost: z.array(hostId).max(16) }),
  /** The host's VMs have moved away, as far as they can. */
  z.strictObject({ type: z.literal('drained'), hostId, lost: z.array(hostId).max(16) }),
  /** The rollout goes on without an unreachable or removed host. */
  z.strictObject({ type: z.literal('skip'), hostId }),
  /** Hosts have failed, so a user must decide. */
  z.strictObject({ type: z.literal('pause'), message }),
  /** The only voter is the next host to update, so its vote should move to another host. */
  z.strictObject({ type: z.literal('yield'), hostId }),
  /** Moves a VM to a host that has rebooted. */
  z.strictObject({ type: z.literal('send'), hostId, name: vmNameSchema, uid, epoch }),
  /** The VMs of a host that has rebooted are ready, and have returned as far as they will. */
  z.strictObject({ type: z.literal('settle'), hostId }),
  /**
   * The rollout has waited too long: `vms` are not ready in time, or a set cannot spare the VMs of `hostId` for its
   * reboot. A user must decide.
   */
  z.strictObject({
    type: z.literal('overdue'),
    vms: z.array(vmNameSchema).max(OVERDUE_MAX),
    hostId: hostId.optional(),
    message,
  }),
  /** All hosts have finished. */
  z.strictObject({ type: z.literal('finish') }),
]);
/** One step of the leader's rollout controller. */
export type RolloutControl = z.infer<typeof rolloutControlSchema>;
/** The step with this type. */
export type ControlOf<T extends RolloutControl['type']> = Extract<RolloutControl, { type: T }>;

/** One schema for each command type. */
export const ROLLOUT_COMMANDS = [
  /**
   * Creates a rollout over the hosts that are named in `hosts` and also have all labels of `select`. An absent field
   * excludes no host. Its hosts start to build. With `plan`, they only build until a user starts the rollout.
   */
  z.strictObject({
    type: z.literal('rolloutCreate'),
    /** Default: chosen by the cluster. */
    name: nameSchema.optional(),
    spec: rolloutSpecSchema,
    hosts: z.array(nameSchema).min(1).max(ROLLOUT_HOSTS_MAX).optional(),
    select: labelsSchema.optional(),
    plan: z.boolean(),
  }),
  /**
   * Starts a planned rollout, or pauses, resumes or aborts one. With `back`, an abort also rolls back the updated
   * hosts.
   */
  z.strictObject({
    type: z.literal('rolloutSet'),
    name: nameSchema,
    action: z.enum(['start', 'pause', 'resume', 'abort']),
    back: z.boolean().optional(),
  }),
  // A host reports its progress. `createdIndex` tells the rollout from an earlier one of the same name.
  z.strictObject({
    type: z.literal('rolloutReport'),
    name: nameSchema,
    createdIndex: index,
    hostId,
    report: rolloutReportSchema,
  }),
  // The leader's controller takes a step.
  z.strictObject({
    type: z.literal('rolloutControl'),
    name: nameSchema,
    createdIndex: index,
    step: rolloutControlSchema,
  }),
] as const;

type AnyRolloutCommand = z.infer<(typeof ROLLOUT_COMMANDS)[number]>;
/** Any of these commands, or the one with the given type. */
export type RolloutCommand<T extends AnyRolloutCommand['type'] = AnyRolloutCommand['type']> = Extract<
  AnyRolloutCommand,
  { type: T }
>;
