/** Routes that examine a host. They need no quorum. `routes.ts` joins them with all others. */
import { z } from 'zod';
import { nameSchema } from '../model/names.ts';
import { routeTable } from './route.ts';

/** The result of one check. */
export const findingSchema = z.object({
  /** A stable name, such as `peer-port`. Later versions may add checks. */
  id: z.string().regex(/^[a-z][a-z0-9-]{0,31}$/),
  /** `bad`: something does not work. `warn`: it works, with a risk. `unknown`: the check could not run. */
  status: z.enum(['ok', 'warn', 'bad', 'unknown']),
  /** One sentence. */
  message: z.string().max(1024),
  /** A shell command for the examined host. It fixes the problem, or shows its cause. Empty if there is nothing to do. */
  remedy: z.string().max(1024),
});
/** The result of one check. */
export type Finding = z.infer<typeof findingSchema>;

/** The results of all checks on one host. */
export const examinationSchema = z.object({
  host: z.string().max(256),
  /** Wall clock of that host. */
  atMs: z.number(),
  findings: z.array(findingSchema).max(128),
});
/** The results of all checks on one host. */
export type Examination = z.infer<typeof examinationSchema>;

/** The routes by operation id. */
export const DOCTOR_ROUTES = routeTable('hosts', {
  examineLocal: {
    method: 'GET',
    path: '/v1/local/doctor',
    summary: 'Check the answering host for common problems, also before it joins a cluster',
    access: { action: 'read', resource: 'host', verb: 'check' },
    answer: { type: 'json', schema: examinationSchema },
    errors: [],
  },
  examineJoin: {
    method: 'POST',
    path: '/v1/local/doctor',
    summary: 'Check whether the answering host could join with a token, which stays unused',
    changes: false,
    access: { action: 'govern', resource: 'cluster', verb: 'join' },
    body: z.strictObject({ token: z.string().min(1).max(4096) }),
    privateBody: 'the body must be {"token": "..."}, with a join token',
    answer: { type: 'json', schema: examinationSchema },
    errors: ['N3X_TOKEN_INVALID', 'N3X_ALREADY_MEMBER'],
  },
  examineHost: {
    method: 'GET',
    path: '/v1/hosts/:name/doctor',
    summary: 'Check a host for common problems',
    description: 'The host runs its checks now, which takes up to 8 seconds. So do not poll this route.',
    access: { action: 'read', resource: 'host', verb: 'check' },
    params: z.strictObject({ name: nameSchema }),
    answer: { type: 'json', schema: examinationSchema },
    errors: ['N3X_NOT_INITIALISED', 'N3X_NOT_FOUND', 'N3X_UNREACHABLE', 'N3X_TIMEOUT', 'N3X_VERSION', 'N3X_CONFLICT'],
  },
});
