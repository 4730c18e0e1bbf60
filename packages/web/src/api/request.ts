/** Sends HTTP requests to `n3xctl ui`, from a tab or from the worker. */
import { type ErrorBody, N3xError } from '@n3x/core/base/errors';

const GONE = 'n3xctl ui does not answer. If it has ended, run it again and open its new link';

/** Any failure in the form of the API's errors. Browsers report a broken connection as a `TypeError`. */
export function problemOf(error: unknown): ErrorBody {
  if (error instanceof N3xError) return error.toBody();
  if (error instanceof TypeError) return { code: 'N3X_UNREACHABLE', message: GONE };
  return { code: 'N3X_INTERNAL', message: String(error) };
}

/** Sends a request with a session's token. Throws an `N3xError` if the answer is an error. */
export async function request(token: string, path: string, init: RequestInit = {}): Promise<Response> {
  const headers = new Headers(init.headers);
  headers.set('n3x-session', token);
  if (init.body !== undefined) headers.set('content-type', 'application/json');
  const response = await fetch(path, { ...init, headers, cache: 'no-store' });
  if (response.ok) return response;
  const { error }: { error?: ErrorBody } = await response.json().catch(() => ({}));
  throw new N3xError(error?.code ?? 'N3X_INTERNAL', error?.message ?? `the answer has the status ${response.status}`);
}

/** The body of an answer, as it arrives. */
export async function* chunksOf({ body }: Response): AsyncGenerator<Uint8Array> {
  if (body === null) return;
  const reader = body.getReader();
  for (let part = await reader.read(); !part.done; part = await reader.read()) yield part.value;
}
