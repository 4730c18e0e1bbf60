/** Routes about the resources that hosts and VMs use now. Each host measures for itself, and nothing goes through the log. */
import { z } from 'zod';
import type { ErrorCode } from '../base/errors.ts';
import { nameSchema } from '../model/names.ts';
import { projectNameSchema, vmNameSchema } from '../model/vm/vm-name.ts';
import { POOLS_MAX } from '../model/volume/pool.ts';
import { routeTable } from './route.ts';
import { READ } from './route-errors.ts';

const amount = z.number().min(0);
/** Null when the host cannot measure it. */
const amountOrNull = amount.nullable();

/**
 * Counters since the start of a VM's process. Read, written, received and sent are from the guest's point of view. User
 * networking has no counters.
 */
const vmCountersSchema = z.object({
  cpuSeconds: amountOrNull,
  diskReadBytes: amountOrNull,
  diskWrittenBytes: amountOrNull,
  networkReceivedBytes: amountOrNull,
  networkSentBytes: amountOrNull,
});
/** Counters of a VM, or their growth per second. */
export type VmCounters = z.infer<typeof vmCountersSchema>;

/** The usage of a running VM. */
export const vmUsageSchema = z.object({
  name: vmNameSchema,
  host: nameSchema,
  /** The size of the VM. */
  vcpu: amount,
  memoryMib: amount,
  /** Memory of the host that it occupies, with its hypervisor. */
  memoryBytes: amount,
  /** Memory in use without caches, as the guest last reported it. Absent without a balloon device. */
  guestMemoryBytes: amount.optional(),
  total: vmCountersSchema,
  /**
   * Growth of the counters per second, over the last seconds, so `cpuSeconds` is the number of busy cores. All null for
   * a VM that has just started.
   */
  perSecond: vmCountersSchema,
});
/** The usage of a running VM. */
export type VmUsage = z.infer<typeof vmUsageSchema>;

/** The real space in a pool. Snapshots and other files on its disk count, and holes in images do not. */
const poolUsageSchema = z.object({ name: nameSchema, sizeBytes: amount, freeBytes: amount });
/** The real space in a pool. */
export type PoolUsage = z.infer<typeof poolUsageSchema>;

/** The usage of a whole host, with everything that runs on it. */
export const hostUsageSchema = z.object({
  name: nameSchema,
  cpus: amount,
  /** Number of busy cores over the last seconds. */
  busyCpus: amount,
  /** Load average of one minute. */
  load: amount,
  /** Memory in use, without caches that the kernel can drop. */
  memoryBytes: amount,
  memoryTotalBytes: amount,
  /** Only on request. A pool that does not answer is left out. */
  pools: z.array(poolUsageSchema).max(POOLS_MAX).optional(),
});
/** The usage of a whole host. */
export type HostUsage = z.infer<typeof hostUsageSchema>;

/** The usage of some hosts and of their VMs. */
export const usageSchema = z.object({
  /** The running VMs that the caller may see. */
  items: z.array(vmUsageSchema),
  /** Empty for a caller who may not list hosts. */
  hosts: z.array(hostUsageSchema),
  /** Hosts whose measurements are missing, and why. */
  unanswered: z.array(z.object({ host: z.string(), message: z.string() })),
});
/** The usage of some hosts and of their VMs. */
export type Usage = z.infer<typeof usageSchema>;

const errors: readonly ErrorCode[] = [...READ, 'N3X_NOT_FOUND', 'N3X_UNREACHABLE', 'N3X_DRIVER', 'N3X_CONFLICT'];

/** The routes by operation id. */
export const USAGE_ROUTES = routeTable('cluster', {
  getUsage: {
    method: 'GET',
    path: '/v1/usage',
    summary: 'Measure CPU, memory, disk and network use of all hosts and running VMs',
    description:
      'Each host has `waitMs` to answer. `unanswered` names the others. `pools` adds the free space of pools.',
    access: { action: 'read', resource: 'vm', verb: 'list', anywhere: true },
    query: z.strictObject({
      project: projectNameSchema.optional(),
      host: nameSchema.optional(),
      pools: z.union([z.boolean(), z.stringbool()]).optional(),
      waitMs: z.coerce.number().int().min(1_000).max(60_000).default(2_000),
    }),
    answer: { type: 'json', schema: usageSchema },
    errors: [...READ, 'N3X_NOT_FOUND'],
  },
  getHostUsage: {
    method: 'GET',
    path: '/v1/hosts/:name/usage',
    tag: 'hosts',
    summary: 'Measure the usage of one host and its running VMs',
    access: { action: 'read', resource: 'host', verb: 'get' },
    params: z.strictObject({ name: nameSchema }),
    answer: { type: 'json', schema: z.object({ host: hostUsageSchema, items: z.array(vmUsageSchema) }) },
    errors,
  },
  getVmUsage: {
    method: 'GET',
    path: '/v1/vms/:name/usage',
    tag: 'vms',
    summary: 'Measure the usage of one VM',
    description: '`usage` is null while the VM has no process.',
    access: { action: 'read', resource: 'vm', verb: 'get' },
    params: z.strictObject({ name: vmNameSchema }),
    answer: { type: 'json', schema: z.object({ usage: vmUsageSchema.nullable() }) },
    errors,
  },
});
