/** Proxies one request of the web UI to n3xd. The browser's headers are not passed on. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { pipeline } from 'node:stream/promises';
import { DEFAULT_TIMEOUT_MS, TIMEOUT_HEADER } from '@n3x/core/api/schemas';
import { N3xError } from '@n3x/core/base/errors';
import type { ApiClient } from '../sdk/client/api-client.ts';
import { Deadline } from '../sdk/client/deadline.ts';

const BODY_BYTES_MAX = 4 * 1024 * 1024;
const TIMEOUT_MS_MAX = 600_000;

/** The body of a request. Rejects with `N3X_INVALID` if it is too long. */
export async function readBody(request: IncomingMessage, bytesMax: number): Promise<string> {
  const chunks: Buffer[] = [];
  let length = 0;
  for await (const chunk of request) {
    length += chunk.length;
    // The rest is read and dropped, so that the sender gets the error.
    if (length <= bytesMax) chunks.push(chunk);
  }
  if (length > bytesMax) throw new N3xError('N3X_INVALID', `the body is longer than ${bytesMax} bytes`);
  return Buffer.concat(chunks).toString('utf8');
}

/**
 * Sends the request to n3xd, and streams the answer back at the browser's speed. The request is aborted when the
 * browser disconnects.
 */
export async function forward(
  { client, timeoutMs = DEFAULT_TIMEOUT_MS }: { readonly client: ApiClient; readonly timeoutMs?: number | undefined },
  path: string,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const disconnected = new AbortController();
  response.once('close', () => disconnected.abort());
  const body = await readBody(request, BODY_BYTES_MAX);
  const requestedMs = Number(request.headers[TIMEOUT_HEADER]);
  const limitMs = requestedMs > 0 ? Math.min(requestedMs, TIMEOUT_MS_MAX) : timeoutMs;
  const answer = await client.request(
    { method: request.method ?? 'GET', path, ...(body === '' ? {} : { body }) },
    // Pin a long request to one host. Short attempts on several hosts would restart its work again and again.
    { deadline: new Deadline(limitMs), signal: disconnected.signal, pinned: limitMs > DEFAULT_TIMEOUT_MS },
  );
  response.writeHead(answer.status, { 'content-type': answer.headers['content-type'] ?? 'application/octet-stream' });
  response.flushHeaders();
  await pipeline(answer.body, response);
}
