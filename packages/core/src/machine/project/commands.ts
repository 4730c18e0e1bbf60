/**
 * Schemas of the log's commands that create, change and delete projects. `strategy` is the placement strategy of the
 * project's VMs. With `ifModifiedIndex`, a command is refused if the project has changed since.
 */
import { z } from 'zod';
import { strategySchema } from '../../model/placement/placement.ts';
import { approvedSchema, quotaChangesSchema, quotasSchema } from '../../model/project/project.ts';
import { projectNameSchema } from '../../model/vm/vm-name.ts';

/** One schema for each command type. */
export const PROJECT_COMMANDS = [
  /**
   * Changes nothing if the project exists with the same quotas and strategy. Otherwise an existing project is a
   * conflict.
   */
  z.strictObject({
    type: z.literal('projectCreate'),
    name: projectNameSchema,
    quotas: quotasSchema,
    strategy: strategySchema.optional(),
  }),
  /** Changes the named settings only. A null strategy restores the cluster's. */
  z.strictObject({
    type: z.literal('projectSet'),
    name: projectNameSchema,
    quotas: quotaChangesSchema,
    strategy: strategySchema.nullable().optional(),
    /** Flakes, networks and images to add to the project's approved lists. `withdraw` removes entries. */
    approve: approvedSchema.optional(),
    withdraw: approvedSchema.optional(),
    ifModifiedIndex: z.int().optional(),
  }),
  /** Refused while the project has VMs or volumes. */
  z.strictObject({ type: z.literal('projectDelete'), name: projectNameSchema, ifModifiedIndex: z.int().optional() }),
] as const;

type AnyProjectCommand = z.infer<(typeof PROJECT_COMMANDS)[number]>;
/** Any of these commands, or the one with the given type. */
export type ProjectCommand<T extends AnyProjectCommand['type'] = AnyProjectCommand['type']> = Extract<
  AnyProjectCommand,
  { type: T }
>;
