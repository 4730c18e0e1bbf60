/** Routes that forecast what would happen if a host died or were drained. `routes.ts` joins them with all others. */
import { z } from 'zod';
import { nameSchema } from '../model/names.ts';
import { routeTable } from './route.ts';
import { READ } from './route-errors.ts';
import { readQuerySchema } from './schemas.ts';

const hostEventSchema = z.enum(['dies', 'drains']);
/** What happens to the host. */
export type HostEvent = z.infer<typeof hostEventSchema>;

/** What would become of a VM. */
export const vmFateSchema = z.object({
  name: z.string(),
  from: z.string(),
  /** `moves`: it runs again on `to`. `down`: it does not run. `stays`: it cannot leave, and the drain is stuck. */
  outcome: z.enum(['moves', 'down', 'stays']),
  to: z.string().nullable(),
  /**
   * Why the VM does not simply move; empty if it does. `Stays`: it must stay on its host, for example by `failover:
   * stay`. `Pinned`: its spec allows only this host. `Manual`: a user must choose its host.
   */
  reason: z.enum(['', 'HasData', 'Stays', 'Pinned', 'Manual', 'NoRoom', 'Preempted', 'NoQuorum']),
  /** One line for people. It follows the name of the VM. */
  message: z.string(),
  /** What would change the outcome. Empty for a VM that moves. */
  remedy: z.string(),
  /**
   * For a VM that leaves a dead host: how the new host gets the VM's runner. `ready`: it has the runner already.
   * `copies`: it copies the runner from a standby host that has it. `builds`: it builds the runner.
   */
  runner: z.enum(['ready', 'copies', 'builds']).optional(),
  /** Set when it moves without a restart. */
  isLive: z.literal(true).optional(),
  /** Set if it does not run before the event either. `moves` then means that it can start elsewhere, and `down` that it cannot. */
  isStopped: z.literal(true).optional(),
});
/** What would become of a VM. */
export type VmFate = z.infer<typeof vmFateSchema>;

/** A volume without a VM. */
export const keptVolumeSchema = z.object({ uid: z.string(), name: z.string(), formerVm: z.string() });

const resourcesSchema = z.object({ vcpu: z.int(), memoryMib: z.int() });

/** A summary of the forecast for one host. It counts only the VMs that the caller may see. */
const hostCoverageSchema = z.object({
  host: z.string(),
  /**
   * The worst consequence. `quorum`: the cluster stops. `uncovered`: no other host has capacity for a VM. `bound`: a VM
   * is bound to the host by its data or its spec. `covered`: every VM runs again.
   */
  verdict: z.enum(['quorum', 'uncovered', 'bound', 'covered']),
  /** The verdict in one sentence. */
  summary: z.string(),
  /** Affected VMs, including stopped ones. `total` is the sum of the others. */
  counts: z.object({ total: z.int(), moves: z.int(), bound: z.int(), noRoom: z.int(), noQuorum: z.int() }),
});
/** A summary of the forecast for one host. */
export type HostCoverage = z.infer<typeof hostCoverageSchema>;

/** The state that a forecast is about: its index, and the wall clock at which it was read. */
const stateFields = { index: z.int(), atMs: z.number(), stale: z.boolean() };

/** Maximum number of VMs that a forecast lists. */
export const FORECAST_VMS_MAX = 1_000;

const hostForecastSchema = hostCoverageSchema.extend({
  event: hostEventSchema,
  /** The quorum afterwards. `holds` says whether the cluster still has one. With `isLost`, it has none now, and the numbers are those of now. */
  quorum: z.object({
    holds: z.boolean(),
    isLost: z.literal(true).optional(),
    voters: z.int(),
    needed: z.int(),
    reachable: z.int(),
  }),
  /** VMs that do not move come first. At most 1,000. */
  vms: z.array(vmFateSchema),
  /** The volumes without a VM whose data is only on the host. No drain or failover moves them. At most 1,000. */
  volumes: z.array(keptVolumeSchema),
  /** The hosts that take VMs, as they are afterwards. */
  hosts: z.array(z.object({ name: z.string(), used: resourcesSchema, capacity: resourcesSchema })),
  /** The shortages that would remain afterwards, one sentence each. */
  tight: z.array(z.string()),
  /** The assumptions of the forecast, one sentence each. */
  assumed: z.array(z.string()),
  ...stateFields,
});
/** What would happen if a host died or were drained now. */
export type HostForecast = z.infer<typeof hostForecastSchema>;

const coverageSchema = z.object({
  /** One sentence about all hosts. */
  summary: z.string(),
  /** Names of the hosts with the verdict `uncovered`. */
  uncovered: z.array(z.string()),
  /** Every reachable host, by id. */
  hosts: z.array(hostCoverageSchema),
  ...stateFields,
});
/** The consequences of each single host's failure. */
export type Coverage = z.infer<typeof coverageSchema>;

/** The routes by operation id. */
export const FORECAST_ROUTES = routeTable('hosts', {
  getHostForecast: {
    method: 'GET',
    path: '/v1/hosts/:name/forecast',
    summary: 'Show what would happen if a host died or were drained now',
    description: 'The scheduler and the failover rules run on a copy of the state. Nothing changes.',
    access: { action: 'read', resource: 'host', verb: 'get' },
    params: z.strictObject({ name: nameSchema }),
    query: readQuerySchema.extend({ event: hostEventSchema.default('dies') }),
    answer: { type: 'json', schema: hostForecastSchema },
    errors: [...READ, 'N3X_NOT_FOUND'],
  },
  getCoverage: {
    method: 'GET',
    path: '/v1/cluster/coverage',
    tag: 'cluster',
    summary: 'Show for each host whether the cluster and its VMs would survive its death',
    description: 'A large cluster may answer from an earlier state. `index` and `atMs` name that state.',
    access: { action: 'read', resource: 'cluster', verb: 'get' },
    query: readQuerySchema,
    answer: { type: 'json', schema: coverageSchema },
    errors: READ,
  },
});
