/** Routes of VM sets, with their requests and responses; `routes.ts` joins them with all others. */
import { z } from 'zod';
import {
  maxUnavailableSchema,
  onFailureSchema,
  replicasSchema,
  templateSchema,
  vmSetSchema,
} from '../model/set/vm-set.ts';
import { powerSchema, vmPhaseSchema, vmSpecSchema } from '../model/vm/vm.ts';
import { vmNameSchema } from '../model/vm/vm-name.ts';
import { changedFieldsSchema, noteShape } from './note-schemas.ts';
import { routeTable } from './route.ts';
import { CHANGE, LIST, READ } from './route-errors.ts';
import { changeResponseSchema, listQuerySchema, listSchema, readQuerySchema } from './schemas.ts';

const nameParams = z.strictObject({ name: vmNameSchema });
/** Refuse with a conflict unless the set is at this generation. */
const ifGeneration = z.int().min(1).optional();

/** A set as clients see it. */
export const setViewSchema = vmSetSchema.omit({ span: true }).extend({
  /** The template that members should have. */
  template: vmSpecSchema,
  /** Number of members whose guest is ready. */
  ready: z.int(),
  /** Number of members with the current revision of the template. */
  updated: z.int(),
  /** Number of members that are missing or not ready. */
  unavailable: z.int(),
  /**
   * `settled`: the set has nothing left to do. `stopped`: the set is stopped, as asked. `failed`: the current revision
   * failed on a member, and no other member gets it.
   */
  state: z.enum(['settled', 'stopped', 'working', 'failed', 'deleting']),
  /** What the set is waiting for, in one line; empty when it is settled. */
  waitsFor: z.string(),
  /** Its names, and its ports as `ADDRESS:PORT/PROTOCOL`. They lead to its ready members. */
  reachedAt: z.array(z.string()).optional(),
  members: z.array(
    z.object({
      name: z.string(),
      /** The number at the end of its name. */
      ordinal: z.int(),
      phase: vmPhaseSchema,
      hostName: z.string().nullable(),
      /** Revision of the template that the member has. */
      revision: z.int(),
      available: z.boolean(),
      /** Set if its guest has ignored a stop: why, and the ways out. */
      ignoredStop: z.string().optional(),
      deleting: z.boolean(),
    }),
  ),
});
/** A set as clients see it. */
export type SetView = z.infer<typeof setViewSchema>;

/** Body of `POST /v1/sets`. */
export const setCreateRequestSchema = z.strictObject({
  name: vmNameSchema,
  template: templateSchema,
  replicas: replicasSchema,
  /** How many members an update may take down at the same time. */
  maxUnavailable: maxUnavailableSchema.default(1),
  /** What to do when an update fails on a member. */
  onFailure: onFailureSchema.default('rollback'),
  /** `stopped`: create its VMs but do not start them. */
  power: powerSchema.default('running'),
});

/** Body of `POST /v1/sets/:name/template`. */
export const setUpdateRequestSchema = z.strictObject({
  /** The complete new template. */
  template: templateSchema,
  /** Build again even if the template is unchanged, since the flake's inputs may have moved. */
  rebuild: z.boolean().default(false),
  maxUnavailable: maxUnavailableSchema.optional(),
  onFailure: onFailureSchema.optional(),
  ifGeneration,
});

/** Where the VMs of a set run or would run, as of `index`. */
export const setPlacementSchema = z.object({
  name: z.string(),
  replicas: z.int(),
  members: z.array(
    z.object({
      name: z.string(),
      /** The host that it is assigned to. */
      host: z.string().nullable(),
      /** The host that it has or would get now; null when none fits. */
      choice: z.string().nullable(),
      /** VMs that would be preempted. */
      displaces: z.array(z.string()),
      /** One-line summary. For a VM that fits nowhere it says what would make it fit. */
      summary: z.string(),
    }),
  ),
  ...noteShape,
  index: z.int(),
  stale: z.boolean(),
});
/** Where the VMs of a set run or would run. */
export type SetPlacementView = z.infer<typeof setPlacementSchema>;

export const setChangeResponseSchema = z.object({
  set: setViewSchema,
  changed: z.boolean(),
  index: z.int(),
  ...noteShape,
});

const setChangeAnswer = { type: 'json', schema: setChangeResponseSchema } as const;
const changeRouteDefaults = {
  params: nameParams,
  answer: setChangeAnswer,
  errors: [...CHANGE, 'N3X_NOT_FOUND'],
} as const;

/** Body of a change whose only parameter is an optional generation check. */
const conditionalBody = z.strictObject({ ifGeneration });

