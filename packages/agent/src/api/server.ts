/** The HTTP API of one n3xd, on a Unix socket and, for other hosts, through tunnels. */

import type { IncomingMessage, ServerResponse } from 'node:http';
import { createServer, type Server } from 'node:net';
import type { Duplex } from 'node:stream';
import type { Route } from '@n3x/core/api/route';
import { ROUTES } from '@n3x/core/api/routes';
import { N3xError } from '@n3x/core/base/errors';
import type { JournalPort } from '@n3x/core/ports/journal';
import { type FastifyInstance, fastify } from 'fastify';
import type { Caller } from '../access/caller.ts';
import type { Entrance } from '../access/entrance.ts';
import { Gate, knownCaller } from '../access/gate.ts';
import type { UserSocket } from '../config/config.ts';
import { refuseCrossSite, refuseEmbedding } from '../http/cross-site.ts';
import { asksForFile, asksForWebSocket } from '../http/page-request.ts';
import { type BUDGETS, Budgets } from './budgets.ts';
import type { ApiBackend } from './calls/backend.ts';
import { BODY_BYTES_MAX, errorAnswer, rawErrorAnswer } from './calls/problems.ts';
import { errorFor } from './calls/unknown-object.ts';
import { CONSOLE, SCREEN } from './handlers/console.ts';
import { UPLOAD } from './handlers/images.ts';
import { TUNNEL } from './handlers/tunnel.ts';
import { answerUpgrade, refuse, upgradeOf } from './handlers/upgrade.ts';
import { IMPORT } from './handlers/vm-restores.ts';
import { registerRoutes, routeAt, unknownRoute } from './router.ts';
import { listenAt } from './socket-path.ts';
import { WATCH_LIMITS, type WatchLimits } from './watch.ts';

/** Time in ms for which a connection may wait for its next request. Proxies usually give theirs up after 60 s. */
const IDLE_MS = 72_000;
/** Time in ms for a client to read the answer to a broken request. */
const LINGER_MS = 1_000;
/** Pipes, budgets and permissions all wait for the end of a stream. Node warns above 10 listeners. */
const STREAM_LISTENERS_MAX = 20;
const MAIN_SOCKET: Entrance = { via: 'socket' };
/** Protocols that a connection can upgrade to. */
const UPGRADES = [CONSOLE, SCREEN, TUNNEL, IMPORT, UPLOAD];
/** Time limit in ms for a request to arrive completely. */
const REQUEST_ARRIVAL_MS = 30_000;

/** No route uses Fastify's schemas. Fastify's own compilers would take 2 MiB at the start. */
const NO_COMPILERS = { buildValidator: noCompiler, buildSerializer: noCompiler };

function noCompiler(): never {
  throw new Error('a route has a schema that Fastify should compile');
}

/** Options of the server. */
export interface ApiServerOptions {
  readonly backend: ApiBackend;
  /** Path of the Unix socket, at most 107 bytes. */
  readonly socket: string;
  /** Group (name or number) that may use the socket in addition to its owner. */
  readonly socketGroup?: string | null;
  /** Further sockets. */
  readonly sockets?: readonly UserSocket[];
  /** Whether a DNS name in lower case is one of this host. */
  readonly hasName?: (name: string) => boolean;
  readonly budgets?: Partial<typeof BUDGETS>;
  /** Time limit in ms for a request to arrive completely. */
  readonly arrivalMs?: number;
  readonly journal: Pick<JournalPort, 'log'>;
  readonly watch?: Partial<WatchLimits>;
  /** Requests per second that one key may send. */
  readonly requestsPerSecond?: number;
  /** Time in ms for which closing waits for pending requests. */
  readonly closeGraceMs?: number;
}

/** A running API server. */
export interface ApiServer {
  /** Serves HTTP on a byte stream from another host, a further socket, or the remote API. */
  accept(stream: Duplex, entrance: Entrance): void;
  /** Accepts no more requests, waits for pending ones, ends streams, and removes the socket. May be called again. */
  close(): Promise<void>;
}

