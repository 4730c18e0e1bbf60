/** Schemas of the log's commands about VM sets: the requests of users, and the steps of the leader's set controller. */
import { z } from 'zod';
import { maxUnavailableSchema, onFailureSchema, replicasSchema, templateSchema } from '../../model/set/vm-set.ts';
import { vmNameSchema } from '../../model/vm/vm-name.ts';

const uid = z.string().min(1).max(40);
/** The number of a member, as in `web-0`. */
const ordinal = z.int().min(0);
/** If given, the command is refused unless the set has this generation. */
const ifGeneration = z.int().optional();

/** One step of the leader's set controller. `apply` checks each step again, whatever the leader believed. */
export const setStepSchema = z.discriminatedUnion('type', [
  /** Creates the member with this number. */
  z.strictObject({ type: z.literal('create'), ordinal }),
  /** Deletes a member that is no longer wanted, or that was lost with its host. */
  z.strictObject({ type: z.literal('remove'), ordinal }),
  /** Updates a member to this revision of the template. */
  z.strictObject({ type: z.literal('update'), ordinal, template: z.int().min(1) }),
  /** Restarts a member as part of a rolling restart. */
  z.strictObject({ type: z.literal('restart'), ordinal }),
  /** Records that the set is in the requested state. */
  z.strictObject({ type: z.literal('settle') }),
  /** Deletes the record of a set once its last member is gone. */
  z.strictObject({ type: z.literal('forget') }),
]);
/** One step of the leader's set controller. */
export type SetStep = z.infer<typeof setStepSchema>;

/** One schema for each command type. */
export const VM_SET_COMMANDS = [
  /** Changes nothing if the set exists with the same settings. Otherwise an existing set is a conflict. */
  z.strictObject({
    type: z.literal('vmSetCreate'),
    name: vmNameSchema,
    uid,
    template: templateSchema,
    replicas: replicasSchema,
    maxUnavailable: maxUnavailableSchema,
    onFailure: onFailureSchema,
    /** Its members are created but not started. */
    power: z.literal('stopped').optional(),
  }),
  z.strictObject({ type: z.literal('vmSetScale'), name: vmNameSchema, replicas: replicasSchema, ifGeneration }),
  /** Changes the template. Members are updated a few at a time. */
  z.strictObject({
    type: z.literal('vmSetUpdate'),
    name: vmNameSchema,
    template: templateSchema,
    rebuild: z.boolean(),
    maxUnavailable: maxUnavailableSchema.optional(),
    onFailure: onFailureSchema.optional(),
    ifGeneration,
  }),
  /** Returns to an earlier revision: the one numbered `to`, or the last one that every member was ready with. */
  z.strictObject({ type: z.literal('vmSetRollback'), name: vmNameSchema, to: z.int().min(1).optional(), ifGeneration }),
  /** Starts or stops all members at the same time, or restarts them a few at a time. */
  z.strictObject({
    type: z.literal('vmSetRun'),
    name: vmNameSchema,
    action: z.enum(['start', 'stop', 'restart']),
    ifGeneration,
  }),
  /** Deletes the set and its VMs. With `keepVolumes` their volumes stay, as volumes without a VM. */
  z.strictObject({
    type: z.literal('vmSetDelete'),
    name: vmNameSchema,
    keepVolumes: z.boolean().optional(),
    ifGeneration,
  }),
  // One step of the leader's set controller. `uid` tells the set from a deleted one of the same name.
  z.strictObject({ type: z.literal('vmSetStep'), name: vmNameSchema, uid, step: setStepSchema }),
] as const;

type AnyVmSetCommand = z.infer<(typeof VM_SET_COMMANDS)[number]>;
/** Any of these commands, or the one with the given type. */
export type VmSetCommand<T extends AnyVmSetCommand['type'] = AnyVmSetCommand['type']> = Extract<
  AnyVmSetCommand,
  { type: T }
>;
