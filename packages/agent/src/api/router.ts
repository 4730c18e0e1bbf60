/** Connects the route table with its handlers. */

import { pipeline } from 'node:stream/promises';
import type { Route } from '@n3x/core/api/route';
import {
  type OperationId,
  ROUTES,
  type RouteBody,
  type RouteParams,
  type RouteQuery,
  type RouteSlowWork,
} from '@n3x/core/api/routes';
import { CONSOLE_UPGRADE, SCREEN_UPGRADE, TUNNEL_UPGRADE } from '@n3x/core/api/schemas';
import { IMPORT_UPGRADE } from '@n3x/core/api/vm-archive';
import { N3xError } from '@n3x/core/base/errors';
import { nearest } from '@n3x/core/base/near-miss';
import { UPLOAD_UPGRADE } from '@n3x/core/model/image/image-names';
import type { JournalPort } from '@n3x/core/ports/journal';
import { callerOf } from '../access/authenticator.ts';
import type { ApiBackend } from './calls/backend.ts';
import { Call, type JsonHandler, type StreamHandler } from './calls/call.ts';
import { splitAccepted } from './calls/consent.ts';
import { splitDryRun } from './calls/dry-run.ts';
import { type ApiRequest, JSON_TYPE, type Reply } from './calls/exchange.ts';
import { isLargeList, listText } from './calls/large-list.ts';
import { normalizedBody } from './calls/normalized-body.ts';
import { readInput } from './calls/problems.ts';
import { ADOPTION_HANDLERS } from './handlers/adoption.ts';
import { ANNOTATION_HANDLERS } from './handlers/annotations.ts';
import { AUDIT_HANDLERS, getAudit, getLocalAuditProof } from './handlers/audit.ts';
import { getBackup } from './handlers/backup.ts';
import { getBackupFile, listBackupFiles } from './handlers/backup-content.ts';
import { BACKUP_JOB_HANDLERS } from './handlers/backup-jobs.ts';
import { BACKUP_SETTING_HANDLERS } from './handlers/backup-settings.ts';
import { CHANNEL_HANDLERS } from './handlers/channels.ts';
import { CLONE_HANDLERS } from './handlers/clones.ts';
import { COLLECTION_HANDLERS } from './handlers/collections.ts';
import { DEPLOY_HANDLERS } from './handlers/deploys.ts';
import { DEVICE_HANDLERS } from './handlers/devices.ts';
import { DOCTOR_HANDLERS } from './handlers/doctor.ts';
import { FOLLOW_HANDLERS } from './handlers/follows.ts';
import { FORECAST_HANDLERS } from './handlers/forecasts.ts';
import { HOST_NETWORK_HANDLERS } from './handlers/host-networks.ts';
import { HOST_SYSTEM_HANDLERS } from './handlers/host-systems.ts';
import { HOST_HANDLERS } from './handlers/hosts.ts';
import { IMAGE_HANDLERS } from './handlers/images.ts';
import { KEY_HANDLERS } from './handlers/keys.ts';
import { LOCK_HANDLERS } from './handlers/locks.ts';
import { MEMBERSHIP_HANDLERS } from './handlers/membership.ts';
import { getMetrics } from './handlers/metrics.ts';
import { MOVE_HANDLERS } from './handlers/moves.ts';
import { NETBOOT_HANDLERS } from './handlers/netboot.ts';
import { NETWORK_HANDLERS } from './handlers/networks.ts';
import { PLACEMENT_HANDLERS } from './handlers/placement.ts';
import { POLICY_HANDLERS } from './handlers/policies.ts';
import { POWER_HANDLERS } from './handlers/power.ts';
import { POWER_METHOD_HANDLERS } from './handlers/power-methods.ts';
import { getHostProgress } from './handlers/progress.ts';
import { PROJECT_HANDLERS } from './handlers/projects.ts';
import { REVISION_HANDLERS } from './handlers/revisions.ts';
import { getRolloutLog } from './handlers/rollout-log.ts';
import { ROLLOUT_HANDLERS } from './handlers/rollouts.ts';
import { SECRET_HANDLERS } from './handlers/secrets.ts';
import { SERVICE_HANDLERS } from './handlers/service.ts';
import { SET_PLACEMENT_HANDLERS } from './handlers/set-placement.ts';
import { SET_HANDLERS } from './handlers/sets.ts';
import { SNAPSHOT_HANDLERS } from './handlers/snapshots.ts';
import { USAGE_HANDLERS } from './handlers/usage.ts';
import { USAGE_HISTORY_HANDLERS } from './handlers/usage-history.ts';
import { USER_HANDLERS } from './handlers/users.ts';
import { accessOfPut, putVm } from './handlers/vm-put.ts';
import { getVmExport, VM_RESTORE_HANDLERS } from './handlers/vm-restores.ts';
import { getVmLogs } from './handlers/vm-streams.ts';
import { VM_HANDLERS } from './handlers/vms.ts';
import { VOLUME_HANDLERS } from './handlers/volumes.ts';
import { startWatch, type WatchLimits } from './watch.ts';

