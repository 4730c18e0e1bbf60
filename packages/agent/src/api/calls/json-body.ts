/** Reads the body of a request. The schemas decide which keys are accepted, so no key can do harm. */
import type { IncomingMessage } from 'node:http';
import type { Route } from '@n3x/core/api/route';
import { N3xError } from '@n3x/core/base/errors';
import { UnusableRequest } from './problems.ts';

/** Largest body of a request, in bytes. */
const BODY_BYTES_MAX = 1_048_576;
const JSON_MEDIA_TYPE = /^application\/json\s*(?:;|$)/i;
/** The bodies of all other methods are ignored. */
const METHODS_WITH_BODY: ReadonlySet<string | undefined> = new Set(['POST', 'PUT', 'PATCH', 'DELETE', 'OPTIONS']);

/** Whether there is a JSON body to read. Throws {@link UnusableRequest} if a request sends another kind to a route. */
export function hasJsonBody({ method, headers }: IncomingMessage, route: Route | undefined): boolean {
  if (!METHODS_WITH_BODY.has(method)) return false;
  const { 'content-type': type, 'content-length': length = '0', 'transfer-encoding': encoding } = headers;
  const isEmpty = length === '0' && encoding === undefined;
  if (type === undefined ? isEmpty : JSON_MEDIA_TYPE.test(type)) return !isEmpty;
  if (route === undefined) return false;
  throw new UnusableRequest(415, 'the body must be JSON: send it with the header "content-type: application/json"');
}

/**
 * Calls `done` with the parsed body, or `failed` with the error for the client. An empty body counts as none. Calls
 * neither if the connection ends first.
 */
export function readJsonBody(
  request: IncomingMessage,
  route: Route | undefined,
  done: (body: unknown) => void,
  failed: (error: Error) => void,
): void {
  if (Number(request.headers['content-length']) > BODY_BYTES_MAX) {
    failed(tooLarge());
    return;
  }
  const parts: Buffer[] = [];
  let bytes = 0;
  const take = (part: Buffer): void => {
    parts.push(part);
    bytes += part.length;
    if (bytes <= BODY_BYTES_MAX) return;
    request.off('data', take).off('end', end);
    failed(tooLarge());
  };
  const end = (): void => {
    const text = (parts.length === 1 ? (parts[0] ?? '') : Buffer.concat(parts)).toString();
    let body: unknown;
    try {
      if (text.trim() !== '') body = JSON.parse(text);
    } catch (error) {
      const what = error instanceof SyntaxError ? error.message : String(error);
      failed(new N3xError('N3X_INVALID', route?.privateBody ?? `the body is not valid JSON: ${what.slice(0, 200)}`));
      return;
    }
    done(body);
  };
  request.on('data', take).on('end', end);
}

function tooLarge(): UnusableRequest {
  return new UnusableRequest(413, `the body is larger than ${BODY_BYTES_MAX} bytes`);
}
