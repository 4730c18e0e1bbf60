/**
 * Routes of follows; `routes.ts` joins them with all others. A follow deploys the head (the newest commit) of a Git
 * branch to hosts and collections.
 */
import { z } from 'zod';
import { collectionNameSchema, DECLARED_KINDS } from '../model/collection/collection.ts';
import {
  commitSchema,
  followChangesSchema,
  followItemSchema,
  followNoteSchema,
  followSettingsSchema,
  namedCommitSchema,
  outcomeSchema,
} from '../model/follow/follow.ts';
import { openingSchema } from '../model/follow/window.ts';
import { nameSchema } from '../model/names.ts';
import { rolloutModeSchema, rolloutStepSchema } from '../model/rollout/rollout-host.ts';
import { keyReferenceSchema } from '../model/user/user.ts';
import { routeTable } from './route.ts';
import { CHANGE, READ } from './route-errors.ts';
import { changeResponseSchema, listSchema, readQuerySchema } from './schemas.ts';

/** A follow as clients see it. */
export const followViewSchema = z.object({
  kind: z.literal('follow'),
  name: nameSchema,
  modifiedIndex: z.int(),
  createdAtMs: z.number(),
  settings: followSettingsSchema,
  /** The name of the API key whose rights the follow uses; null if that key no longer exists. */
  key: z.string().nullable(),
  /**
   * - `fetching`: the follow has not dealt with the head of the branch yet.
   * - `current`: that head is deployed.
   * - `waiting`: a commit is planned.
   * - `returning`: a commit is being rolled back.
   * - `failed`: the head was refused or rolled back.
   * - `blocked`: the follow's key or the Git server does not work.
   */
  state: z.enum(['fetching', 'current', 'waiting', 'deploying', 'returning', 'failed', 'blocked', 'paused']),
  /** What it does, what it waits for, or what has failed, in one line. Empty when all is well. */
  message: z.string(),
  /**
   * What the pending commit waits for. `rollout` means an unrelated rollout, and `hosts` means the follow's own
   * rollout.
   */
  waitsOn: z.enum(['resume', 'key', 'git', 'rollout', 'builds', 'approval', 'window', 'hosts', 'guests']).nullable(),
  /** The last commit that was deployed completely. */
  deployed: namedCommitSchema.extend({ atMs: z.number() }).nullable(),
  /** The pending commit: planned, or being deployed. */
  change: namedCommitSchema
    .extend({ sinceMs: z.number(), hasBegun: z.boolean(), rollout: nameSchema.nullable() })
    .nullable(),
  /**
   * The commit that a user can approve now. `deletes`: it deletes objects. `rewritten`: it has rewritten the Git
   * history. `startsEmpty`: it gives an object an empty volume, although a former guest has left a volume behind.
   * `harms`: it has other consequences that need consent.
   */
  approval: z
    .object({ commit: commitSchema, reason: z.enum(['deletes', 'rewritten', 'startsEmpty', 'harms']) })
    .nullable(),
  /** The current period in which its maintenance window is open, or else the next such period. */
  opening: openingSchema.nullable(),
  /** The outcomes of its latest commits, oldest first. */
  outcomes: z.array(outcomeSchema),
});
/** A follow as clients see it. */
export type FollowView = z.infer<typeof followViewSchema>;

/** The fields that the hosts and the objects of a follow have in common. */
const deployedItemSchema = z.object({
  name: z.string(),
  /** The commit whose configuration it has received; null if it has received none. */
  commit: commitSchema.nullable(),
  /** Its drift: how it now differs from that commit, in one line. Null if it does not differ. */
  drift: z.string().nullable(),
  /** Set while it lags behind a commit. `message` says why, and how it catches up. */
  behind: z.object({ sinceMs: z.number(), message: z.string() }).optional(),
});