/** Everything that the routes need. */
export interface RouterContext {
  readonly backend: ApiBackend;
  readonly journal: Pick<JournalPort, 'log'>;
  readonly watch: WatchLimits;
  /** Functions that end each open stream, for closing the server. */
  readonly endings: Set<() => void>;
}

/** The operations that answer with a stream or an upgrade, not with one JSON document. */
type StreamId =
  | 'getAudit'
  | 'getLocalAuditProof'
  | 'getBackup'
  | 'getBackupFile'
  | 'getMetrics'
  | 'getRolloutLog'
  | 'getVmExport'
  | 'getVmLogs'
  | 'openImageUpload'
  | 'openVmImport'
  | 'openVmConsole'
  | 'openVmScreen'
  | 'openVmTunnel'
  | 'watch';
type JsonId = Exclude<OperationId, StreamId | 'getOpenApi'>;

const JSON_HANDLERS: { readonly [Id in JsonId]: JsonHandler<Id> } = {
  ...ADOPTION_HANDLERS,
  ...ANNOTATION_HANDLERS,
  ...AUDIT_HANDLERS,
  ...BACKUP_JOB_HANDLERS,
  ...BACKUP_SETTING_HANDLERS,
  listBackupFiles,
  ...VM_RESTORE_HANDLERS,
  ...CHANNEL_HANDLERS,
  ...FOLLOW_HANDLERS,
  ...DEPLOY_HANDLERS,
  ...DEVICE_HANDLERS,
  ...NETBOOT_HANDLERS,
  ...COLLECTION_HANDLERS,
  ...FORECAST_HANDLERS,
  ...HOST_HANDLERS,
  ...HOST_NETWORK_HANDLERS,
  getHostProgress,
  ...DOCTOR_HANDLERS,
  ...HOST_SYSTEM_HANDLERS,
  ...IMAGE_HANDLERS,
  ...LOCK_HANDLERS,
  ...MEMBERSHIP_HANDLERS,
  ...MOVE_HANDLERS,
  ...NETWORK_HANDLERS,
  ...PLACEMENT_HANDLERS,
  ...POWER_HANDLERS,
  ...POWER_METHOD_HANDLERS,
  ...PROJECT_HANDLERS,
  ...REVISION_HANDLERS,
  ...ROLLOUT_HANDLERS,
  ...SECRET_HANDLERS,
  ...SERVICE_HANDLERS,
  ...SET_PLACEMENT_HANDLERS,
  ...SET_HANDLERS,
  ...SNAPSHOT_HANDLERS,
  ...USAGE_HANDLERS,
  ...USAGE_HISTORY_HANDLERS,
  ...USER_HANDLERS,
  ...KEY_HANDLERS,
  ...POLICY_HANDLERS,
  ...VM_HANDLERS,
  ...CLONE_HANDLERS,
  putVm,
  ...VOLUME_HANDLERS,
};

/** A route with the function that answers it, also for HEAD if its method is GET. */
export interface Endpoint {
  readonly route: Route;
  /** Answers a request that has passed admission. Resolves when the answer is written, or rejects with its error. */
  answer(request: ApiRequest, reply: Reply): Promise<void>;
}

