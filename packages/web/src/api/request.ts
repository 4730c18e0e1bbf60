/** Sends HTTP requests to `n3xctl ui` or to a host, from a tab or from the worker. */
import { type ErrorBody, N3xError } from '@n3x/core/base/errors';

/** Whether a host serves the page. `n3xctl ui` never speaks TLS, and a host always does. */
export const IS_HOSTED = location.protocol === 'https:';

const UNREACHABLE_TEXT = IS_HOSTED
  ? 'the host does not answer. If this lasts, reload the page: your browser may have to accept another certificate'
  : 'n3xctl ui does not answer. If it has ended, run it again and open its new link';
const LOGIN_ENDED_TEXT =
  'this login has expired or was revoked, or its user is disabled: get a new link from "n3xctl user link"';
/** Maximum number of retries after a 429 from a busy host, and the longest `Retry-After` that is waited for. */
const RETRIES_MAX = 3;
const PAUSE_SECONDS_MAX = 5;

/** A key that the host has refused. More requests with it would only fill the audit log. */
let refusedKey: string | undefined;

/**
 * Sends a request to a host, and retries after a 429. After a 401 it throws `N3X_UNAUTHENTICATED`, and never sends that
 * key again.
 */
async function askHost(key: string, send: () => Promise<Response>): Promise<Response> {
  for (let retries = 0; key !== refusedKey; retries++) {
    const response = await send();
    const seconds = response.status === 429 ? Number(response.headers.get('retry-after')) : 0;
    if (response.status === 401) refusedKey = key;
    // Return the answer unless it is a 429 with a short enough `Retry-After`, and retries are left.
    else if (retries === RETRIES_MAX || !(seconds > 0 && seconds <= PAUSE_SECONDS_MAX)) return response;
    else await new Promise((resolve) => setTimeout(resolve, seconds * 1000));
  }
  throw new N3xError('N3X_UNAUTHENTICATED', LOGIN_ENDED_TEXT);
}

/** Converts any error into the API's error body. Browsers report a broken connection as a `TypeError`. */
export function problemOf(error: unknown): ErrorBody {
  if (error instanceof N3xError) return error.toBody();
  if (error instanceof TypeError) return { code: 'N3X_UNREACHABLE', message: UNREACHABLE_TEXT };
  return { code: 'N3X_INTERNAL', message: String(error) };
}

/** Sends a request with a session's token. Throws an `N3xError` if the answer is an error. */
export async function request(token: string, path: string, init: RequestInit = {}): Promise<Response> {
  const headers = new Headers(init.headers);
  if (IS_HOSTED) headers.set('authorization', `Bearer ${token}`);
  else headers.set('n3x-session', token);
  if (init.body !== undefined) headers.set('content-type', 'application/json');
  const send = () => fetch(path, { ...init, headers, cache: 'no-store' });
  const response = await (IS_HOSTED ? askHost(token, send) : send());
  if (response.ok) return response;
  const { error }: { error?: ErrorBody } = await response.json().catch(() => ({}));
  const message = error?.message ?? `the answer has the status ${response.status}`;
  throw new N3xError(error?.code ?? 'N3X_INTERNAL', message, error?.details && { details: error.details });
}

/** The body of an answer, as it arrives. */
export async function* chunksOf({ body }: Response): AsyncGenerator<Uint8Array> {
  if (body === null) return;
  const reader = body.getReader();
  for (let part = await reader.read(); !part.done; part = await reader.read()) yield part.value;
}
