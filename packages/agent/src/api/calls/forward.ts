/** Forwards a request to the API server of another host, through a tunnel. */
import { request as httpRequest, type IncomingMessage } from 'node:http';
import type { Duplex } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import type { SlowWork } from '@n3x/core/api/route';
import { errorResponseSchema, PROGRESS_HEADER, REQUEST_ID_HEADER, TIMEOUT_HEADER } from '@n3x/core/api/schemas';
import { N3xError } from '@n3x/core/base/errors';
import { callerOf } from '../../access/authenticator.ts';
import { clientGone, withDeadline } from '../../base/waiting.ts';
import { TIMEOUT_MS_RANGE } from '../../http/request-options.ts';
import type { ApiRequest, Reply } from './exchange.ts';
import { sendProgress, wantsProgress } from './progress-lines.ts';

/**
 * Sends the same request, which has no body, through `tunnel` and streams the answer back. Rejects with
 * `N3X_UNREACHABLE` when the tunnel breaks before the answer begins, and with `N3X_TIMEOUT` when the answer does not
 * begin in time. `role` follows the host's name in the error message.
 */
export async function forwardRequest(
  tunnel: Duplex,
  request: ApiRequest,
  reply: Reply,
  timeoutMs: number,
  hostName: string,
  role = ', which runs the VM',
): Promise<void> {
  reply.raw.once('close', () => tunnel.destroy());
  let answer: IncomingMessage;
  try {
    answer = await firstAnswer(tunnel, request, timeoutMs);
  } catch (cause) {
    tunnel.destroy();
    if (cause instanceof N3xError) throw cause;
    throw new N3xError('N3X_UNREACHABLE', `lost the connection to host ${hostName}${role}`, {
      details: { host: hostName },
      cause,
    });
  }
  const contentType = answer.headers['content-type'] ?? 'application/octet-stream';
  reply.raw.writeHead(answer.statusCode ?? 502, { 'content-type': contentType, 'cache-control': 'no-store' });
  reply.raw.flushHeaders();
  await pipeline(answer, reply.raw);
}

/** Maximum size in bytes of a buffered answer from another host. */
const ANSWER_BYTES_MAX = 8 * 1_048_576;

/** Time limit in ms of slow work for a client that asks for the longest time limit, which cannot say "more". */
const SLOW_WORK_MS_MAX = 24 * 3_600_000;

/** A slow request that is forwarded: its work, and the answer that its client waits for. */
export interface SlowForward {
  readonly work: SlowWork;
  readonly reply: Reply;
}

/**
 * Sends the same request, including body and request id, through `tunnel` and returns the JSON document of the answer.
 * Rejects with the error from the other host, or like {@link forwardRequest}. With `slow`, the other host's progress
 * reaches the client, and its work ends when the client leaves.
 */
export async function askHost(
  tunnel: Duplex,
  request: ApiRequest,
  timeoutMs: number,
  hostName: string,
  slow?: SlowForward,
): Promise<unknown> {
  const leave = (): void => void tunnel.destroy();
  slow?.reply.raw.once('close', leave);
  try {
    if (slow?.reply.raw.destroyed) throw clientGone();
    const answer = await firstAnswer(tunnel, request, timeoutMs, { body: JSON.stringify(request.body ?? {}), slow });
    return await documentOf(answer);
  } catch (cause) {
    if (cause instanceof N3xError) throw cause;
    throw new N3xError('N3X_UNREACHABLE', `lost the connection to host ${hostName}`, {
      details: { host: hostName, outcome: 'unknown' },
      cause,
    });
  } finally {
    slow?.reply.raw.off('close', leave);
    tunnel.destroy();
  }
}

/** The JSON document of an answer. Rejects with the error in it, if it is one. */
export async function documentOf(answer: IncomingMessage): Promise<unknown> {
  let text = '';
  for await (const chunk of answer.setEncoding('utf8')) {
    text += String(chunk);
    if (text.length > ANSWER_BYTES_MAX) throw new Error('the answer is too long');
  }
  const document: unknown = JSON.parse(text);
  if ((answer.statusCode ?? 500) < 400) return document;
  const { error } = errorResponseSchema.parse(document);
  throw new N3xError(error.code, error.message, error.details === undefined ? {} : { details: error.details });
}

/**
 * Sends an upgrade through `tunnel`, waits for the status 101, and returns the `n3x-` headers of the answer. After any
 * other answer it closes the tunnel, and rejects like {@link askHost}.
 */
