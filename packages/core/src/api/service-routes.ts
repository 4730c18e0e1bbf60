/** Routes of the daemon itself, events and watches; `routes.ts` joins them with all others. */
import { z } from 'zod';
import { nameSchema } from '../model/names.ts';
import { routeTable } from './route.ts';
import { READ } from './route-errors.ts';
import { eventListSchema, eventsQuerySchema, localStatusSchema, watchLineSchema, watchQuerySchema } from './schemas.ts';

/** Response of `GET /v1/version`. */
export const versionResponseSchema = z.object({
  version: z.string(),
  /** Path prefix that this server answers. */
  api: z.literal('v1'),
  /** Formats of replicated commands that this build understands: lowest and highest. */
  commandFormats: z.tuple([z.int(), z.int()]),
});

/** Response of `GET /v1/health`. The daemon is up; `status` says whether it can also make changes. */
export const healthResponseSchema = z.object({
  /** `ok`: there is a leader. `noLeader`: no leader is known. `notInitialised`: this host belongs to no cluster. */
  status: z.enum(['ok', 'noLeader', 'notInitialised']),
});

/** A point in the history of the state: a log index and its time. */
const historyPointSchema = z.object({ index: z.int(), atMs: z.number() });

/** The text format of Prometheus. */
export const METRICS_MEDIA_TYPE = 'text/plain; version=0.0.4; charset=utf-8';

/** The routes by operation id. */
export const SERVICE_ROUTES = routeTable('service', {
  getVersion: {
    method: 'GET',
    path: '/v1/version',
    summary: 'Show the version of the daemon that answers',
    access: { action: 'read', resource: 'cluster', verb: 'version', anywhere: true },
    answer: { type: 'json', schema: versionResponseSchema },
    errors: [],
  },
  getHealth: {
    method: 'GET',
    path: '/v1/health',
    summary: 'Check that the daemon serves and knows a leader',
    access: { action: 'open', resource: 'cluster', verb: 'health' },
    answer: { type: 'json', schema: healthResponseSchema },
    errors: [],
  },
  getLocal: {
    method: 'GET',
    path: '/v1/local',
    summary: 'Show the host that answers, as it sees itself',
    description: 'Answers immediately, even without a cluster or a quorum.',
    access: { action: 'read', resource: 'cluster', verb: 'version', anywhere: true },
    answer: { type: 'json', schema: localStatusSchema },
    errors: [],
  },
  getMetrics: {
    method: 'GET',
    path: '/v1/metrics',
    summary: 'Show the metrics of one host, in the text format of Prometheus',
    description:
      'Without `host`, they describe the host that answers. A role in a project shows only the VMs of that project.',
    access: { action: 'read', resource: 'cluster', verb: 'metrics', anywhere: true },
    query: z.strictObject({ host: nameSchema.optional() }),
    answer: { type: 'text' },
    errors: [...READ, 'N3X_NOT_FOUND', 'N3X_UNREACHABLE', 'N3X_CONFLICT'],
  },
  listEvents: {
    method: 'GET',
    path: '/v1/events',
    tag: 'changes',
    summary: 'List the last `limit` events of the cluster, oldest first',
    access: { action: 'read', resource: 'cluster', verb: 'events', anywhere: true },
    query: eventsQuerySchema,
    answer: { type: 'json', schema: eventListSchema },
    errors: [...READ, 'N3X_NOT_FOUND'],
  },
  getHistory: {
    method: 'GET',
    path: '/v1/history',
    tag: 'changes',
    summary: 'Show how far back lists can go with `at` or `atMs`',
    description: 'Each host keeps its own history in memory. It begins again when n3xd starts or receives a snapshot.',
    access: { action: 'read', resource: 'cluster', verb: 'watch', anywhere: true },
    answer: { type: 'json', schema: z.object({ oldest: historyPointSchema, newest: historyPointSchema }) },
    errors: ['N3X_NOT_INITIALISED'],
  },
  watch: {
    method: 'GET',
    path: '/v1/watch',
    tag: 'changes',
    summary: 'Stream changes as they happen, starting at an index',
    description:
      'Sends one JSON document per line. Start a new watch from the `index` of the last line. The stream ends after a line ' +
      'of type `error`. N3X_COMPACTED: list again and watch from the index of that list. N3X_OVERLOADED: the reader was too ' +
      'slow and may continue from the last index it saw. N3X_NOT_INITIALISED: the host has left its cluster.',
    access: { action: 'read', resource: 'cluster', verb: 'watch', anywhere: true },
    query: watchQuerySchema,
    answer: { type: 'lines', schema: watchLineSchema },
    errors: ['N3X_NOT_INITIALISED', 'N3X_COMPACTED', 'N3X_OVERLOADED'],
  },
  getOpenApi: {
    method: 'GET',
    path: '/openapi.json',
    summary: 'Download this API as an OpenAPI 3.1 document',
    access: { action: 'read', resource: 'cluster', verb: 'version', anywhere: true },
    answer: { type: 'json', schema: z.record(z.string(), z.unknown()) },
    errors: [],
  },
});