/** A follow with its hosts and objects. */
export const followDetailSchema = followViewSchema.extend({
  hosts: z.array(
    deployedItemSchema.extend({
      /**
       * Its step in the rollout of the pending commit. `way` says whether it activates the new system live or by a
       * reboot.
       */
      pending: z.object({ step: rolloutStepSchema, way: rolloutModeSchema.nullable() }).nullable(),
    }),
  ),
  objects: z.array(
    deployedItemSchema.extend({
      kind: z.enum(DECLARED_KINDS),
      collection: collectionNameSchema,
      /**
       * What the pending commit has yet to do to the object. `interrupts` means that a guest restarts or stops, which
       * waits for the maintenance window. `deletes`, `startsEmpty` and `harms` wait for an approval.
       */
      pending: followItemSchema
        .pick({ action: true, fields: true, startsEmpty: true, harms: true })
        .extend({ interrupts: z.boolean(), deletes: z.boolean() })
        .nullable(),
    }),
  ),
  /** The VMs and sets that are built from an older commit of its branch, and that it does not update. */
  unreached: z
    .array(z.object({ kind: z.enum(['vm', 'vmset']), name: z.string(), sinceMs: z.number(), message: z.string() }))
    .optional(),
  /** The notes of the pending commit, and of the last commit that had notes. */
  notes: z.array(followNoteSchema.extend({ commit: commitSchema })).optional(),
});
/** A follow with its hosts and objects. */
export type FollowDetail = z.infer<typeof followDetailSchema>;

const { shape } = followSettingsSchema;
/** The machine key whose rights the follow uses. */
const key = keyReferenceSchema.optional();
const params = z.strictObject({ name: nameSchema });
const changeRouteDefaults = {
  method: 'POST',
  params,
  answer: { type: 'json', schema: changeResponseSchema },
  errors: [...CHANGE, 'N3X_NOT_FOUND', 'N3X_VERSION'],
} as const;
/** The permission to pause and resume a follow. */
const steerAccess = { action: 'govern', resource: 'follow', verb: 'steer' } as const;

/** The routes by operation id. */
export const FOLLOW_ROUTES = routeTable('follows', {
  listFollows: {
    method: 'GET',
    path: '/v1/follows',
    summary: 'List the branches that the cluster follows',
    access: { action: 'read', resource: 'follow', verb: 'list' },
    query: readQuerySchema,
    answer: { type: 'json', schema: listSchema(followViewSchema) },
    errors: READ,
  },
  getFollow: {
    method: 'GET',
    path: '/v1/follows/:name',
    summary: 'Show a follow, with the commit and the drift of each host and object',
    access: { action: 'read', resource: 'follow', verb: 'get' },
    params,
    query: readQuerySchema,
    answer: { type: 'json', schema: followDetailSchema.extend({ index: z.int(), stale: z.boolean() }) },
    errors: [...READ, 'N3X_NOT_FOUND'],
  },
  createFollow: {
    ...changeRouteDefaults,
    method: 'PUT',
    path: '/v1/follows/:name',
    summary: 'Keep hosts and collections at the newest commit of a branch',
    description:
      'Without `key`, the follow gets a key of its own with the role admin. It begins with the present head. The default of `rollback` is `failed`.',
    access: { action: 'govern', resource: 'follow', verb: 'create' },
    body: followSettingsSchema.extend({
      intervalSeconds: shape.intervalSeconds.default(60),
      stepSeconds: shape.stepSeconds.default(3600),
      rollout: shape.rollout.default({}),
      key,
    }),
  },
  setFollow: {
    ...changeRouteDefaults,
    path: '/v1/follows/:name/settings',
    summary: 'Change some settings of a follow',
    description: 'A commit that was refused, or has not begun, is checked again with the new settings.',
    access: { action: 'govern', resource: 'follow', verb: 'set' },
    body: followChangesSchema.extend({ key }),
  },
  deleteFollow: {
    ...changeRouteDefaults,
    method: 'DELETE',
    path: '/v1/follows/:name',
    summary: 'Stop following a branch',
    description: 'Its rollout is aborted. Hosts and objects stay as they are.',
    access: { action: 'govern', resource: 'follow', verb: 'delete' },
  },
  pauseFollow: {
    ...changeRouteDefaults,
    path: '/v1/follows/:name/pause',
    summary: 'Pause a follow',
    description: 'No further commit is deployed, and no further host or guest is updated. Updates in progress finish.',
    access: steerAccess,
  },
  resumeFollow: {
    ...changeRouteDefaults,
    path: '/v1/follows/:name/resume',
    summary: 'Resume a follow',
    description:
      'Unless a commit has begun, this plans and deploys the head of the branch again, which also ends drift.',
    access: steerAccess,
  },
  approveFollow: {
    ...changeRouteDefaults,
    path: '/v1/follows/:name/approve',
    summary: 'Allow the deletions and empty volumes of a commit, or accept that it has rewritten the history',
    access: { action: 'govern', resource: 'follow', verb: 'approve' },
    body: z.strictObject({ commit: commitSchema }),
  },
});
