/** Queries a daemon through its socket, without the cost of n3xctl, because a lab does this often on a busy machine. */
import { get, type IncomingMessage } from 'node:http';
import { text } from 'node:stream/consumers';

/** The JSON answer to a GET request. Rejects on any status other than 200, and after `timeoutMs`. */
export async function ask<T>(socketPath: string, path: string, timeoutMs = 5_000): Promise<T> {
  const headers = { 'n3x-timeout-ms': String(timeoutMs) };
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    get({ socketPath, path, headers, signal: AbortSignal.timeout(timeoutMs) }, resolve).on('error', reject);
  });
  const body = await text(response);
  if (response.statusCode !== 200) throw new Error(`GET ${path}: ${response.statusCode} ${body.slice(0, 300)}`);
  return JSON.parse(body) as T;
}