export async function upgradeThrough(
  tunnel: Duplex,
  request: IncomingMessage,
  protocol: string,
  timeoutMs: number,
  hostName: string,
  role = ', which runs the VM',
): Promise<Record<string, string>> {
  const switching = new Promise<IncomingMessage>((resolve, reject) => {
    const upgradeHeaders = {
      host: 'n3x',
      connection: 'Upgrade',
      upgrade: protocol,
      [TIMEOUT_HEADER]: String(timeoutMs),
    };
    const headers = { ...upgradeHeaders, ...callerOf(request).forwardingHeaders() };
    const outgoing = httpRequest({ createConnection: () => tunnel, path: request.url, headers });
    outgoing.once('upgrade', (answer, _socket, head) => {
      tunnel.on('error', () => tunnel.destroy());
      if (head.length > 0) tunnel.unshift(head);
      resolve(answer);
    });
    outgoing.once('response', (answer) => {
      documentOf(answer).then(() => reject(new Error('the host did not switch protocols')), reject);
    });
    outgoing.on('error', reject);
    outgoing.end();
  });
  try {
    const { headers } = await withDeadline(switching, timeoutMs, `reaching host ${hostName}`, () => undefined);
    const n3xHeaders = Object.entries(headers).filter(([name]) => name.startsWith('n3x-'));
    return Object.fromEntries(n3xHeaders.map(([name, value]) => [name, String(value)]));
  } catch (cause) {
    tunnel.destroy();
    if (cause instanceof N3xError) throw cause;
    const message = `lost the connection to host ${hostName}${role}`;
    throw new N3xError('N3X_UNREACHABLE', message, { details: { host: hostName }, cause });
  }
}

/** What differs from the client's own request. */
interface Forwarded {
  readonly body?: string;
  readonly path?: string | undefined;
  readonly method?: string | undefined;
  readonly slow?: SlowForward | undefined;
}

/** Sends a request in the name of the same caller, and waits for the head of the answer. */
export async function firstAnswer(
  tunnel: Duplex,
  request: ApiRequest,
  timeoutMs: number,
  { body, path = request.raw.url, method = request.raw.method, slow }: Forwarded = {},
): Promise<IncomingMessage> {
  const progressTo = slow !== undefined && wantsProgress(slow.reply.raw) ? slow.reply.raw : undefined;
  const waitMs = slow !== undefined && timeoutMs === TIMEOUT_MS_RANGE[1] ? SLOW_WORK_MS_MAX : timeoutMs;
  return await new Promise<IncomingMessage>((resolve, reject) => {
    const outgoing = httpRequest({
      createConnection: () => tunnel,
      method,
      path,
      headers: {
        host: 'n3x',
        // Keep the connection alive for a document: a server that closes it resets the tunnel, which may drop the
        // unread end of the answer.
        connection: body === undefined ? 'close' : 'keep-alive',
        ...callerOf(request.raw).forwardingHeaders(),
        [TIMEOUT_HEADER]: String(timeoutMs),
        ...(progressTo === undefined ? {} : { [PROGRESS_HEADER]: 'yes' }),
        ...(body === undefined || method === 'GET' ? {} : bodyHeaders(request, body)),
      },
    });
    const timer = setTimeout(() => {
      const hint = slow === undefined ? '' : `. If ${slow.work.doing} takes longer, give a longer --timeout`;
      const message = `the other host did not answer within ${waitMs} ms${hint}`;
      const outcome = method === 'GET' ? 'none' : 'unknown';
      outgoing.destroy(new N3xError('N3X_TIMEOUT', message, { details: { outcome } }));
    }, waitMs);
    outgoing.on('information', ({ headers: { [PROGRESS_HEADER]: line } }) => {
      if (progressTo !== undefined && typeof line === 'string') sendProgress(progressTo, line);
    });
    outgoing.once('response', (answer) => {
      clearTimeout(timer);
      resolve(answer);
    });
    // This listener stays for the whole answer. Later errors appear in the answer's own stream.
    outgoing.on('error', (error) => {
      clearTimeout(timer);
      reject(error);
    });
    outgoing.end(method === 'GET' ? undefined : body);
  });
}

function bodyHeaders(request: ApiRequest, body: string): Record<string, string | number> {
  const { [REQUEST_ID_HEADER]: id } = request.raw.headers;
  return {
    'content-type': 'application/json',
    'content-length': Buffer.byteLength(body),
    ...(typeof id === 'string' ? { [REQUEST_ID_HEADER]: id } : {}),
  };
}