/** The endpoints of all routes in the table. */
export function endpoints(context: RouterContext): Endpoint[] {
  const { backend } = context;
  return [
    ...(Object.keys(JSON_HANDLERS) as JsonId[]).map((id) => jsonEndpoint(backend, id)),
    streamEndpoint(backend, 'getAudit', (call) => serveStream(call, context, getAudit)),
    streamEndpoint(backend, 'getLocalAuditProof', (call) => serveStream(call, context, getLocalAuditProof)),
    streamEndpoint(backend, 'getBackup', (call) => serveStream(call, context, getBackup)),
    streamEndpoint(backend, 'getBackupFile', (call) => serveStream(call, context, getBackupFile)),
    streamEndpoint(backend, 'getMetrics', (call) => serveStream(call, context, getMetrics)),
    streamEndpoint(backend, 'getRolloutLog', (call) => serveStream(call, context, getRolloutLog)),
    streamEndpoint(backend, 'getVmLogs', (call) => serveStream(call, context, getVmLogs)),
    streamEndpoint(backend, 'getVmExport', (call) => serveStream(call, context, getVmExport)),
    streamEndpoint(backend, 'openImageUpload', async () =>
      refuseWithoutUpgrade('an upload', UPLOAD_UPGRADE, 'image create'),
    ),
    streamEndpoint(backend, 'openVmImport', async () => refuseWithoutUpgrade('an import', IMPORT_UPGRADE, 'vm import')),
    streamEndpoint(backend, 'watch', (call) => watch(call, context)),
    streamEndpoint(backend, 'openVmConsole', async () =>
      refuseWithoutUpgrade('a console', CONSOLE_UPGRADE, 'vm console'),
    ),
    streamEndpoint(backend, 'openVmScreen', async () =>
      refuseWithoutUpgrade('a VNC console', SCREEN_UPGRADE, 'vm screen'),
    ),
    streamEndpoint(backend, 'openVmTunnel', async () => refuseWithoutUpgrade('a tunnel', TUNNEL_UPGRADE, 'vm tunnel')),
    openApi(backend),
  ];
}

function openApi(backend: ApiBackend): Endpoint {
  const route = ROUTES.getOpenApi;
  let document: Promise<string> | null = null;
  const answer: Endpoint['answer'] = async (request, reply) => {
    readCall(backend, request, reply, 'getOpenApi', route);
    document ??= openApiText(backend.local().version);
    reply.send(200, JSON_TYPE, await document);
  };
  return { route, answer };
}

/** The document and its generator are loaded on the first request, because most daemons never need them. */
async function openApiText(version: string): Promise<string> {
  const { openApiDocument } = await import('./openapi.ts');
  return JSON.stringify(await openApiDocument(version));
}

function jsonEndpoint<Id extends JsonId>(backend: ApiBackend, id: Id): Endpoint {
  const route: Route = ROUTES[id];
  const handler: JsonHandler<Id> = JSON_HANDLERS[id];
  const mayCreate = route.answer.type === 'json' && route.answer.created === true;
  // A route that reveals secret data must be in the audit log before it answers.
  const reveals = route.access.action === 'reveal';
  const answer: Endpoint['answer'] = async (request, reply) => {
    const call = readCall(backend, request, reply, id, route);
    if (reveals) await call.caller.record();
    const handlerResult = await handler(call);
    const dryRun = call.dryRun?.reportFor(call.caller);
    // `shown` removes the names and the private values that the caller may not see.
    const result = call.caller.shown(dryRun ? Object.assign({ dryRun }, handlerResult) : handlerResult);
    const status = mayCreate && !dryRun && isNew(result) ? 201 : 200;
    if (!isLargeList(result)) reply.send(status, JSON_TYPE, JSON.stringify(result));
    else await pipeline(listText(result), reply.begin(status, JSON_TYPE)).catch(() => reply.raw.destroy());
  };
  return { route, answer };
}

/** Whether an answer reports a new object: by its field `created`, or else by `changed`. */
function isNew(result: unknown): boolean {
  if (typeof result !== 'object' || result === null) return false;
  return 'created' in result ? result.created === true : 'changed' in result && result.changed === true;
}

function streamEndpoint<Id extends StreamId>(backend: ApiBackend, id: Id, handler: StreamHandler<Id>): Endpoint {
  const route: Route = ROUTES[id];
  const answer: Endpoint['answer'] = async (request, reply) => {
    const call = readCall(backend, request, reply, id, route);
    if (request.raw.method === 'HEAD') {
      // Do not begin the stream itself, since it may never end. The handler of an upgrade route only throws its
      // refusal, and `stateNow` throws if this host has no cluster.
      if (route.answer.type === 'upgrade') await handler(call);
      call.stateNow();
      reply.begin(200, streamType(route)).end();
      return;
    }
    try {
      if (route.access.action === 'reveal') await call.caller.record();
      if (!reply.raw.destroyed) await handler(call);
    } catch (error) {
      if (!reply.raw.headersSent) throw error;
      // The answer broke off, or the client disconnected. Only cutting the connection tells the client.
      reply.raw.destroy();
    }
  };
  return { route, answer };
}

function streamType({ answer }: Route): string {
  if (answer.type === 'bytes') return answer.mediaType;
  return answer.type === 'lines' ? 'application/x-ndjson' : 'text/plain; charset=utf-8';
}

/**
 * Parses a request's input with the route's schemas, and returns it as a `Call`. Throws unless the caller may use the
 * route.
 */
