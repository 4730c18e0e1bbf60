/** Routes that move VMs: drains, migrations and rebalancing. `routes.ts` joins them with all others. */
import { z } from 'zod';
import { DRAIN_DEADLINE_MAX_SECONDS, drainModeSchema, drainParallelSchema, drainSchema } from '../model/host/drain.ts';
import { MOVE_OPTIONS } from '../model/move/live.ts';
import { nameSchema } from '../model/names.ts';
import { vmNameSchema } from '../model/vm/vm-name.ts';
import { noteShape } from './note-schemas.ts';
import { routeTable } from './route.ts';
import { CHANGE, READ } from './route-errors.ts';
import { changeQuerySchema, changeResponseSchema, readQuerySchema, vmChangeResponseSchema } from './schemas.ts';

const nameParams = z.strictObject({ name: nameSchema });

/** Maximum number of VMs that one plan may move; the replicated command has the same limit. */
const PLAN_MAX = 64;

/** Body of `POST /v1/hosts/:name/drain`. */
export const drainRequestSchema = z.strictObject({
  /** `drain` moves a few VMs at a time. `evacuate` moves all at once, and ignores placement preferences. */
  mode: drainModeSchema.default('drain'),
  /** How many VMs move at the same time. Default: 4 for a drain, 256 for an evacuation. */
  parallel: drainParallelSchema.optional(),
  /** Seconds from now after which the drain ends, finished or not. */
  deadlineSeconds: z.int().min(1).max(DRAIN_DEADLINE_MAX_SECONDS).optional(),
  /**
   * Asserts that the unreachable host is powered off, so its VMs do not wait for their grace period. If the host is on,
   * they may run twice.
   */
  hostIsOff: z.boolean().optional(),
});

/** Progress of a drain. */
export const drainViewSchema = z.object({
  host: z.string(),
  /** Null when the host is not being drained. */
  drain: drainSchema.nullable(),
  /** Number of VMs that have left since the drain began, and have started again if they ran before. */
  moved: z.int(),
  moving: z.int(),
  waiting: z.int(),
  stuck: z.int(),
  /** Uids of volumes on the host that belong to no VM. A drain does not move them. At most 256. */
  volumes: z.array(z.string()),
  vms: z.array(
    z.object({
      name: z.string(),
      state: z.enum(['moving', 'waiting', 'stuck']),
      /** Its new host, once chosen. */
      to: z.string().nullable(),
      /** Current step, or the reason why the VM is stuck. */
      text: z.string(),
      /** Set while it may still run on its unreachable host, for its `hostLossGraceSeconds`. */
      inGrace: z.literal(true).optional(),
      /** Set when it has left the host. It is `moving` until it starts, and `stuck` while it cannot. */
      hasLeft: z.literal(true).optional(),
    }),
  ),
  index: z.int(),
  stale: z.boolean(),
});
/** Progress of a drain. */
export type DrainView = z.infer<typeof drainViewSchema>;

const plannedMoveFields = {
  name: vmNameSchema,
  uid: z.string().min(1).max(64),
  /** Epoch of the assignment that the plan was based on. */
  epoch: z.int().min(1),
  /** The id of the new host. */
  targetId: z.int().min(1),
};

/** Moves that would balance the hosts. */
export const rebalancePlanSchema = z.object({
  moves: z.array(
    z.object({
      ...plannedMoveFields,
      from: z.string(),
      to: z.string(),
      /**
       * How many points the new host scores higher than the present one in placement. The placement strategy alone
       * gives up to 100 points.
       */
      gain: z.number(),
    }),
  ),
  /** Number of VMs that were examined. */
  considered: z.int(),
  index: z.int(),
  stale: z.boolean(),
});
/** Moves that would balance the hosts. */
export type RebalancePlanView = z.infer<typeof rebalancePlanSchema>;

/** Body of `POST /v1/cluster/rebalance`: a plan, or part of one. */
export const rebalanceRequestSchema = z.strictObject({
  moves: z.array(z.strictObject(plannedMoveFields)).min(1).max(PLAN_MAX),
});

