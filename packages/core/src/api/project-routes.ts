/** Routes of projects; `routes.ts` joins them with all others. */

import { z } from 'zod';
import { strategySchema } from '../model/placement/placement.ts';
import { approvedSchema, projectSchema, quotaChangesSchema, quotasSchema } from '../model/project/project.ts';
import { projectNameSchema } from '../model/vm/vm-name.ts';
import { annotationRoutes } from './annotation-routes.ts';
import { noteShape } from './note-schemas.ts';
import { routeTable } from './route.ts';
import { CHANGE, LIST, READ } from './route-errors.ts';
import { changeQuerySchema, changeResponseSchema, listQuerySchema, listSchema, readQuerySchema } from './schemas.ts';

const nameParams = z.strictObject({ name: projectNameSchema });

const amountsSchema = z.object({
  vcpu: z.int(),
  memoryMib: z.int(),
  diskMib: z.int(),
  vms: z.int(),
  snapshotMib: z.int(),
});

/** A project as clients see it. */
export const projectViewSchema = projectSchema.extend({
  /**
   * Resources of all its VMs, running or not, and of its volumes and snapshots. The maxima of its quotas apply to
   * these.
   */
  used: amountsSchema,
  /** The part of `used.diskMib` that is in volumes without a VM. */
  detachedMib: z.int().optional(),
  /**
   * Resources of its VMs that have a host and will keep it. The guaranteed amounts of its quotas are compared with
   * these.
   */
  standing: amountsSchema,
});
/** A project as clients see it. */
export type ProjectView = z.infer<typeof projectViewSchema>;

/** Body of `POST /v1/projects`. */
export const projectCreateRequestSchema = z.strictObject({
  name: projectNameSchema,
  quotas: quotasSchema.default({}),
  /** Placement strategy of VMs that do not name one. Default: the cluster's strategy. */
  strategy: strategySchema.optional(),
});

/** Body of `POST /v1/projects/:name/settings`: only the named settings change; null removes one. */
export const projectSetRequestSchema = z
  .strictObject({
    quotas: quotaChangesSchema.optional(),
    strategy: strategySchema.nullable().optional(),
    /**
     * Adds flakes, networks and images that its members may use. Whoever can change such a flake can become root on the
     * hosts.
     */
    approve: approvedSchema.optional(),
    /** Removes approvals. */
    withdraw: approvedSchema.optional(),
  })
  .refine((settings) => Object.keys(settings).length > 0, 'name a quota or a strategy');

export const projectChangeResponseSchema = z.object({
  project: projectViewSchema,
  changed: z.boolean(),
  index: z.int(),
  ...noteShape,
});

const annotations = annotationRoutes('/v1/projects/:name/annotations', 'projects', 'a project', 'project', nameParams);

/** The routes by operation id. */
export const PROJECT_ROUTES = routeTable('projects', {
  listProjects: {
    method: 'GET',
    path: '/v1/projects',
    summary: 'List projects with their quotas and usage',
    access: { action: 'read', resource: 'project', verb: 'list', anywhere: true },
    query: listQuerySchema,
    answer: { type: 'json', schema: listSchema(projectViewSchema) },
    errors: LIST,
  },
  getProject: {
    method: 'GET',
    path: '/v1/projects/:name',
    summary: 'Show one project',
    access: { action: 'read', resource: 'project', verb: 'get' },
    params: nameParams,
    query: readQuerySchema,
    answer: { type: 'json', schema: projectViewSchema },
    errors: [...READ, 'N3X_NOT_FOUND'],
  },
  createProject: {
    method: 'POST',
    path: '/v1/projects',
    summary: 'Create a project',
    description:
      'Answers 201 for a new project, 200 when it exists with the same settings, and a conflict when the settings differ. ' +
      'The hosts must have enough resources for the guarantees of all projects together.',
    access: { action: 'govern', resource: 'project', verb: 'create' },
    dryRun: true,
    body: projectCreateRequestSchema,
    answer: { type: 'json', schema: projectChangeResponseSchema, created: true },
    errors: CHANGE,
  },
  setProject: {
    method: 'POST',
    path: '/v1/projects/:name/settings',
    summary: 'Set the quotas and the placement strategy of a project',
    description: 'Changes only the settings in the body. A maximum cannot be lowered below the current usage.',
    access: { action: 'govern', resource: 'project', verb: 'set' },
    params: nameParams,
    query: changeQuerySchema,
    body: projectSetRequestSchema,
    answer: { type: 'json', schema: projectChangeResponseSchema },
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
  deleteProject: {
    method: 'DELETE',
    path: '/v1/projects/:name',
    summary: 'Delete a project that has no VMs',
    access: { action: 'govern', resource: 'project', verb: 'delete' },
    params: nameParams,
    query: changeQuerySchema,
    answer: { type: 'json', schema: changeResponseSchema },
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
  getProjectAnnotations: annotations.read,
  annotateProject: annotations.change,
});