function readCall<Id extends OperationId>(
  backend: ApiBackend,
  request: ApiRequest,
  reply: Reply,
  id: Id,
  route: Route,
): Call<Id> {
  const params = route.params === undefined ? undefined : readInput(route.params, request.params);
  const [accepted, otherQuery] = splitAccepted(route, request.query);
  const [dryRun, rawQuery] = splitDryRun(route, otherQuery);
  const query = route.query === undefined ? noQuery(rawQuery) : readInput(route.query, rawQuery);
  const rawBody = normalizedBody(backend, id, request.body, params?.['name']);
  // This route's body holds a secret. Its fixed message replaces the validation errors, which could quote the body.
  if (route.privateBody !== undefined && route.body?.safeParse(rawBody).success !== true) {
    throw new N3xError('N3X_INVALID', route.privateBody);
  }
  const body = route.body === undefined ? noBody(request) : readInput(route.body, rawBody ?? {});
  const caller = callerOf(request.raw);
  const access = id === 'putVm' ? accessOfPut(backend, caller, String(params?.['name'])) : route.access;
  caller.admit(route, { params, query, body }, access);
  return new Call<Id>(
    backend,
    request,
    reply,
    {
      // The route's own schemas have just produced these values. The table guarantees that, but the compiler cannot see
      // it.
      params: params as RouteParams<Id>,
      query: query as RouteQuery<Id>,
      body: body as RouteBody<Id>,
      slow: route.slow as RouteSlowWork<Id>,
      accepted,
    },
    dryRun,
  );
}

/** Throws if a request has query parameters although its route takes none. */
function noQuery(query: unknown): undefined {
  const [first] = Object.keys(query ?? {});
  if (first !== undefined) throw new N3xError('N3X_INVALID', `${first}: this request takes no query parameters`);
}

/** Throws if a request has a non-empty body although its route takes none. */
function noBody(request: ApiRequest): undefined {
  const { body } = request;
  if (body === undefined || body === null) return;
  if (typeof body === 'object' && Object.keys(body).length === 0) return;
  throw new N3xError('N3X_INVALID', 'this request takes no body');
}

/** Answers with a stream that is cut when the server closes, or when the caller loses the permission. */
async function serveStream<Id extends StreamId>(
  call: Call<Id>,
  { endings }: RouterContext,
  answer: StreamHandler<Id>,
): Promise<void> {
  const { raw } = call.reply;
  const end = (): void => void raw.destroy();
  endings.add(end);
  raw.once('close', () => endings.delete(end));
  call.caller.guard(raw, end);
  await answer(call);
}

async function watch(call: Call<'watch'>, { backend, endings, watch: limits }: RouterContext): Promise<void> {
  // Throws if this host has no cluster.
  call.stateNow();
  const { raw } = call.reply;
  const end = startWatch(backend, raw, call.query, limits, call.caller);
  endings.add(end);
  await new Promise<void>((resolve) => {
    raw.once('close', () => {
      endings.delete(end);
      resolve();
    });
  });
}

/** Refuses a request without the required upgrade. */
function refuseWithoutUpgrade(what: string, protocol: string, verb: string): never {
  throw new N3xError(
    'N3X_INVALID',
    `${what} needs the headers "connection: upgrade" and "upgrade: ${protocol}": \`n3xctl ${verb}\` sends them`,
  );
}

/** The error for an unknown route: the methods that the path supports, or the nearest path. */
export function unknownRoute(method: string, url: string): { error: N3xError; allow: string | null } {
  const path = url.split('?')[0] ?? '';
  const routes = Object.values(ROUTES);
  const allowed = routes.filter((route) => pathPattern(route.path).test(path)).map((route) => route.method);
  if (allowed.length > 0) {
    const allow = allowed.flatMap((one) => (one === 'GET' ? [one, 'HEAD'] : [one])).join(', ');
    const error = new N3xError('N3X_INVALID', `${method} is not allowed on ${path}: use ${allowed.join(', ')}`);
    return { error, allow };
  }
  const shortPath = path.length <= 100 ? path : `${path.slice(0, 97)}...`;
  const near = nearest(path, new Set(routes.map((route) => route.path)));
  const hint = near === undefined ? 'GET /openapi.json lists all routes' : `did you mean ${near}?`;
  return {
    error: new N3xError('N3X_NOT_FOUND', `${method} ${shortPath} is not a route of this API: ${hint}`),
    allow: null,
  };
}

function pathPattern(path: string): RegExp {
  return new RegExp(`^${path.replace(/[.]/g, '\\.').replace(/:[a-zA-Z]+/g, '[^/]+')}$`);
}
