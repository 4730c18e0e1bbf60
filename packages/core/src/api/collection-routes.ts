/** Routes that manage a cluster's objects from declarative files: plan, apply and export. */
import { z } from 'zod';
import { ERROR_CODES } from '../base/errors.ts';
import { scheduleSettingsSchema } from '../model/backup/backup-schedule.ts';
import { targetSettingsSchema } from '../model/backup/backup-target.ts';
import { collectionNameSchema, DECLARED_KINDS, DECLARED_MAX } from '../model/collection/collection.ts';
import { deviceFields } from '../model/device/device.ts';
import { imageRequestSchema } from '../model/image/image.ts';
import { labelsSchema, nameSchema } from '../model/names.ts';
import { approvedSchema } from '../model/project/project.ts';
import { powerSchema } from '../model/vm/vm.ts';
import { projectNameSchema, vmNameSchema } from '../model/vm/vm-name.ts';
import { protectionSchema } from '../model/volume/protection.ts';
import { networkCreateRequestSchema } from './network-schemas.ts';
import { changedFieldsSchema, noteShape } from './note-schemas.ts';
import { projectCreateRequestSchema } from './project-routes.ts';
import { routeTable } from './route.ts';
import { CHANGE, READ } from './route-errors.ts';
import { changeResponseSchema, listSchema, readQuerySchema, vmCreateRequestSchema } from './schemas.ts';
import { setCreateRequestSchema } from './set-routes.ts';
import { SLOW } from './slow-work.ts';

/** Whether a VM or set should run. If absent, a new object is started, and an existing object keeps its power state. */
const power = powerSchema.optional();

/** Defers changes that need a restart to the next start. This is not a setting of the VM, so exports omit it. */
const atNextStart = z.boolean().optional();

/** Settings of a VM outside its spec. A setting that a file omits stays unchanged. */
const vmSettings = {
  protected: z.literal(true).optional(),
  /** Replicas, scheduled snapshots and backups, by the name of the volume. */
  volumes: z.record(nameSchema, protectionSchema).optional(),
};

/** One object in a file: its kind, and the body of the request that creates it. */
export const declarationSchema = z.discriminatedUnion('kind', [
  networkCreateRequestSchema.extend({ kind: z.literal('network') }),
  projectCreateRequestSchema.extend({ kind: z.literal('project'), approved: approvedSchema.optional() }),
  z.strictObject({ kind: z.literal('device'), ...deviceFields }),
  z.strictObject({ kind: z.literal('backuptarget'), name: nameSchema, ...targetSettingsSchema.shape }),
  z.strictObject({
    kind: z.literal('backupschedule'),
    name: vmNameSchema,
    ...scheduleSettingsSchema.shape,
    select: labelsSchema.default({}),
  }),
  z.strictObject({ kind: z.literal('image'), name: vmNameSchema, ...imageRequestSchema.shape }),
  vmCreateRequestSchema.extend({ kind: z.literal('vm'), power, atNextStart, ...vmSettings }),
  setCreateRequestSchema.extend({ kind: z.literal('vmset'), power }),
]);
/** One object in a file. */
export type Declaration = z.infer<typeof declarationSchema>;

/** Whether the names of a kind begin with their project. */
export function isNamedInProject(kind: unknown): boolean {
  return kind === 'vm' || kind === 'vmset' || kind === 'image' || kind === 'backupschedule';
}

/** Returns the positions of the first two objects with the same kind and name. VMs and sets share one namespace. */
export function firstDuplicate(objects: readonly Pick<Declaration, 'kind' | 'name'>[]): [number, number] | undefined {
  const seen = new Map<string, number>();
  for (const [at, { kind, name }] of objects.entries()) {
    const key = `${kind === 'vmset' ? 'vm' : kind} ${name}`;
    const first = seen.get(key);
    if (first !== undefined) return [first, at];
    seen.set(key, at);
  }
  return undefined;
}

/** The objects of one collection. */
export const declarationsSchema = z
  .array(declarationSchema)
  .max(DECLARED_MAX)
  .superRefine((objects, context) => {
    const duplicate = firstDuplicate(objects);
    if (duplicate === undefined) return;
    context.addIssue({
      code: 'custom',
      path: [duplicate[1], 'name'],
      message: `objects[${duplicate[0]}] has the same name`,
    });
  });