/** Starts the server. Rejects with `N3X_CONFIG` when the socket cannot be created. */
export async function startApiServer(options: ApiServerOptions): Promise<ApiServer> {
  const { backend, journal } = options;
  const open = new Set<Duplex>();
  const endings = new Set<() => void>();
  const gate = new Gate(backend, journal, options.requestsPerSecond);
  // The HTTP server itself listens only on the main socket. All other connections come through `accept`.
  const entrances = new WeakMap<Duplex, Entrance>();
  const budgets = new Budgets(options.budgets);
  const { arrivalMs = REQUEST_ARRIVAL_MS, hasName = () => false } = options;
  const isRemote = ({ socket }: IncomingMessage): boolean => entrances.get(socket)?.via === 'tls';
  /** The checks that need no key. */
  const arrive = (
    request: IncomingMessage,
    route: Route | undefined,
    answer: ServerResponse | Duplex,
    check = refuseCrossSite,
  ): Entrance => {
    if (!budgets.begin(request, answer, isStream(route))) {
      request.socket.destroy();
      throw new N3xError('N3X_OVERLOADED', 'this connection has too many open requests');
    }
    const entrance = entrances.get(request.socket) ?? MAIN_SOCKET;
    try {
      check(request.headers, hasName);
    } catch (error) {
      throw error instanceof N3xError ? gate.turnAway(error, request, entrance, route) : error;
    }
    return entrance;
  };
  const enter = async (
    request: IncomingMessage,
    route: Route | undefined,
    answer: ServerResponse | Duplex = request.socket,
  ): Promise<Caller> => {
    const entrance = arrive(request, route, answer);
    if (isStream(route)) answer.setMaxListeners(STREAM_LISTENERS_MAX);
    const caller = await gate.enter(request, entrance, route);
    // Nothing would end a stream whose client has left during the wait.
    if (request.socket.destroyed && isStream(route)) throw new N3xError('N3X_TIMEOUT', 'the client has disconnected');
    budgets.charge(request, caller, payerOf(caller, backend), isStream(route));
    return caller;
  };
  const app = fastify({
    logger: false,
    bodyLimit: BODY_BYTES_MAX,
    exposeHeadRoutes: false,
    requestTimeout: arrivalMs,
    keepAliveTimeout: IDLE_MS,
    forceCloseConnections: false,
    return503OnClosing: false,
    routerOptions: { maxParamLength: 1024 },
    schemaController: { compilersFactory: NO_COMPILERS },
    http: {
      // Node swaps the two limits if the one for headers is longer. By default it looks only every 30 s.
      headersTimeout: arrivalMs,
      connectionsCheckingInterval: Math.ceil(arrivalMs / 6),
      shouldUpgradeCallback: (request) =>
        upgradeOf(request, UPGRADES) !== undefined || (isRemote(request) && asksForWebSocket(request)),
    },
    frameworkErrors: (error, _request, reply) => {
      const answer = errorAnswer(error, journal, 'request');
      reply.hijack();
      reply.raw.writeHead(answer.status, { 'content-type': 'application/json; charset=utf-8', connection: 'close' });
      reply.raw.end(JSON.stringify(answer.body));
    },
    clientErrorHandler: (error, socket) => {
      if (!socket.writable || socket.destroyed) return void socket.destroy();
      // The client may never close its side.
      setTimeout(() => socket.destroy(), LINGER_MS).unref();
      socket.end(rawErrorAnswer(errorAnswer(error, journal, 'request')));
    },
  });
  acceptJson(app);
  // Without this listener, Node asks for the body before the key is checked.
  const waiting = new WeakSet<IncomingMessage>();
  app.server.on('checkContinue', (request, response) => {
    waiting.add(request);
    app.server.emit('request', request, response);
  });
  app.addHook('onRequest', async ({ raw, method, routeOptions }, reply) => {
    const route = routeAt(method, routeOptions.url);
    if (route === undefined && isRemote(raw) && asksForFile(raw)) {
      arrive(raw, route, reply.raw, refuseEmbedding);
      // The time limit of a stranger would cut a later answer on this connection.
      reply.raw.setHeader('connection', 'close');
      await (await import('./web-page.ts')).answerFile(raw, reply.raw);
      return void reply.hijack();
    }
    if (!isStream(route)) timeAnswer(backend, route, reply.raw);
    const arrivedMs = performance.now();
    const caller = await enter(raw, route, reply.raw);
    // A stranger gets one answer.
    if (caller.arrival.identity === 'nobody') reply.header('connection', 'close');
    else if (route !== undefined) backend.spans?.begin(reply.raw, route, caller.name, arrivedMs);
    const { identity } = caller.arrival;
    const key =
      typeof identity === 'object' && 'key' in identity ? backend.state()?.table('key').get(identity.key) : undefined;
    // Clients warn in time. A login needs no warning, because each use renews it.
    if (key?.type === 'machine') reply.raw.setHeader('n3x-key-expires', new Date(key.expiresAtMs).toISOString());
    // Otherwise nginx holds lines back until its buffer is full.
    if (isStream(route)) reply.raw.setHeader('x-accel-buffering', 'no');
    if (waiting.has(raw)) reply.raw.writeContinue();
  });
  app.setErrorHandler((thrown, request, reply) => {
    const caller = knownCaller(request.raw);
    const error = errorFor(caller, backend, thrown);
    const answer = errorAnswer(error, journal, `${request.method} ${request.routeOptions.url ?? request.url}`);
    backend.spans?.failed(reply.raw, answer.body.error.code);
    if (reply.sent || reply.raw.headersSent) {
      // The stream broke off. Only cutting the connection tells the client.
      reply.raw.destroy();
      return;
    }
    if (answer.status === 429)
      reply.header('retry-after', String(answer.body.error.details?.['retryAfterSeconds'] ?? 1));
    if (answer.status === 401) reply.header('www-authenticate', 'Bearer realm="n3x"');
    // Do not read the body of a stranger.
    if (caller === undefined) reply.header('connection', 'close');
    void reply.code(answer.status).send(answer.body);
  });
  app.setNotFoundHandler((request, reply) => {
    const { error, allow } = unknownRoute(request.method, request.url);
    const answer = errorAnswer(error, journal, 'request');
    if (allow !== null) reply.header('allow', allow);
    void reply.code(allow === null ? answer.status : 405).send(answer.body);
  });
  registerRoutes(app, { backend, journal, watch: { ...WATCH_LIMITS, ...options.watch }, endings });
  await app.ready();

  const { server } = app;
  server.on('connection', (socket: Duplex) => {
    if (!budgets.connect(socket, entrances.get(socket) ?? MAIN_SOCKET)) return void socket.destroy();
    open.add(socket);
    socket.once('close', () => open.delete(socket));
  });
  server.on('upgrade', (request: IncomingMessage, socket: Duplex, head: Buffer) => {
    const kind = upgradeOf(request, UPGRADES);
    if (kind === undefined && !(isRemote(request) && asksForWebSocket(request))) return void socket.destroy();
    const end = (): void => void socket.destroy();
    endings.add(end);
    socket.once('close', () => endings.delete(end));
    const context = { backend, journal, enter };
    if (kind !== undefined) return void answerUpgrade(context, kind, request, socket, head);
    socket.on('error', end);
    import('./web-page.ts').then(
      ({ answerWebSocket }) => answerWebSocket(context, request, socket, head),
      (error: unknown) => refuse(socket, errorAnswer(error, journal, 'WebSocket')),
    );
  });
  await listenAt(server, options.socket, options.socketGroup ?? null);
  journal.log('info', 'api.listening', { socket: options.socket, routes: Object.keys(ROUTES).length });

  let closing: Promise<void> | null = null;
  const further: Server[] = [];
  const api: ApiServer = {
    accept: (stream, entrance) => {
      if (closing !== null || stream.destroyed) {
        stream.destroy();
        return;
      }
      entrances.set(stream, entrance);
      server.emit('connection', stream);
    },
    close: () => {
      for (const one of further.splice(0)) one.close();
      closing ??= close(app, open, endings, options.closeGraceMs ?? 2_000);
      return closing;
    },
  };
  try {
    for (const { path, group, user } of options.sockets ?? []) {
      const one = createServer({ allowHalfOpen: true }, (socket) => api.accept(socket, { via: 'socket', user }));
      further.push(one);
      await listenAt(one, path, group, 'api.sockets');
    }
  } catch (error) {
    await api.close();
    throw error;
  }
  return api;
}

