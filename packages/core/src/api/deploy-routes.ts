/** Routes through which a host's configuration hands its guests and other objects to n3xd. */
import { z } from 'zod';
import { DECLARED_MAX } from '../model/collection/collection.ts';
import { activationSchema } from '../model/deploy/deploy.ts';
import { flakeRefSchema, nameSchema } from '../model/names.ts';
import { evaluatedSchema } from '../model/vm/revision.ts';
import { declarationsSchema } from './collection-routes.ts';
import { routeTable } from './route.ts';
import { CHANGE } from './route-errors.ts';
import { changeResponseSchema } from './schemas.ts';

const hostGuestSchema = z.strictObject({
  name: nameSchema,
  /** The store path of its runner. */
  runner: flakeRefSchema.startsWith('/').max(512),
  evaluated: evaluatedSchema,
  /** Whether it starts when it is new. */
  autostart: z.boolean(),
});
/** An entry of a host's `microvm.vms`, as the host has built it. */
export type HostGuest = z.infer<typeof hostGuestSchema>;

export const handOverSchema = z.strictObject({
  activation: activationSchema,
  objects: declarationsSchema,
  /** The VMs among `objects` that belong on this host. n3x adopts their microVMs. */
  guests: z.array(hostGuestSchema).max(DECLARED_MAX),
  /** The entries of `microvm.vms` that the host has, but does not hand over. Their VMs stay as they are. */
  otherBlocks: z.array(nameSchema).max(DECLARED_MAX).default([]),
  /** Take over objects of the same names that are somebody else's. */
  take: z.boolean().default(false),
  /** Delete the objects of the host's collection that no host declares. Their volumes are kept. */
  prune: z.boolean().default(false),
  /** Accept all harms. */
  yes: z.boolean().default(false),
});
/** What a host's configuration declares, and how it came to run. */
export type HandOver = z.infer<typeof handOverSchema>;

/** The routes by operation id. */
export const DEPLOY_ROUTES = routeTable('hosts', {
  handOver: {
    method: 'PUT',
    path: '/v1/local/deploy',
    summary: "Hand over the objects of this host's configuration",
    description:
      'Only on the main socket. Answers immediately, even without a cluster or a quorum. n3xd applies the objects as soon as it can, ' +
      "and the host's field `deploy` has the outcome.",
    access: { action: 'govern', resource: 'host', verb: 'deploy' },
    body: handOverSchema,
    answer: {
      type: 'json',
      schema: z.object({
        /** Whether a rollout of n3x is switching this host. */
        isInRollout: z.boolean(),
      }),
    },
    errors: ['N3X_VERSION', 'N3X_STORAGE'],
  },
  forgetDeploy: {
    method: 'DELETE',
    path: '/v1/local/deploy',
    summary: "Forget what this host's configuration has handed over",
    description: 'Only on the main socket. The objects stay as they are.',
    access: { action: 'govern', resource: 'host', verb: 'deploy' },
    answer: { type: 'json', schema: changeResponseSchema },
    errors: [...CHANGE, 'N3X_STORAGE'],
  },
});