/** The routes by operation id. */
export const SET_ROUTES = routeTable('vms', {
  listSets: {
    method: 'GET',
    path: '/v1/sets',
    summary: 'List VM sets',
    access: { action: 'read', resource: 'vmset', verb: 'list', anywhere: true },
    query: listQuerySchema,
    answer: { type: 'json', schema: listSchema(setViewSchema) },
    errors: LIST,
  },
  createSet: {
    method: 'POST',
    path: '/v1/sets',
    summary: 'Create a set of VMs from one template',
    description:
      'Its VMs are named NAME-0, NAME-1 and so on. They are spread over hosts unless the template says otherwise.',
    access: { action: 'write', resource: 'vmset', verb: 'create' },
    body: setCreateRequestSchema,
    answer: { type: 'json', schema: setChangeResponseSchema, created: true },
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
  getSet: {
    method: 'GET',
    path: '/v1/sets/:name',
    summary: 'Show one set with its VMs',
    access: { action: 'read', resource: 'vmset', verb: 'get' },
    params: nameParams,
    query: readQuerySchema,
    answer: { type: 'json', schema: setViewSchema },
    errors: [...READ, 'N3X_NOT_FOUND'],
  },
  deleteSet: {
    method: 'DELETE',
    path: '/v1/sets/:name',
    summary: 'Delete a set and its VMs',
    access: { action: 'write', resource: 'vmset', verb: 'delete' },
    params: nameParams,
    query: z.strictObject({ keepVolumes: z.enum(['true', 'false']).optional() }),
    answer: { type: 'json', schema: changeResponseSchema },
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
  explainSet: {
    method: 'GET',
    path: '/v1/sets/:name/placement',
    summary: 'Explain where the VMs of a set run, and why some have no host',
    access: { action: 'read', resource: 'vmset', verb: 'get' },
    params: nameParams,
    query: readQuerySchema,
    answer: { type: 'json', schema: setPlacementSchema },
    errors: [...READ, 'N3X_NOT_FOUND'],
  },
  planSet: {
    method: 'POST',
    path: '/v1/sets/plan',
    summary: 'Show where the VMs of a new set would be placed',
    description: 'Accepts the same bodies as `POST /v1/sets`, places the VMs one after the other, and changes nothing.',
    changes: false,
    access: { action: 'read', resource: 'vmset', verb: 'plan' },
    body: setCreateRequestSchema,
    answer: { type: 'json', schema: setPlacementSchema },
    errors: [...READ, 'N3X_NOT_FOUND', 'N3X_CONFLICT', 'N3X_REFUSED'],
  },
  startSet: {
    access: { action: 'operate', resource: 'vmset', verb: 'start' },
    method: 'POST',
    path: '/v1/sets/:name/start',
    summary: 'Start all VMs of a set at the same time',
    ...changeRouteDefaults,
    body: conditionalBody,
  },
  stopSet: {
    access: { action: 'operate', resource: 'vmset', verb: 'stop' },
    method: 'POST',
    path: '/v1/sets/:name/stop',
    summary: 'Shut down all VMs of a set at the same time and keep them stopped',
    description: 'VMs added later are created but not started until the set is started.',
    ...changeRouteDefaults,
    body: conditionalBody,
  },
  restartSet: {
    access: { action: 'operate', resource: 'vmset', verb: 'restart' },
    method: 'POST',
    path: '/v1/sets/:name/restart',
    summary: 'Restart the VMs of a set, a few at a time',
    description:
      'Like an update, it takes down at most `maxUnavailable` VMs at a time. Refused when the set is stopped.',
    ...changeRouteDefaults,
    body: conditionalBody,
  },
  scaleSet: {
    access: { action: 'write', resource: 'vmset', verb: 'scale' },
    method: 'POST',
    path: '/v1/sets/:name/scale',
    summary: 'Set the number of VMs in a set',
    description:
      'Scaling down deletes the VMs with the highest numbers and their volumes, and needs the rights for that. Scaling up ' +
      'needs the rights to create such VMs.',
    ...changeRouteDefaults,
    body: z.strictObject({ replicas: replicasSchema, ifGeneration }),
  },
  updateSet: {
    access: { action: 'write', resource: 'vmset', verb: 'update' },
    method: 'POST',
    path: '/v1/sets/:name/template',
    summary: 'Change the template of a set',
    description:
      'Updates a few VMs at a time, with at most `maxUnavailable` down for it. A VM that does not get ready returns to its ' +
      'previous build and the update stops. With `rollback`, the VMs that were already updated roll back too.',
    ...changeRouteDefaults,
    dryRun: true,
    body: setUpdateRequestSchema,
    /** Only a dry run has `fields`. */
    answer: { type: 'json', schema: setChangeResponseSchema.extend({ fields: changedFieldsSchema.optional() }) },
  },
  rollbackSet: {
    access: { action: 'write', resource: 'vmset', verb: 'rollback' },
    method: 'POST',
    path: '/v1/sets/:name/rollback',
    summary: 'Roll a set back to an earlier template',
    description: 'Without `to`, returns to the last revision that all VMs were ready with. VMs follow as in an update.',
    ...changeRouteDefaults,
    body: z.strictObject({ to: z.int().min(1).optional(), ifGeneration }),
  },
});
