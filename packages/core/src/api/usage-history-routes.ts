/**
 * Routes for the past resource usage of hosts, VMs and pools. Each host stores its history in local files, and nothing
 * goes through the log.
 */
import { z } from 'zod';
import type { ErrorCode } from '../base/errors.ts';
import { nameSchema } from '../model/names.ts';
import { HISTORY_DAYS, HOST_METRICS, POOL_METRICS, VM_METRICS } from '../model/usage-history.ts';
import { vmNameSchema } from '../model/vm/vm-name.ts';
import { POOLS_MAX } from '../model/volume/pool.ts';
import { routeTable } from './route.ts';
import { READ } from './route-errors.ts';

/** Maximum number of points in one series. */
const POINTS_MAX = 512;
const amount = z.number().min(0);

function seriesSchema(metrics: readonly string[]) {
  // The keys are not limited to `metrics`, because a later version may have more of them.
  const values = z.record(z.string().max(64), amount).describe(`By metric, if measured: ${metrics.join(', ')}`);
  const point = z.object({
    /** The start of the step, in ms since 1970. */
    atMs: z.number(),
    /** The number of measurements. 0 is a gap. */
    samples: z.int().min(0),
    average: values,
    peak: values,
  });
  return z.object({ stepSeconds: z.int().min(1), points: z.array(point).max(POINTS_MAX) });
}
/** One point per step of a time span, oldest first. The last step is still in progress. */
export type Series = z.infer<ReturnType<typeof seriesSchema>>;
/** One step of history. */
export type Point = Series['points'][number];

/** Why parts of the history are missing, or will be. */
const problems = z.array(z.string().max(512)).max(16);

/** The history of a VM, and its present size. */
export const vmUsageHistorySchema = z.object({
  name: vmNameSchema,
  vcpu: amount,
  memoryMib: amount,
  ...seriesSchema(VM_METRICS).shape,
  problems,
});
/** The history of a VM. */
export type VmUsageHistory = z.infer<typeof vmUsageHistorySchema>;

/** The history of a host and of its pools. */
export const hostUsageHistorySchema = z.object({
  name: nameSchema,
  ...seriesSchema(HOST_METRICS).shape,
  pools: z.array(z.object({ name: nameSchema, ...seriesSchema(POOL_METRICS).shape })).max(POOLS_MAX),
  problems,
});
/** The history of a host and of its pools. */
export type HostUsageHistory = z.infer<typeof hostUsageHistorySchema>;

const query = z.strictObject({
  seconds: z.coerce
    .number()
    .int()
    .min(60)
    .max(HISTORY_DAYS * 86_400)
    .default(3600),
});
const description =
  'It covers the last `seconds`, in at most about 400 steps with average and peak. A step with 0 `samples` is a gap.';
const errors: readonly ErrorCode[] = [...READ, 'N3X_NOT_FOUND', 'N3X_UNREACHABLE', 'N3X_CONFLICT'];

/** The routes by operation id. */
export const USAGE_HISTORY_ROUTES = routeTable('cluster', {
  getHostUsageHistory: {
    method: 'GET',
    path: '/v1/hosts/:name/usage/history',
    tag: 'hosts',
    summary: 'Read the past usage of one host and its pools',
    description,
    access: { action: 'read', resource: 'host', verb: 'get' },
    params: z.strictObject({ name: nameSchema }),
    query,
    answer: { type: 'json', schema: hostUsageHistorySchema },
    errors,
  },
  getVmUsageHistory: {
    method: 'GET',
    path: '/v1/vms/:name/usage/history',
    tag: 'vms',
    summary: 'Read the past usage of one VM',
    description,
    access: { action: 'read', resource: 'vm', verb: 'get' },
    params: z.strictObject({ name: vmNameSchema }),
    query,
    answer: { type: 'json', schema: vmUsageHistorySchema },
    errors: [...READ, 'N3X_NOT_FOUND'],
  },
});
