/** Posts a message to a webhook or to ntfy (https://docs.ntfy.sh/publish/). It follows no redirect. */
import { STATUS_CODES } from 'node:http';
import type { NotifyAction } from '@n3x/core/ports/notify';
import { sendRequest } from '../../base/http-client.ts';
import { endpointOf, type HttpSettings } from './endpoint.ts';
import { documentOf, textOf, titleOf } from './message.ts';

/** Returns the headers and the body of the request. */
function contentOf(type: HttpSettings['type'], action: NotifyAction): [Record<string, string>, string] {
  if (type === 'webhook') return [{ 'content-type': 'application/json' }, JSON.stringify(documentOf(action))];
  const newSeverities = action.notices.flatMap(({ event, warning }) =>
    event === 'began' ? (warning?.severity ?? []) : [],
  );
  const headers = {
    'content-type': 'text/plain; charset=utf-8',
    'x-title': titleOf(action),
    'x-priority': newSeverities.includes('error') ? 'high' : 'default',
    'x-tags': newSeverities.length > 0 ? 'warning' : 'white_check_mark',
  };
  return [headers, textOf(action, true)];
}

/** Resolves when the server has accepted the message. Rejects with one line that has no part of the URL or the answer. */
export async function post(
  settings: HttpSettings,
  action: NotifyAction,
  signal: AbortSignal,
  limitMs: number,
): Promise<void> {
  const { url, token, ca } = await endpointOf(settings);
  const [content, body] = contentOf(settings.type, action);
  const headers = { ...content, 'user-agent': 'n3x', ...(token && { authorization: `Bearer ${token}` }) };
  const answer = await sendRequest(url, { method: 'POST', headers, body, ca, signal, proxyMs: 2 * limitMs });
  const status = answer.statusCode ?? 0;
  answer.destroy();
  if (status >= 200 && status < 300) return;
  const advice = status >= 300 && status < 400 ? ': n3x follows no redirect, so give it the final URL' : '';
  throw new Error(`the server answered ${status} ${STATUS_CODES[status] ?? ''}`.trim() + advice);
}
