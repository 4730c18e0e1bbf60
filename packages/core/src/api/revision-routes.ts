/** Routes that update VMs and roll them back; `routes.ts` joins them with all others. */
import { z } from 'zod';
import { vmSpecSchema } from '../model/vm/vm.ts';
import { vmNameSchema } from '../model/vm/vm-name.ts';
import { changedFieldsSchema } from './note-schemas.ts';
import { routeTable } from './route.ts';
import { CHANGE, READ } from './route-errors.ts';
import { changeQuerySchema, readQuerySchema, vmChangeResponseSchema } from './schemas.ts';

const nameParams = z.strictObject({ name: vmNameSchema });

/** Body of `POST /v1/vms/:name/spec`. */
export const vmUpdateRequestSchema = z.strictObject({
  /**
   * The complete new spec. Pending changes that it omits are dropped, so start from `pending.spec` if the VM has one.
   */
  spec: vmSpecSchema,
  /** Build again even if the spec is unchanged, since the flake's inputs may have moved. */
  rebuild: z.boolean().default(false),
  /**
   * `nextStart`: the changes that need a restart stay pending. `now`: they take effect, the pending ones too. Absent:
   * pending changes keep waiting, unless this update restarts the guest.
   */
  when: z.enum(['nextStart', 'now']).optional(),
  /** Refuse with a conflict unless the VM is at this generation. Reports from hosts do not change the generation. */
  ifGeneration: z.int().min(1).optional(),
});

/** One build of a VM. */
export const revisionViewSchema = z.object({
  /** Generation of the VM that requested this build. */
  generation: z.int(),
  atMs: z.number(),
  /**
   * `pending`: the guest has not been ready yet. `replaced`: a newer build was requested before the guest was ready.
   */
  outcome: z.enum(['pending', 'ready', 'failed', 'replaced']),
  /** Whether this is the build that the VM should run. */
  current: z.boolean(),
  /** For a rollback: the generation of the earlier build that it returns to. */
  restores: z.int().optional(),
  /** Store path of its runner, if known. */
  runner: z.string().optional(),
  /** Reason of the failure. */
  message: z.string().optional(),
  /** Template revision of the VM set that it was made from. */
  template: z.int().optional(),
  spec: vmSpecSchema,
});
/** One build of a VM. */
export type RevisionView = z.infer<typeof revisionViewSchema>;

/** Response of `GET /v1/vms/:name/history`, oldest first. The last build is what the VM should run. */
export const vmHistorySchema = z.object({
  name: z.string(),
  items: z.array(revisionViewSchema),
  index: z.int(),
  stale: z.boolean(),
});

/** The routes by operation id. */
export const REVISION_ROUTES = routeTable('vms', {
  updateVm: {
    method: 'POST',
    path: '/v1/vms/:name/spec',
    summary: 'Update the spec of an existing VM',
    description:
      'If the change needs a new build, n3x builds it while the VM runs and then restarts the VM into it. If the guest is not ' +
      'ready in time, the VM returns to its previous build automatically. Other changes take effect without a restart.',
    access: { action: 'write', resource: 'vm', verb: 'update' },
    dryRun: true,
    params: nameParams,
    query: changeQuerySchema,
    body: vmUpdateRequestSchema,
    /** Only a dry run has `fields`. */
    answer: { type: 'json', schema: vmChangeResponseSchema.extend({ fields: changedFieldsSchema.optional() }) },
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
  rollbackVm: {
    method: 'POST',
    path: '/v1/vms/:name/rollback',
    summary: 'Roll a VM back to an earlier spec and build',
    description:
      'Without `to`, returns to the last build that was ready. Its runner is reused if the host still has it.',
    access: { action: 'write', resource: 'vm', verb: 'rollback' },
    params: nameParams,
    query: changeQuerySchema,
    /** `to` is the generation of the build to return to. */
    body: z.strictObject({ to: z.int().min(1).optional() }),
    answer: { type: 'json', schema: vmChangeResponseSchema },
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
  getVmHistory: {
    method: 'GET',
    path: '/v1/vms/:name/history',
    summary: 'List the builds of a VM and their outcomes',
    access: { action: 'read', resource: 'vm', verb: 'get' },
    params: nameParams,
    query: readQuerySchema,
    answer: { type: 'json', schema: vmHistorySchema },
    errors: [...READ, 'N3X_NOT_FOUND'],
  },
});