const planRequestSchema = z.strictObject({
  objects: declarationsSchema,
  /** Delete the members of the collection that `objects` does not name. Their volumes are kept. */
  prune: z.boolean().default(false),
  /** Take over objects that were made by hand or by another collection. */
  take: z.boolean().default(false),
  /** Without `prune`: delete only these members, as `prune` would. */
  remove: z
    .array(z.strictObject({ kind: z.enum(DECLARED_KINDS), name: vmNameSchema }))
    .max(DECLARED_MAX)
    .optional(),
});
/** The desired content of a collection. */
export type PlanRequest = z.infer<typeof planRequestSchema>;

/** Identifies a plan together with the state that it was computed from. */
export const planIdSchema = z.string().regex(/^[0-9a-f]{14}$/, 'the id of a plan has 14 hex digits');

const plannedSchema = z.object({
  kind: z.enum(DECLARED_KINDS),
  name: z.string(),
  /**
   * `take` only moves the object into this collection. `keep`: no file names the object, but it stays. `refuse` stops
   * the whole plan.
   */
  action: z.enum(['create', 'change', 'take', 'delete', 'keep', 'none', 'refuse']),
  fields: changedFieldsSchema,
  /** Whether something other than an apply has changed its settings. */
  drift: z.boolean(),
  /** Whether a guest restarts, or may have to if it cannot switch to its new system while running. */
  restarts: z.boolean(),
  /** The consequences, or the reason for a refusal. */
  notes: z.array(z.string()),
  noteCodes: noteShape.noteCodes,
  /** With `refuse`: the code of the error that a request for this object alone would get. */
  errorCode: z.enum(ERROR_CODES).optional(),
  /** The likely host of each VM that needs one; null if none fits. The scheduler decides after the apply. */
  placements: z.array(z.object({ name: z.string(), host: z.string().nullable(), summary: z.string() })),
});
/** What happens to one object. */
export type Planned = z.infer<typeof plannedSchema>;

const planSchema = z.object({
  collection: collectionNameSchema,
  id: planIdSchema,
  index: z.int(),
  objects: z.array(plannedSchema),
});
/** What an apply would do. */
export type PlanView = z.infer<typeof planSchema>;

const params = z.strictObject({ name: collectionNameSchema });

const exportedSchema = z.object({
  collection: collectionNameSchema.nullable(),
  object: declarationSchema,
  /** The settings of a VM outside its spec. They belong to its `object`. */
  settings: z.object(vmSettings).optional(),
});

/** The routes by operation id. */
export const COLLECTION_ROUTES = routeTable('collections', {
  planCollection: {
    method: 'POST',
    path: '/v1/collections/:name/plan',
    summary: 'Show the changes that would make a collection match these objects',
    description: 'Changes nothing. The caller must be allowed to read each object.',
    changes: false,
    access: { action: 'read', resource: 'vm', verb: 'plan' },
    params,
    body: planRequestSchema,
    answer: { type: 'json', schema: planSchema },
    errors: READ,
  },
  applyCollection: {
    method: 'POST',
    path: '/v1/collections/:name/apply',
    slow: SLOW.targetCheck,
    summary: 'Make a collection match these objects, atomically',
    description:
      'With `plan`, the answer is a conflict unless that plan still holds. Each change needs the same permission as by hand.',
    access: { action: 'write', resource: 'vm', verb: 'apply' },
    dryRun: true,
    params,
    body: planRequestSchema.extend({ plan: planIdSchema.optional() }),
    answer: { type: 'json', schema: changeResponseSchema },
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
  exportObjects: {
    method: 'GET',
    path: '/v1/export',
    summary: 'List objects as files declare them',
    description: '`items` has networks, projects, VMs and sets. `more` has the other kinds.',
    access: { action: 'read', resource: 'vm', verb: 'list', anywhere: true },
    query: readQuerySchema.extend({ project: projectNameSchema.optional() }),
    answer: {
      type: 'json',
      schema: listSchema(exportedSchema).extend({
        more: z.array(exportedSchema).optional(),
        notes: z.array(z.string()).optional(),
      }),
    },
    errors: [...READ, 'N3X_NOT_FOUND'],
  },
});
