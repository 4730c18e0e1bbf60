/**
 * The route that reports whether a host has carried out the latest change of an object. `routes.ts` joins it with all
 * others.
 */
import { z } from 'zod';
import { nameSchema } from '../model/names.ts';
import { vmNameSchema } from '../model/vm/vm-name.ts';
import { routeTable } from './route.ts';
import { READ } from './route-errors.ts';

const subjectSchema = z.strictObject({
  kind: z.enum(['network', 'vm', 'secret', 'snapshot', 'backup']),
  /** Its name. For a snapshot, its id. */
  object: vmNameSchema,
});
/** The object whose change is asked about. */
export type ProgressSubject = z.infer<typeof subjectSchema>;

const progressSchema = z.object({
  /** `failed`: the host's last attempt failed, or it cannot determine its progress. A host retries automatically. */
  state: z.enum(['done', 'working', 'failed']),
  /** What is left, or what is wrong. Empty when it is done. */
  message: z.string(),
});
/** A host's progress in carrying out a change. */
export type HostProgress = z.infer<typeof progressSchema>;

/** The routes by operation id. */
export const PROGRESS_ROUTES = routeTable('hosts', {
  getHostProgress: {
    method: 'GET',
    path: '/v1/hosts/:name/progress',
    summary: 'Find out whether a host has applied the latest change of an object',
    description:
      'The host itself compares what it has with the current state: the links and rules of a network, the shaping of a VM, the file of a secret, the images of a deleted snapshot, or the work of a backup job. The caller also needs the action `get` on the object.',
    access: { action: 'read', resource: 'cluster', verb: 'watch', anywhere: true },
    params: z.strictObject({ name: nameSchema }),
    query: subjectSchema,
    answer: { type: 'json', schema: progressSchema },
    errors: [...READ, 'N3X_NOT_FOUND', 'N3X_UNREACHABLE'],
  },
});
