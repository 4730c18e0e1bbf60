/**
 * A small HTTP server for FleetLock clients. Anybody who can reach its port can use it, so a request can do no more than
 * take or return a slot of the configured groups.
 */
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { describeError, ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import type { JournalPort } from '@n3x/core/ports/journal';
import type { FleetlockConfig } from '../../config/config.ts';
import { abortWhenGone } from '../../http/request-options.ts';
import { PROTOCOL_HEADER, Problem, problemOf, REQUEST_BYTES_MAX, readClient } from './protocol.ts';
import { RebootSlots, type SlotBackend } from './reboot-slots.ts';

/** Maximum number of connections at the same time. Further ones are closed immediately. */
const CONNECTIONS_MAX = 64;
/** Time in ms for a request to arrive completely, and for a connection to stay idle. */
const ARRIVAL_MS = 10_000;
const IDLE_MS = 5_000;
const HEADER_BYTES_MAX = 8192;

/** A running server. */
export interface FleetlockServer {
  readonly port: number;
  /** Ends all connections. Clients ask again. */
  close(): Promise<void>;
}

/** Reads a body of limited size. Throws `Problem`. */
async function bodyOf(request: IncomingMessage): Promise<string> {
  const chunks: Buffer[] = [];
  let size = 0;
  // The connection must stay for the answer, also when the body is too large.
  for await (const chunk of request.iterator({ destroyOnReturn: false })) {
    const bytes = Buffer.from(chunk);
    size += bytes.length;
    if (size > REQUEST_BYTES_MAX) {
      throw new Problem(413, 'decode_error', `the body is larger than ${REQUEST_BYTES_MAX} bytes`);
    }
    chunks.push(bytes);
  }
  return Buffer.concat(chunks).toString();
}

async function handle(slots: RebootSlots, request: IncomingMessage, signal: AbortSignal): Promise<void> {
  // Machines use any DNS name for this port, so `Host` proves nothing. But a browser sends `Origin` with every POST.
  if (request.headers.origin !== undefined || request.headers['sec-fetch-site'] !== undefined) {
    throw new Problem(403, 'forbidden', 'web pages may not use this server');
  }
  const [path] = (request.url ?? '').split('?');
  const isPreReboot = path === '/v1/pre-reboot';
  if (!isPreReboot && path !== '/v1/steady-state') {
    throw new Problem(404, 'not_found', 'there are only /v1/pre-reboot and /v1/steady-state');
  }
  if (request.method !== 'POST') throw new Problem(405, 'method_not_allowed', 'only POST is allowed');
  if (request.headers[PROTOCOL_HEADER] !== 'true') {
    throw new Problem(400, 'missing_header', `the request needs the header "${PROTOCOL_HEADER}: true"`);
  }
  const client = readClient(await bodyOf(request));
  await (isPreReboot ? slots.take(client, signal) : slots.giveBack(client, signal));
}

function refuse(response: ServerResponse, { status, kind, message }: Problem): void {
  if (status === 405) response.setHeader('allow', 'POST');
  // The rest of a large body is not read.
  if (status === 413) response.setHeader('connection', 'close');
  response.writeHead(status, { 'content-type': 'application/json' });
  response.end(JSON.stringify({ kind, value: message }));
}

/** Starts the server. Rejects with `N3X_CONFIG` if it cannot listen. */
export async function startFleetlock(
  backend: SlotBackend,
  config: FleetlockConfig,
  journal: Pick<JournalPort, 'log'>,
): Promise<FleetlockServer> {
  const slots = new RebootSlots(backend, config);
  const limits = { requestTimeout: ARRIVAL_MS, headersTimeout: ARRIVAL_MS, keepAliveTimeout: IDLE_MS };
  const server = createServer({ ...limits, maxHeaderSize: HEADER_BYTES_MAX }, (request, response) => {
    const signal = abortWhenGone(response);
    handle(slots, request, signal).then(
      () => response.writeHead(200).end(),
      (error: unknown) => {
        // The client has disconnected, perhaps in the middle of its request.
        if (signal.aborted || request.socket.destroyed) return void response.destroy();
        const problem = problemOf(error);
        if (problem.status === 500) journal.log('error', 'fleetlock.failed', { error: describeError(error) });
        refuse(response, problem);
      },
    );
  });
  server.maxConnections = CONNECTIONS_MAX;
  const { host, port } = config.listen;
  await new Promise<void>((resolve, reject) => {
    // Later errors concern single connections, for example when the process has too many files open.
    server.on('error', (cause) => {
      journal.log('warn', 'fleetlock.error', { error: describeError(cause) });
      reject(new N3xError(ERROR_CODES.config, `fleetlock.listen: cannot listen at ${host} port ${port}`, { cause }));
    });
    server.listen(port, host, resolve);
  });
  const bound = (server.address() as AddressInfo).port;
  journal.log('info', 'fleetlock.listening', { host, port: bound, groups: Object.keys(config.groups) });
  return {
    port: bound,
    close: () =>
      new Promise<void>((resolve) => {
        server.close(() => resolve());
        server.closeAllConnections();
      }),
  };
}
