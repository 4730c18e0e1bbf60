/** One HTTP exchange over an open connection. Knows nothing of retries, of other hosts or of n3x's documents. */

import type { IncomingMessage } from 'node:http';
import type { Duplex } from 'node:stream';
import { ConnectionError } from '../errors/connection-error.ts';
import type { Connection } from './dialer.ts';

// An ESM import of node:http evaluates all its exports, and one of them loads a second HTTP client. That takes longer
// than everything else a short command does.
const { request } = process.getBuiltinModule('node:http');

/** Longest answer, in bytes, that is read into memory. */
const BODY_BYTES_MAX = 256 * 1024 * 1024;

/** What is sent. */
export interface HttpRequest {
  readonly method: string;
  /** Path and query, encoded. */
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  /** JSON text. */
  readonly body?: string;
  readonly signal?: AbortSignal;
  /** Gets the headers of each interim answer. */
  readonly onInterim?: ((headers: IncomingMessage['headers']) => void) | undefined;
}

/** The status and headers of a response. Its body has not been read yet. */
export interface HttpAnswer {
  /** The socket or URL. */
  readonly from: string;
  readonly status: number;
  readonly headers: IncomingMessage['headers'];
  readonly body: IncomingMessage;
}

/** The outcome of an `Upgrade`: a raw two-way stream, or an ordinary response that explains the refusal. */
export type UpgradeAnswer =
  | { readonly upgraded: true; readonly headers: IncomingMessage['headers']; readonly stream: Duplex }
  | { readonly upgraded: false; readonly answer: HttpAnswer };

/**
 * Creates the request without ending it. Also returns two converters: `failure` closes the connection and wraps an
 * error, and `answerOf` wraps the response.
 */
function startRequest({ stream, name, host, prefix }: Connection, message: HttpRequest) {
  const headers: Record<string, string> = { host, accept: 'application/json', ...message.headers };
  if (message.body !== undefined) {
    headers['content-type'] = 'application/json';
    headers['content-length'] = String(Buffer.byteLength(message.body));
  }
  const outgoing = request({
    createConnection: () => stream,
    method: message.method,
    path: prefix + message.path,
    headers,
    ...(message.signal === undefined ? {} : { signal: message.signal }),
  });
  const failure = (cause: Error) => {
    stream.destroy();
    return new ConnectionError(`no answer on ${name}`, { connected: true, cause });
  };
  const answerOf = (body: IncomingMessage) => ({
    from: name,
    status: body.statusCode ?? 0,
    headers: body.headers,
    body,
  });
  return { outgoing, failure, answerOf };
}

/** Sends a request and waits for the answer's head. Rejects with `ConnectionError`, also when `signal` aborts. */
export function exchange(connection: Connection, message: HttpRequest): Promise<HttpAnswer> {
  return new Promise((resolve, reject) => {
    const { outgoing, failure, answerOf } = startRequest(connection, message);
    outgoing.on('error', (cause) => reject(failure(cause)));
    outgoing.on('information', ({ headers }) => message.onInterim?.(headers));
    outgoing.on('response', (body) => resolve(answerOf(body)));
    outgoing.end(message.body);
  });
}

/** Sends an `Upgrade` request and waits until it is accepted or refused. Rejects with `ConnectionError`. */
export function upgrade(connection: Connection, protocol: string, message: HttpRequest): Promise<UpgradeAnswer> {
  return new Promise((resolve, reject) => {
    const headers = { ...message.headers, connection: 'Upgrade', upgrade: protocol };
    const { outgoing, failure, answerOf } = startRequest(connection, { ...message, headers });
    outgoing.on('error', (cause) => reject(failure(cause)));
    outgoing.on('upgrade', (head, stream, earlyBytes) => {
      if (earlyBytes.length > 0) stream.unshift(earlyBytes);
      resolve({ upgraded: true, headers: head.headers, stream });
    });
    outgoing.on('response', (body) => {
      resolve({ upgraded: false, answer: answerOf(body) });
    });
    outgoing.end();
  });
}

/** Reads the rest of an answer. Rejects with `ConnectionError` when it ends early or is too long. */
export async function readText(answer: HttpAnswer): Promise<string> {
  const chunks: Buffer[] = [];
  let length = 0;
  try {
    for await (const chunk of answer.body) {
      const bytes: Buffer = chunk;
      length += bytes.length;
      if (length > BODY_BYTES_MAX) throw new Error(`the answer is longer than ${BODY_BYTES_MAX} bytes`);
      chunks.push(bytes);
    }
  } catch (cause) {
    throw new ConnectionError('the connection broke during the answer', { connected: true, cause });
  }
  return Buffer.concat(chunks).toString('utf8');
}