function timeAnswer({ metrics }: ApiBackend, route: Route | undefined, answer: ServerResponse): void {
  const beganMs = performance.now();
  answer.on('finish', () => metrics.answered(route?.tag ?? 'unknown', answer.statusCode, performance.now() - beganMs));
}

function isStream(route: Route | undefined): boolean {
  return route !== undefined && route.answer.type !== 'json';
}

/** The user whose budget a request uses, or its key if that has no user. Undefined for root and strangers. */
function payerOf({ arrival: { identity } }: Caller, backend: ApiBackend): string | undefined {
  if (typeof identity === 'string') return undefined;
  return 'user' in identity
    ? identity.user
    : (backend.state()?.table('key').get(identity.key)?.user ?? `key:${identity.key}`);
}

/** Closes everything in order: new connections, streams, idle connections and, after the grace period, all others. */
async function close(
  app: FastifyInstance,
  open: ReadonlySet<Duplex>,
  endings: ReadonlySet<() => void>,
  graceMs: number,
): Promise<void> {
  const { server } = app;
  const closed = new Promise<void>((resolve) => server.close(() => resolve()));
  for (const end of [...endings]) end();
  server.closeIdleConnections();
  const timer = setTimeout(() => {
    for (const stream of [...open]) stream.destroy();
  }, graceMs);
  // The HTTP server waits only for the connections of the main socket.
  await Promise.all([closed, ...[...open].map((stream) => new Promise((resolve) => stream.once('close', resolve)))]);
  clearTimeout(timer);
  await app.close();
}

/**
 * Parses JSON bodies. An empty body counts as none. The schemas decide which keys are accepted, so no key can do harm.
 */
function acceptJson(app: FastifyInstance): void {
  app.removeAllContentTypeParsers();
  app.addContentTypeParser<string>('application/json', { parseAs: 'string' }, (request, text, done) => {
    if (text.trim() === '') {
      done(null, undefined);
      return;
    }
    try {
      done(null, JSON.parse(text));
    } catch (error) {
      const what = error instanceof SyntaxError ? error.message : String(error);
      const fixed = routeAt(request.method, request.routeOptions.url)?.privateBody;
      done(new N3xError('N3X_INVALID', fixed ?? `the body is not valid JSON: ${what.slice(0, 200)}`), undefined);
    }
  });
}
