/** The loopback server of `n3xctl ui`: the files of the page and the manual, sessions, and the proxy to n3xd. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { extname } from 'node:path';
import type { Duplex } from 'node:stream';
import { ROUTES } from '@n3x/core/api/routes';
import { HTTP_STATUS } from '@n3x/core/api/schemas';
import { N3xError } from '@n3x/core/base/errors';
import { parseJson } from '@n3x/core/base/json';
import { WebSocketServer } from 'ws';
import { isRecord } from '../client/answers.ts';
import type { ApiClient } from '../client/api-client.ts';
import { CONSOLES, joinConsole, type VmConsole } from './console.ts';
import { failureOf } from './failure.ts';
import { forward, readBody } from './forward.ts';
import { manualFile, type PageFiles } from './page-files.ts';
import { isOwnUser } from './peer-user.ts';
import { admit, refuseForeign, routesAt, segmentsOf } from './rules.ts';
import type { Sessions } from './sessions.ts';

const SESSION_HEADER = 'n3x-session';
const CONNECTIONS_MAX = 128;
const LOGIN_BYTES_MAX = 1024;
const FRAME_BYTES_MAX = 1024 * 1024;
/** Time in ms that a browser has to send a request. */
const REQUEST_MS = 30_000;
const TYPES: Readonly<Record<string, string>> = {
  '.js': 'text/javascript',
  '.css': 'text/css',
  '.html': 'text/html',
  '.png': 'image/png',
};
const HEADERS = {
  'cache-control': 'no-store',
  'cross-origin-opener-policy': 'same-origin',
  'cross-origin-resource-policy': 'same-origin',
  'referrer-policy': 'no-referrer',
  'x-content-type-options': 'nosniff',
};

/** Everything that the server needs. */
export interface UiOptions {
  /** 0 takes a free one. */
  readonly port: number;
  readonly client: ApiClient;
  readonly files: PageFiles;
  readonly sessions: Sessions;
  /** Time limit in ms of requests that name none. */
  readonly timeoutMs?: number | undefined;
  /** The page gets this with its token. `context` and `project` are null if none was chosen. */
  readonly about: { readonly readOnly: boolean; readonly context: string | null; readonly project: string | null };
}

/** A listening server. */
export interface UiServer {
  readonly port: number;
  /** Cuts all connections, and with them all requests to n3xd. */
  close(): Promise<void>;
}

function policy(nonce: string): string {
  return [
    ...['default-src', 'base-uri', 'form-action', 'frame-ancestors'].map((name) => `${name} 'none'`),
    ...['script-src', 'connect-src', 'worker-src'].map((name) => `${name} 'self'`),
    `style-src 'self' 'nonce-${nonce}'`,
    "img-src 'self' data:",
  ].join('; ');
}

function send(response: ServerResponse, status: number, type: string, body: string | Buffer): void {
  response.writeHead(status, { 'content-type': `${type}; charset=utf-8` }).end(body);
}

/** The URL of a request. Throws if the request comes from elsewhere. */
function urlOf({ headers, url = '' }: IncomingMessage): URL {
  refuseForeign(headers);
  if (!url.startsWith('/')) throw new N3xError('N3X_INVALID', 'the path must start with /');
  return new URL(`http://localhost${url}`);
}

async function tokenOf(sessions: Sessions, request: IncomingMessage): Promise<string> {
  if (request.method !== 'POST') return sessions.require(request.headers[SESSION_HEADER]);
  const body = parseJson(await readBody(request, LOGIN_BYTES_MAX));
  if (!isRecord(body) || typeof body.code !== 'string') throw new N3xError('N3X_INVALID', 'send {"code": "CODE"}');
  return sessions.redeem(body.code, () => isOwnUser(request.socket));
}

async function answer(options: UiOptions, request: IncomingMessage, response: ServerResponse): Promise<void> {
  const { sessions, files, about } = options;
  const { method = '' } = request;
  const nonce = randomBytes(16).toString('hex');
  response.setHeaders(new Map(Object.entries({ ...HEADERS, 'content-security-policy': policy(nonce) })));
  const { pathname, search } = urlOf(request);
  if (pathname === '/session') {
    const token = await tokenOf(sessions, request);
    return send(response, 200, 'application/json', JSON.stringify({ token, ...about }));
  }
  if (pathname.startsWith('/v1/')) {
    sessions.require(request.headers[SESSION_HEADER]);
    admit(method, pathname, about.readOnly);
    return await forward(options, pathname + search, request, response);
  }
  const isRead = method === 'GET' || method === 'HEAD';
  if (pathname === '/manual') return void response.writeHead(302, { location: '/manual/' }).end();
  if (pathname.startsWith('/manual/')) {
    const name = pathname.slice('/manual/'.length) || 'index.html';
    const file = isRead ? await manualFile(name) : undefined;
    if (file === undefined) throw new N3xError('N3X_NOT_FOUND', 'the manual has no such file');
    return send(response, 200, TYPES[extname(name)] ?? 'text/plain', file);
  }
  const asset = /^\/assets\/(.*)/.exec(pathname)?.[1];
  const text = isRead ? files.get(asset ?? 'index.html') : undefined;
  if (text === undefined) throw new N3xError('N3X_NOT_FOUND', 'the page has no such file');
  if (asset === undefined) send(response, 200, 'text/html', text.replaceAll('{{nonce}}', nonce));
  else send(response, 200, TYPES[extname(asset)] ?? 'text/plain', text);
}

/** The console that an upgrade asks for. A browser cannot set headers here, so the token is a subprotocol. */
function consoleOf(sessions: Sessions, request: IncomingMessage): VmConsole {
  const segments = segmentsOf(urlOf(request).pathname);
  sessions.require(request.headers['sec-websocket-protocol']?.split(',')[1]?.trim());
  const kind = CONSOLES.find(({ operation }) => routesAt('GET', segments).includes(ROUTES[operation]));
  if (kind !== undefined) return { ...kind, name: segments[3] ?? '' };
  throw new N3xError('N3X_NOT_FOUND', 'only consoles and screens have a WebSocket');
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
  const consoles = new WebSocketServer({
    noServer: true,
    maxPayload: FRAME_BYTES_MAX,
    handleProtocols: (offered) => CONSOLES.find(({ protocol }) => offered.has(protocol))?.protocol ?? false,
  });
  server.on('upgrade', (request: IncomingMessage, socket: Duplex, head: Buffer) => {
    socket.on('error', () => socket.destroy());
    try {
      const asked = consoleOf(options.sessions, request);
      consoles.handleUpgrade(request, socket, head, (page) => {
        void joinConsole(page, options.client, asked, options.about.readOnly);
      });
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
      for (const page of consoles.clients) page.terminate();
      await closed;
    },
  };
}
