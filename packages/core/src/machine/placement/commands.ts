/**
 * Schemas of the log's commands that choose the host of a VM. The placement controller is the scheduler, which runs on
 * the leader.
 */
import { z } from 'zod';
import { nameSchema } from '../../model/names.ts';
import { weighingSchema } from '../../model/placement/weighing.ts';
import { vmNameSchema } from '../../model/vm/vm-name.ts';
import { epoch, hostId, uid } from '../command-fields.ts';

/** Maximum number of VMs that may be preempted for one VM. */
export const PREEMPT_MAX = 64;

/** One schema for each command type. */
export const PLACEMENT_COMMANDS = [
  /**
   * A decision of the placement controller. Refused if the VM or the host has changed since, or the VM does not fit.
   */
  z.strictObject({
    type: z.literal('vmAssign'),
    name: vmNameSchema,
    uid,
    hostId,
    /** `modifiedIndex` of the VM that the decision was based on. */
    baseIndex: z.int(),
    /** How the hosts compared. Recorded for explanations only; it has no effect. */
    weighing: weighingSchema.optional(),
  }),
  /**
   * A user places a pending VM. The hard rules of `fit.ts` apply here too. With `ifModifiedIndex`, it is refused if the
   * VM has changed since.
   */
  z.strictObject({
    type: z.literal('vmPlace'),
    name: vmNameSchema,
    host: nameSchema,
    ifModifiedIndex: z.int().optional(),
  }),
  /** The placement controller decided to preempt VMs of lower priority for this one. */
  z.strictObject({
    type: z.literal('vmPreempt'),
    name: vmNameSchema,
    uid,
    hostId,
    baseIndex: z.int(),
    victims: z
      .array(z.strictObject({ name: vmNameSchema, uid, epoch }))
      .min(1)
      .max(PREEMPT_MAX),
  }),
  /** The placement controller found no host. `message` gives the reason for each host. */
  z.strictObject({
    type: z.literal('vmUnplaceable'),
    name: vmNameSchema,
    uid,
    baseIndex: z.int(),
    reason: z.string().max(64),
    message: z.string().max(1024),
    weighing: weighingSchema.optional(),
  }),
] as const;

type AnyPlacementCommand = z.infer<(typeof PLACEMENT_COMMANDS)[number]>;
/** Any of these commands, or the one with the given type. */
export type PlacementCommand<T extends AnyPlacementCommand['type'] = AnyPlacementCommand['type']> = Extract<
  AnyPlacementCommand,
  { type: T }
>;
