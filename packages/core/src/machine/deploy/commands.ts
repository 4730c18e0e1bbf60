/** Schemas of the commands with which a host records its deploys. The deploy's changes are ordinary requests. */
import { z } from 'zod';
import { DECLARED_MAX } from '../../model/collection/collection.ts';
import { activationSchema, declaredObjectSchema, deployIdSchema, deploySchema } from '../../model/deploy/deploy.ts';
import { hostId } from '../command-fields.ts';

export const DEPLOY_COMMANDS = [
  /** The host runs a configuration with these objects. */
  z.strictObject({
    type: z.literal('deployBegin'),
    hostId,
    activation: activationSchema,
    /** The last activation that the host has seen in the log. So a late copy cannot undo a later deploy. */
    after: deployIdSchema.optional(),
    objects: z.array(declaredObjectSchema).max(DECLARED_MAX),
  }),
  /** The deploy has sent all its requests. */
  z.strictObject({
    type: z.literal('deployEnd'),
    hostId,
    id: deployIdSchema,
    ...deploySchema.pick({ index: true, problems: true, changed: true }).shape,
  }),
  /** The deploy goes on, because another host has given up a guest that it waits for. */
  z.strictObject({ type: z.literal('deployResume'), hostId, id: deployIdSchema }),
  /** The host's configuration no longer hands anything over. */
  z.strictObject({ type: z.literal('deployForget'), hostId }),
] as const;

type AnyDeployCommand = z.infer<(typeof DEPLOY_COMMANDS)[number]>;
/** Any of these commands, or the one with the given type. */
export type DeployCommand<T extends AnyDeployCommand['type'] = AnyDeployCommand['type']> = Extract<
  AnyDeployCommand,
  { type: T }
>;
