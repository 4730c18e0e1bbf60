/**
 * The HTTP listener for Prometheus. It serves `/metrics` and nothing else. docs/internals/decisions/metrics.md explains
 * its token.
 */
import { hash, timingSafeEqual } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type IncomingMessage, type OutgoingHttpHeaders, type ServerResponse } from 'node:http';
import { METRICS_MEDIA_TYPE } from '@n3x/core/api/service-routes';
import { describeError, N3xError } from '@n3x/core/base/errors';
import type { JournalPort } from '@n3x/core/ports/journal';
import { plainAddress } from '@n3x/serve/plain-address';
import { readFile } from '../../base/disk.ts';
import { refuseCrossSite } from '../../http/cross-site.ts';
import { UnauthenticatedConnections } from '../../http/unauthenticated.ts';

/**
 * Each connection gets one answer. At the limit, a new connection evicts an old one, so idle connections cannot lock
 * Prometheus out.
 */
const CONNECTION_LIMITS = { connections: 32, timeMs: 30_000 };
const HEADER_BYTES_MAX = 8192;
const TOKEN = /^[\x21-\x7e]{16,512}$/;

/** What the listener needs from its host. */
export interface ListenerHost {
  readonly journal: Pick<JournalPort, 'log'>;
  text(): Promise<Buffer>;
  tokenFile(): string | null;
  /** Whether the cluster has users or keys. */
  hasUsers(): boolean;
  /** Whether a DNS name, in lower case, belongs to this host. */
  hasName(name: string): boolean;
}

type Answer = readonly [status: number, body: string | Buffer, headers?: OutgoingHttpHeaders];

/** Reads the token from its file. This happens for each request, so the file may appear or change at any time. */
async function readToken(file: string): Promise<string> {
  const text = await readFile(file, 'utf8').catch((cause: unknown) => {
    throw new N3xError('N3X_CONFIG', `metrics.token_file: cannot read ${file}`, { cause });
  });
  if (TOKEN.test(text.trim())) return text.trim();
  const wanted = 'one word of 16 to 512 characters: create it with "openssl rand -hex 32"';
  throw new N3xError('N3X_CONFIG', `metrics.token_file: ${file} must contain ${wanted}`);
}

/** Returns the answer for a request that may not read the metrics, or undefined if it may. */
async function refusalOf(host: ListenerHost, { headers, socket }: IncomingMessage): Promise<Answer | undefined> {
  const challenge = { 'www-authenticate': 'Bearer realm="n3x metrics"' };
  const file = host.tokenFile();
  if (file !== null) {
    const given = /^bearer +(\S+)$/i.exec(headers.authorization ?? '')?.[1] ?? '';
    const isTokenValid = timingSafeEqual(
      hash('sha256', given, 'buffer'),
      hash('sha256', await readToken(file), 'buffer'),
    );
    return isTokenValid
      ? undefined
      : [401, 'send the token of metrics.token_file as "Authorization: Bearer TOKEN"', challenge];
  }
  if (host.hasUsers()) {
    return [
      401,
      'this cluster has users or keys, so its metrics need a token: set metrics.token_file on this host',
      challenge,
    ];
  }
  // Prometheus may use any DNS name, so the name is checked only on loopback. There, a foreign name means that a web
  // page sent the request.
  if (!/^(?:127\.|::1$)/.test(plainAddress(socket.localAddress ?? '') ?? '')) return undefined;
  try {
    refuseCrossSite({ host: headers.host ?? '' }, host.hasName);
    return undefined;
  } catch (error) {
    return [403, describeError(error)];
  }
}

async function answerOf(host: ListenerHost, request: IncomingMessage): Promise<Answer> {
  if (request.url?.split('?')[0] !== '/metrics') return [404, 'this port serves only /metrics'];
  if (request.method !== 'GET' && request.method !== 'HEAD') return [405, 'use GET', { allow: 'GET, HEAD' }];
  return (await refusalOf(host, request)) ?? [200, await host.text(), { 'content-type': METRICS_MEDIA_TYPE }];
}

function send(response: ServerResponse, [status, content, headers]: Answer): void {
  const body = typeof content === 'string' ? Buffer.from(`${content}\n`) : content;
  const commonHeaders = { 'content-length': body.length, 'x-content-type-options': 'nosniff', connection: 'close' };
  response.writeHead(status, { 'content-type': 'text/plain; charset=utf-8', ...commonHeaders, ...headers }).end(body);
}

/** Opens the port, and returns the function that closes it. Rejects with `N3X_CONFIG`. */
export async function listen(host: ListenerHost, at: { host: string; port: number }): Promise<() => void> {
  const { journal } = host;
  let lastProblem = '';
  const server = createServer({ maxHeaderSize: HEADER_BYTES_MAX }, (request, response) => {
    answerOf(host, request).then(
      (answer) => {
        if (answer[0] === 200) lastProblem = '';
        send(response, answer);
      },
      (error: unknown) => {
        const message = describeError(error);
        if (message !== lastProblem) journal.log('error', 'metrics.failed', { message });
        lastProblem = message;
        send(response, [500, 'n3xd cannot serve its metrics: look for metrics.failed in its log']);
      },
    );
  });
  server.maxRequestsPerSocket = 1;
  const connections = new UnauthenticatedConnections(CONNECTION_LIMITS);
  server.on('connection', (socket) => {
    const release = connections.add(plainAddress(socket.remoteAddress ?? '') ?? '', () => socket.destroy());
    socket.once('close', release);
  });
  try {
    await once(server.listen(at.port, at.host), 'listening');
  } catch (cause) {
    throw new N3xError('N3X_CONFIG', `metrics.listen: cannot listen at ${at.host} port ${at.port}`, { cause });
  }
  server.on('error', (error) => journal.log('warn', 'metrics.error', { error: describeError(error) }));
  journal.log('info', 'metrics.listening', { address: server.address() });
  return () => server.close().closeAllConnections();
}
