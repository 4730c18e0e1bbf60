/** The HTTP API of one n3xd, on Unix sockets, on the ports of the remote API and, for other hosts, through tunnels. */

import { createServer as createHttpServer, type Server as HttpServer, type IncomingMessage } from 'node:http';
import { createServer, type Server } from 'node:net';
import type { Duplex } from 'node:stream';
import type { Route } from '@n3x/core/api/route';
import { ROUTES } from '@n3x/core/api/routes';
import type { JournalPort } from '@n3x/core/ports/journal';
import { Authenticator } from '../access/authenticator.ts';
import type { Entrance } from '../access/entrance.ts';
import type { UserSocket } from '../config/config.ts';
import { asksForWebSocket } from '../http/page-request.ts';
import { Admission } from './admission.ts';
import { type BUDGETS, Budgets } from './budgets.ts';
import type { ApiBackend } from './calls/backend.ts';
import { errorAnswer, rawErrorAnswer } from './calls/problems.ts';
import { Dispatcher } from './dispatch.ts';
import { CONSOLE, SCREEN } from './handlers/console.ts';
import { UPLOAD } from './handlers/images.ts';
import { TUNNEL } from './handlers/tunnel.ts';
import { answerUpgrade, refuse, upgradeOf } from './handlers/upgrade.ts';
import { IMPORT } from './handlers/vm-restores.ts';
import { listenAt } from './socket-path.ts';
import { WATCH_LIMITS, type WatchLimits } from './watch.ts';

/**
 * Time in ms for which a connection may wait for its next request. Proxies usually close idle connections after 60 s.
 */
const IDLE_MS = 72_000;
/** Time in ms for a client to read the answer to a broken request. */
const LINGER_MS = 1_000;
/** Protocols that a connection can upgrade to. */
const UPGRADES = [CONSOLE, SCREEN, TUNNEL, IMPORT, UPLOAD];
/** Time limit in ms for a request to arrive completely. */
const REQUEST_ARRIVAL_MS = 30_000;

export interface ApiServerOptions {
  readonly backend: ApiBackend;
  /** Path of the Unix socket, at most 107 bytes. */
  readonly socket: string;
  /** Group (name or number) that may use the socket in addition to its owner. */
  readonly socketGroup?: string | null;
  /** Additional Unix sockets to listen on. */
  readonly sockets?: readonly UserSocket[];
  /** Whether a lower-case DNS name belongs to this host. */
  readonly hasName?: (name: string) => boolean;
  /** Overrides the limits on what callers may have open at the same time. */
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
  const connections = new Set<Duplex>();
  // Functions that each end one open stream, for closing the server.
  const endings = new Set<() => void>();
  const authenticator = new Authenticator(backend, journal, options.requestsPerSecond);
  const { arrivalMs = REQUEST_ARRIVAL_MS, hasName = () => false } = options;
  const admission = new Admission(backend, authenticator, new Budgets(options.budgets), hasName);
  const watch = { ...WATCH_LIMITS, ...options.watch };
  const dispatcher = new Dispatcher({ backend, journal, watch, endings }, admission);
  const isWebSocket = (request: IncomingMessage): boolean => admission.isRemote(request) && asksForWebSocket(request);
  // The HTTP server itself listens only on the main socket. All other connections come through `accept`.
  const server = createHttpServer({
    requestTimeout: arrivalMs,
    keepAliveTimeout: IDLE_MS,
    // Node swaps the two timeouts if `headersTimeout` is the longer one. By default it checks them only every 30 s.
    headersTimeout: arrivalMs,
    connectionsCheckingInterval: Math.ceil(arrivalMs / 6),
    // A request without a body needs no stream.
    optimizeEmptyRequests: true,
    shouldUpgradeCallback: (request) => upgradeOf(request, UPGRADES) !== undefined || isWebSocket(request),
  });
  server.on('request', (request, response) => dispatcher.take(request, response));
  // Without this listener, Node asks for the body before the key is checked.
  server.on('checkContinue', (request, response) => dispatcher.dispatchExpectingContinue(request, response));
  server.on('clientError', (error, socket) => {
    if (!socket.writable || socket.destroyed) return void socket.destroy();
    // The client may never close its side.
    setTimeout(() => socket.destroy(), LINGER_MS).unref();
    socket.end(rawErrorAnswer(errorAnswer(error, journal, 'request')));
  });
  server.on('connection', (socket: Duplex) => {
    if (!admission.connect(socket)) return void socket.destroy();
    connections.add(socket);
    socket.once('close', () => connections.delete(socket));
  });
  server.on('upgrade', (request: IncomingMessage, socket: Duplex, head: Buffer) => {
    const kind = upgradeOf(request, UPGRADES);
    if (kind === undefined && !isWebSocket(request)) return void socket.destroy();
    const end = (): void => void socket.destroy();
    endings.add(end);
    socket.once('close', () => endings.delete(end));
    const enter = async (incoming: IncomingMessage, route: Route) => await admission.enter(incoming, route, socket);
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
  const extraServers: Server[] = [];
  const api: ApiServer = {
    accept: (stream, entrance) => {
      if (closing !== null || stream.destroyed) {
        stream.destroy();
        return;
      }
      admission.setEntrance(stream, entrance);
      server.emit('connection', stream);
    },
    close: () => {
      for (const one of extraServers.splice(0)) one.close();
      closing ??= close(server, connections, endings, options.closeGraceMs ?? 2_000);
      return closing;
    },
  };
  try {
    for (const { path, group, user } of options.sockets ?? []) {
      const one = createServer({ allowHalfOpen: true }, (socket) => api.accept(socket, { via: 'socket', user }));
      extraServers.push(one);
      await listenAt(one, path, group, 'api.sockets');
    }
  } catch (error) {
    await api.close();
    throw error;
  }
  return api;
}

/** Closes everything in order: new connections, streams, idle connections and, after the grace period, all others. */
async function close(
  server: HttpServer,
  connections: ReadonlySet<Duplex>,
  endings: ReadonlySet<() => void>,
  graceMs: number,
): Promise<void> {
  const closed = new Promise<void>((resolve) => server.close(() => resolve()));
  for (const end of [...endings]) end();
  server.closeIdleConnections();
  const timer = setTimeout(() => {
    for (const stream of [...connections]) stream.destroy();
  }, graceMs);
  // The HTTP server waits only for the connections of the main socket.
  await Promise.all([
    closed,
    ...[...connections].map((stream) => new Promise((resolve) => stream.once('close', resolve))),
  ]);
  clearTimeout(timer);
}
