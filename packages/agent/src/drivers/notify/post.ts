/** Posts a message to a webhook or to ntfy (https://docs.ntfy.sh/publish/). It follows no redirect. */
import { request as plainRequest, STATUS_CODES } from 'node:http';
import type { NotifyAction } from '@n3x/core/ports/notify';
import { endpointOf, type HttpSettings } from './endpoint.ts';
import { documentOf, textOf, titleOf } from './message.ts';

const CAUSES: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'the server refuses the connection',
  ECONNRESET: 'the server closed the connection',
  ENOTFOUND: 'the name of the server is unknown',
};

function contentOf(type: HttpSettings['type'], action: NotifyAction): [Record<string, string>, string] {
  if (type === 'webhook') return [{ 'content-type': 'application/json' }, JSON.stringify(documentOf(action))];
  const began = action.notices.flatMap(({ event, warning }) => (event === 'began' ? (warning?.severity ?? []) : []));
  const headers = {
    'content-type': 'text/plain; charset=utf-8',
    'x-title': titleOf(action),
    'x-priority': began.includes('error') ? 'high' : 'default',
    'x-tags': began.length > 0 ? 'warning' : 'white_check_mark',
  };
  return [headers, textOf(action, true)];
}

/** The messages of Node may repeat parts of the URL, so only its code is told. */
function failureOf(error: unknown): Error {
  const code = error instanceof Error && 'code' in error ? String(error.code) : 'an unknown error';
  return new Error(CAUSES[code] ?? `the request failed with ${code}`);
}

/** Resolves when the server has accepted the message. Rejects with one line that has no part of the URL or the answer. */
export async function post(settings: HttpSettings, action: NotifyAction, signal: AbortSignal): Promise<void> {
  const { url, token, ca } = await endpointOf(settings);
  // `fetch` would load a second HTTP client, and refuses a URL with a login.
  const request = url.protocol === 'https:' ? (await import('node:https')).request : plainRequest;
  const [content, body] = contentOf(settings.type, action);
  const headers = { ...content, 'user-agent': 'n3x', ...(token && { authorization: `Bearer ${token}` }) };
  signal.throwIfAborted();
  const status = await new Promise<number>((resolve, reject) => {
    request(url, { method: 'POST', headers, signal, agent: false, ca }, (answer) => {
      resolve(answer.statusCode ?? 0);
      answer.destroy();
    })
      .on('error', reject)
      .on('close', () => reject(Object.assign(new Error('closed'), { code: 'ECONNRESET' })))
      .end(body);
  }).catch((error: unknown) => Promise.reject(failureOf(error)));
  if (status >= 200 && status < 300) return;
  const way = status >= 300 && status < 400 ? ': n3x follows no redirect, so give it the final URL' : '';
  throw new Error(`the server answered ${status} ${STATUS_CODES[status] ?? ''}`.trim() + way);
}
