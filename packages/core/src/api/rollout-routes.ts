/** Routes of rollouts, with their requests and responses; `routes.ts` joins them with all others. */
import { z } from 'zod';
import type { ErrorCode } from '../base/errors.ts';
import { labelsSchema, nameSchema } from '../model/names.ts';
import { ROLLOUT_HOSTS_MAX, rolloutSchema, rolloutSpecSchema } from '../model/rollout/rollout.ts';
import { rolloutHostSchema, rolloutStepSchema } from '../model/rollout/rollout-host.ts';
import { routeTable } from './route.ts';
import { CHANGE, LIST, READ } from './route-errors.ts';
import { listQuerySchema, listSchema, logsQuerySchema, readQuerySchema } from './schemas.ts';

const nameParams = z.strictObject({ name: nameSchema });

/** A rollout as clients see it. */
export const rolloutViewSchema = rolloutSchema.omit({ hosts: true }).extend({
  /** Number of its hosts, in total and by step. */
  total: z.int(),
  steps: z.partialRecord(rolloutStepSchema, z.int()),
  /**
   * Why no further host begins its update, in one line. Empty while nothing blocks the rollout, and when it is over.
   */
  waitsFor: z.string(),
});
/** A rollout as clients see it. */
export type RolloutView = z.infer<typeof rolloutViewSchema>;

/**
 * One host of a rollout as clients see it.
 *
 * - `from`, `to`: its previous and its new system.
 * - `way`: whether it switches live or reboots.
 * - `back`: the rollout was aborted, and rolls this host back.
 * - `ill`: the host did not stay healthy after its update.
 */
export const rolloutHostViewSchema = rolloutHostSchema
  .pick({ host: true, hostId: true, step: true, sinceMs: true, message: true, from: true, to: true, way: true })
  .extend({
    ...rolloutHostSchema.pick({ changes: true, back: true, ill: true }).shape,
    reachable: z.boolean(),
    /** In a plan, for a host that reboots: which of its running VMs would migrate live, and which would restart. A very large plan has it only for its first hosts. */
    guests: z.object({ live: z.array(z.string()), restart: z.array(z.string()) }).optional(),
    /** What blocks this host's next step, in one line. Empty if nothing does, or if the host has finished. */
    waitsFor: z.string(),
  });
/** One host of a rollout as clients see it. */
export type RolloutHostView = z.infer<typeof rolloutHostViewSchema>;

/** A rollout with its hosts, in the order of their turns. */
export const rolloutDetailSchema = rolloutViewSchema.extend({ hosts: z.array(rolloutHostViewSchema) });
/** A rollout with its hosts, in the order of their turns. */
export type RolloutDetail = z.infer<typeof rolloutDetailSchema>;

const { shape } = rolloutSpecSchema;

/** Body of `POST /v1/rollouts`. */
export const rolloutCreateRequestSchema = z.strictObject({
  /** Default: chosen by the cluster. */
  name: nameSchema.optional(),
  flake: shape.flake,
  action: shape.action.default('switch'),
  /** Number of hosts that go first. Default: 1 if the rollout has more than 2 hosts, otherwise 0. */
  canary: shape.canary.optional(),
  maxUnavailable: shape.maxUnavailable.default(1),
  soakSeconds: shape.soakSeconds.default(30),
  timeoutSeconds: shape.timeoutSeconds.default(600),
  checks: shape.checks.default([]),
  drainSeconds: shape.drainSeconds.default(600),
  /** `skip`: the rollout ends without updating unreachable hosts. `wait`: it continues until they are back. */
  offline: shape.offline.default('skip'),
  /** Also switches hosts to a system that they have rolled back from before. */
  retry: shape.retry,
  /** Each host holds a slot of this lock while it is out of service. */
  lock: shape.lock,
  lockSlots: shape.lockSlots,
  /** Names of its hosts. Default: all hosts. */
  hosts: z.array(nameSchema).min(1).max(ROLLOUT_HOSTS_MAX).optional(),
  /** Only hosts that have all of these labels. */
  select: labelsSchema.optional(),
  /** Only plans the rollout: hosts build their new systems, and nothing switches until the rollout is started. */
  plan: z.boolean().default(false),
});