/** The routes by operation id. */
export const MOVE_ROUTES = routeTable('hosts', {
  drainHost: {
    method: 'POST',
    path: '/v1/hosts/:name/drain',
    summary: 'Move all VMs off a host and stop placing new ones on it',
    description:
      'Answers once the request is durable. The leader then moves VMs until the host is empty, the deadline passes or the ' +
      'drain is cancelled. A VM that fits nowhere else keeps running here and reports why.',
    access: { action: 'operate', resource: 'host', verb: 'drain' },
    dryRun: true,
    params: nameParams,
    body: drainRequestSchema,
    answer: { type: 'json', schema: changeResponseSchema.extend(noteShape) },
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
  undrainHost: {
    method: 'POST',
    path: '/v1/hosts/:name/undrain',
    summary: 'End the drain of a host and let it take VMs again',
    access: { action: 'operate', resource: 'host', verb: 'drain' },
    params: nameParams,
    answer: { type: 'json', schema: changeResponseSchema },
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
  getDrain: {
    method: 'GET',
    path: '/v1/hosts/:name/drain',
    summary: 'Show the progress of a drain, VM by VM',
    access: { action: 'read', resource: 'host', verb: 'get' },
    params: nameParams,
    query: readQuerySchema,
    answer: { type: 'json', schema: drainViewSchema },
    errors: [...READ, 'N3X_NOT_FOUND'],
  },
  migrateVm: {
    method: 'POST',
    path: '/v1/vms/:name/migrate',
    tag: 'vms',
    summary: 'Move a VM to another host, by default the best one',
    description:
      'Without `way`, the VM migrates live if it can. Otherwise the new host builds it while it runs, and it is then stopped, ' +
      'removed from the old host and started on the new one. The hard placement rules apply.',
    access: { action: 'operate', resource: 'vm', verb: 'migrate' },
    dryRun: true,
    params: z.strictObject({ name: vmNameSchema }),
    query: changeQuerySchema,
    body: z.strictObject({
      host: nameSchema.optional(),
      /** Also move the VMs on its host that it has an affinity to. */
      together: z.boolean().default(false),
      ...MOVE_OPTIONS,
    }),
    answer: {
      type: 'json',
      /** `together`: names of the VMs that move with it. */
      schema: vmChangeResponseSchema.extend({ together: z.array(z.string()) }),
    },
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
  cancelMigration: {
    method: 'POST',
    path: '/v1/vms/:name/migrate/cancel',
    tag: 'vms',
    summary: 'Cancel the migration of a VM',
    description:
      'The VM keeps running where it is, or is started there again if it has already stopped. Changes nothing when the ' +
      'migration has ended. Refused while the host is being drained, and for a VM that was preempted.',
    access: { action: 'operate', resource: 'vm', verb: 'migrate' },
    params: z.strictObject({ name: vmNameSchema }),
    query: changeQuerySchema,
    answer: { type: 'json', schema: vmChangeResponseSchema },
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
  planRebalance: {
    method: 'GET',
    path: '/v1/cluster/rebalance',
    tag: 'cluster',
    summary: 'Plan moves that would balance the hosts',
    description: 'Returns a plan based on the state as of `index`. Changes nothing.',
    access: { action: 'read', resource: 'cluster', verb: 'plan' },
    query: readQuerySchema.extend({ max: z.coerce.number().int().min(1).max(PLAN_MAX).default(10) }),
    answer: { type: 'json', schema: rebalancePlanSchema },
    errors: READ,
  },
  rebalanceCluster: {
    method: 'POST',
    path: '/v1/cluster/rebalance',
    tag: 'cluster',
    summary: 'Carry out a rebalancing plan, or part of one',
    description: 'Skips VMs that have moved since the plan was made, and moves that no longer fit.',
    access: { action: 'operate', resource: 'cluster', verb: 'rebalance' },
    body: rebalanceRequestSchema,
    answer: {
      type: 'json',
      schema: z.object({
        changed: z.boolean(),
        index: z.int(),
        /** Number of moves that were started. */
        moved: z.int(),
        /** Number of moves that were skipped. */
        left: z.int(),
        /** Why the first of the skipped moves was skipped. */
        reason: z.string().nullable(),
      }),
    },
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
});
