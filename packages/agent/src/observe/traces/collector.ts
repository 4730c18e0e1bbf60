/**
 * Sends one HTTP request to the OpenTelemetry collector. The files with its headers and CA are read each time, so a
 * token may appear late or change.
 */

import { type IncomingMessage, request as plainRequest } from 'node:http';
import { stat } from '../../base/disk.ts';
import { readSmallText } from '../../base/small-file.ts';
import type { TraceConfig } from '../../config/config.ts';

const FILE_BYTES_MAX = 1_048_576;
const ANSWER_LENGTH_MAX = 16_384;

/** The collector's answer. A long body is cut. */
export interface Answer {
  readonly status: number;
  readonly retryAfterMs: number;
  readonly body: string;
}

async function readSmall(path: string): Promise<string> {
  const found = await stat(path);
  if (!found.isFile() || found.size > FILE_BYTES_MAX) throw new Error(`${path} must be a file of at most 1 MiB`);
  return readSmallText(path);
}

async function readHeaders(path: string): Promise<Record<string, string>> {
  const headers: Record<string, string> = {};
  for (const [at, line] of (await readSmall(path)).split('\n').entries()) {
    if (/^\s*(#|$)/.test(line)) continue;
    const [, name, value] = /^([\w.-]+):([\t -~]+)$/.exec(line.trim()) ?? [];
    // The line may contain a token, so the error does not quote it.
    if (name === undefined || value === undefined)
      throw new Error(`${path}:${at + 1}: write a header as "Name: value"`);
    headers[name.toLowerCase()] = value.trim();
  }
  return headers;
}

/** Posts JSON, and follows no redirect. Rejects if a file is wrong or no answer comes. */
export async function post(
  { endpoint, headersFile, caFile }: TraceConfig,
  json: string,
  signal: AbortSignal,
): Promise<Answer> {
  // `fetch` would load a second HTTP client into every daemon.
  const request = endpoint.startsWith('https:') ? (await import('node:https')).request : plainRequest;
  const headers = {
    ...(headersFile === null ? {} : await readHeaders(headersFile)),
    'content-type': 'application/json',
  };
  const trust = caFile === null ? {} : { ca: await readSmall(caFile) };
  const answer = await new Promise<IncomingMessage>((resolve, reject) => {
    request(endpoint, { method: 'POST', headers, signal, ...trust }, resolve)
      .on('error', reject)
      .on('close', () => reject(new Error('the collector closed the connection')))
      .end(json);
  });
  let body = '';
  for await (const part of answer) {
    body += part;
    if (body.length > ANSWER_LENGTH_MAX) break;
  }
  return { status: answer.statusCode ?? 0, retryAfterMs: Number(answer.headers['retry-after']) * 1000 || 0, body };
}