export const rolloutChangeResponseSchema = z.object({
  rollout: rolloutDetailSchema,
  changed: z.boolean(),
  index: z.int(),
});

const errors: readonly ErrorCode[] = [...CHANGE, 'N3X_NOT_FOUND', 'N3X_VERSION'];
/** The common part of the routes that start, pause, resume and abort a rollout. */
const steerRouteDefaults = {
  method: 'POST',
  params: nameParams,
  errors,
  access: { action: 'govern', resource: 'rollout', verb: 'steer' },
  answer: { type: 'json', schema: rolloutChangeResponseSchema },
} as const;

/** The routes by operation id. */
export const ROLLOUT_ROUTES = routeTable('rollouts', {
  listRollouts: {
    method: 'GET',
    path: '/v1/rollouts',
    summary: 'List rollouts, oldest first',
    access: { action: 'read', resource: 'rollout', verb: 'list' },
    query: listQuerySchema,
    answer: { type: 'json', schema: listSchema(rolloutViewSchema) },
    errors: LIST,
  },
  createRollout: {
    method: 'POST',
    path: '/v1/rollouts',
    summary: 'Start or plan a rollout of a NixOS configuration to hosts, a few at a time',
    description:
      'Each host builds `nixosConfigurations.<its name>` of the flake itself, or else the configuration of its class, so it must be able to fetch the flake. ' +
      'With `plan`, the hosts build and nothing else happens until the rollout is started.',
    access: { action: 'govern', resource: 'rollout', verb: 'create' },
    dryRun: true,
    body: rolloutCreateRequestSchema,
    answer: { type: 'json', schema: rolloutChangeResponseSchema, created: true },
    errors,
  },
  getRollout: {
    method: 'GET',
    path: '/v1/rollouts/:name',
    summary: 'Show one rollout with its hosts, and what it waits for',
    access: { action: 'read', resource: 'rollout', verb: 'get' },
    params: nameParams,
    query: readQuerySchema,
    answer: { type: 'json', schema: rolloutDetailSchema.extend({ index: z.int(), stale: z.boolean() }) },
    errors: [...READ, 'N3X_NOT_FOUND'],
  },
  getRolloutLog: {
    method: 'GET',
    path: '/v1/rollouts/:name/hosts/:host/log',
    summary: 'Read what a rollout did on a host: the build, the switch, the checks, and a rollback',
    description: "With `follow`, the answer ends when the host's part is over, or when its n3xd restarts.",
    access: { action: 'read', resource: 'rollout', verb: 'logs' },
    params: nameParams.extend({ host: nameSchema }),
    query: logsQuerySchema.omit({ kind: true }),
    answer: { type: 'text' },
    errors: [...READ, 'N3X_NOT_FOUND', 'N3X_UNREACHABLE'],
  },
  startRollout: { ...steerRouteDefaults, path: '/v1/rollouts/:name/start', summary: 'Start a planned rollout' },
  pauseRollout: {
    ...steerRouteDefaults,
    path: '/v1/rollouts/:name/pause',
    summary: 'Pause a rollout',
    description: 'No further host is updated. Hosts that are switching finish.',
  },
  resumeRollout: {
    ...steerRouteDefaults,
    path: '/v1/rollouts/:name/resume',
    summary: 'Resume a paused rollout',
    description: 'This accepts the failures so far. The next one pauses the rollout again.',
  },
  abortRollout: {
    ...steerRouteDefaults,
    path: '/v1/rollouts/:name/abort',
    summary: 'Abort a rollout',
    description:
      'No further host is updated, and hosts that are switching finish. With `rollback`, all its hosts roll back to their ' +
      'previous system. That also works for a finished rollout.',
    body: z.strictObject({ rollback: z.boolean().default(false) }),
  },
});
