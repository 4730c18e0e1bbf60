/** The loopback server of `n3xctl ui`: the files of the web UI and the manual, sessions, and the proxy to n3xd. */
import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { Duplex } from 'node:stream';
import { HTTP_STATUS } from '@n3x/core/api/schemas';
import { type ErrorBody, N3xError } from '@n3x/core/base/errors';
import { parseJson } from '@n3x/core/base/json';
import { bridge, bridgedAt, type FarEndOpener, tokenOf } from '@n3x/serve/bridge';
import { type Site, send, setSecurityHeaders } from '@n3x/serve/site';
import { isRecord } from '../sdk/client/answers.ts';
import type { ApiClient } from '../sdk/client/api-client.ts';
import { ConnectionError } from '../sdk/errors/connection-error.ts';
import { openFarEnd } from './far-end.ts';
import { forward, readBody } from './forward.ts';
import { isOwnUser } from './peer-user.ts';
import { assertRouteAllowed, assertSameOrigin, segmentsOf } from './rules.ts';
import type { Sessions } from './sessions.ts';

const SESSION_HEADER = 'n3x-session';
const CONNECTIONS_MAX = 128;
const LOGIN_BYTES_MAX = 1024;
/** Time in ms that a browser has to send a request. */
const REQUEST_MS = 30_000;

/** Everything that the server needs. */
export interface UiOptions {
  /** 0 chooses a free port. */
  readonly port: number;
  readonly client: ApiClient;
  readonly site: Site;
  readonly sessions: Sessions;
  /** Time limit in ms of requests that name none. */
  readonly timeoutMs?: number | undefined;
  /** The web UI gets this with its token. `context` and `project` are null if none was chosen. */
  readonly about: { readonly readOnly: boolean; readonly context: string | null; readonly project: string | null };
}

/** A listening server. */
export interface UiServer {
  readonly port: number;
  /** Cuts all connections, and with them all requests to n3xd. */
  close(): Promise<void>;
}

/** Parses the URL of a request. Throws if the request has a foreign host or origin. */
function urlOf({ headers, url = '' }: IncomingMessage): URL {
  assertSameOrigin(headers);
  if (!url.startsWith('/')) throw new N3xError('N3X_INVALID', 'the path must start with /');
  return new URL(`http://localhost${url}`);
}

/**
 * Returns the session token. A POST redeems the code of a link for a new token, and any other method checks an existing
 * one.
 */
async function sessionOf(sessions: Sessions, request: IncomingMessage): Promise<string> {
  if (request.method !== 'POST') return sessions.require(request.headers[SESSION_HEADER]);
  const body = parseJson(await readBody(request, LOGIN_BYTES_MAX));
  if (!isRecord(body) || typeof body.code !== 'string') throw new N3xError('N3X_INVALID', 'send {"code": "CODE"}');
  return sessions.redeem(body.code, () => isOwnUser(request.socket));
}

async function answer(options: UiOptions, request: IncomingMessage, response: ServerResponse): Promise<void> {
  const { sessions, site, about } = options;
  const { method = '' } = request;
  setSecurityHeaders(response);
  const { pathname, search } = urlOf(request);
  if (pathname === '/session') {
    const token = await sessionOf(sessions, request);
    return send(response, 200, 'application/json', JSON.stringify({ token, ...about }));
  }
  if (pathname.startsWith('/v1/')) {
    sessions.require(request.headers[SESSION_HEADER]);
    assertRouteAllowed(method, pathname, about.readOnly);
    return await forward(options, pathname + search, request, response);
  }
  await site.answer(pathname, request, response);
}

/**
 * Checks the session of a WebSocket upgrade, and returns how to open the serial console, VNC console or upload that
 * it asks for.
 */
function upgradeTargetOf({ sessions, client, about }: UiOptions, request: IncomingMessage): FarEndOpener {
  const { pathname } = urlOf(request);
  sessions.require(tokenOf(request));
  const target = { operation: bridgedAt(pathname), name: segmentsOf(pathname)[3] ?? '', readOnly: about.readOnly };
  return { open: (signal) => openFarEnd(client, target, signal), failureOf };
}

/** Listens on 127.0.0.1. Rejects with the system's error if it cannot. */
export async function serve(options: UiOptions): Promise<UiServer> {
  const server = createServer({ requestTimeout: REQUEST_MS, headersTimeout: REQUEST_MS }, (request, response) => {
    answer(options, request, response).catch((cause) => {
      const error = failureOf(cause);
      if (response.headersSent) response.destroy();
      else send(response, HTTP_STATUS[error.code], 'application/json', JSON.stringify({ error }));
    });
  });
  server.maxConnections = CONNECTIONS_MAX;
  const upgraded = new Set<Duplex>();
  server.on('upgrade', (request: IncomingMessage, socket: Duplex, head: Buffer) => {
    socket.on('error', () => socket.destroy());
    upgraded.add(socket.once('close', () => upgraded.delete(socket)));
    try {
      bridge(request, socket, head, upgradeTargetOf(options, request));
    } catch (error) {
      const status = HTTP_STATUS[failureOf(error).code];
      socket.end(`HTTP/1.1 ${status} Refused\r\nconnection: close\r\n\r\n`, () => socket.destroy());
    }
  });
  await once(server.listen(options.port, '127.0.0.1'), 'listening');
  const address = server.address();
  return {
    port: typeof address === 'object' && address !== null ? address.port : options.port,
    close: async () => {
      const closed = once(server.close(), 'close');
      server.closeAllConnections();
      for (const socket of upgraded) socket.destroy();
      await closed;
    },
  };
}

/** Converts any error into an error body with a stable code. */
function failureOf(error: unknown): ErrorBody {
  if (error instanceof N3xError) return error.toBody();
  const message = error instanceof Error ? error.message : String(error);
  return { code: error instanceof ConnectionError ? 'N3X_UNREACHABLE' : 'N3X_INTERNAL', message };
}
