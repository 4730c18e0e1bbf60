/** Routes that clone and rename VMs; `routes.ts` joins them with all others. */
import { z } from 'zod';
import { nameSchema } from '../model/names.ts';
import { vmNameSchema } from '../model/vm/vm-name.ts';
import { INTERFACES_MAX, interfaceSchema } from '../model/vm/vm-source.ts';
import { routeTable } from './route.ts';
import { CHANGE } from './route-errors.ts';
import { changeQuerySchema, vmChangeResponseSchema } from './schemas.ts';

const params = z.strictObject({ name: vmNameSchema });
/** The new name, in the same project: `NAME`, or `PROJECT.NAME`. */
const to = vmNameSchema;

/** The routes by operation id. */
export const CLONE_ROUTES = routeTable('vms', {
  cloneVm: {
    method: 'POST',
    path: '/v1/vms/:name/clone',
    summary: 'Create a VM with the settings and the data of another one',
    description:
      'Answers once the request is durable. The cluster then copies the data, also from a running VM. `notes` says what ' +
      'the clone lacks. Also needs `vm.export` on the source, and `vm.create` on the clone.',
    access: { action: 'write', resource: 'vm', verb: 'clone' },
    dryRun: true,
    params,
    body: z.strictObject({
      to,
      /** Name or id of a snapshot of the source. Default: its present data. */
      snapshot: nameSchema.optional(),
      /** Default: the host with the data, or else another host with free capacity. */
      host: nameSchema.optional(),
      /** Default: those of the source, without its MACs and addresses. */
      interfaces: z.array(interfaceSchema).max(INTERFACES_MAX).optional(),
      start: z.boolean().default(true),
      /** Whether the guest of the source freezes its file systems for a moment. Default: if its agent answers. */
      quiesce: z.boolean().optional(),
    }),
    answer: { type: 'json', schema: vmChangeResponseSchema, created: true },
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
  renameVm: {
    method: 'POST',
    path: '/v1/vms/:name/rename',
    summary: 'Give a VM another name',
    description:
      'The name changes immediately, and a running VM restarts. Also needs `vm.create` on the new name, and `vm.restart` ' +
      'if the VM runs.',
    access: { action: 'write', resource: 'vm', verb: 'rename' },
    dryRun: true,
    params,
    query: changeQuerySchema,
    body: z.strictObject({
      to,
      /**
       * Renames the VM even if a collection or a policy refers to it by name. For a policy, that needs `policy.set`.
       */
      force: z.boolean().default(false),
    }),
    answer: { type: 'json', schema: vmChangeResponseSchema },
    errors: [...CHANGE, 'N3X_NOT_FOUND'],
  },
});
