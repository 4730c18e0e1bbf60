/**
 * Reads the JSON body of a request. The schemas decide later which property names are accepted, so none can do harm
 * here.
 */
import { isUtf8 } from 'node:buffer';
import type { IncomingMessage } from 'node:http';
import type { Route } from '@n3x/core/api/route';
import { N3xError } from '@n3x/core/base/errors';
import { HIDDEN, HIDDEN_TEXT } from '@n3x/core/base/hidden';
import { findHidden } from '@n3x/core/model/vm/fields/private-values';
import { UnusableRequest } from './problems.ts';

/** Largest body of a request, in bytes. */
const BODY_BYTES_MAX = 1_048_576;
const JSON_MEDIA_TYPE = /^application\/json\s*(?:;|$)/i;
/** The bodies of all other methods are ignored. */
const METHODS_WITH_BODY: ReadonlySet<string | undefined> = new Set(['POST', 'PUT', 'PATCH', 'DELETE', 'OPTIONS']);

/**
 * Whether there is a body to read. Throws {@link UnusableRequest} if a request sends a body other than JSON to a known
 * route.
 */
export function hasJsonBody({ method, headers }: IncomingMessage, route: Route | undefined): boolean {
  if (!METHODS_WITH_BODY.has(method)) return false;
  const { 'content-type': type, 'content-length': length = '0', 'transfer-encoding': encoding } = headers;
  if (length === '0' && encoding === undefined) return false;
  if (type !== undefined && JSON_MEDIA_TYPE.test(type)) return true;
  if (route === undefined) return false;
  // Some proxies send a missing body as an empty chunked one.
  if (type === undefined && encoding !== undefined) return true;
  throw notJson();
}

/** Whether a request announces a body that {@link readJsonBody} refuses unread. */
export function announcesTooMuch({ headers }: IncomingMessage): boolean {
  return Number(headers['content-length']) > BODY_BYTES_MAX;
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
  // The client may have left while its key was checked.
  if (request.socket.destroyed) return;
  if (announcesTooMuch(request)) {
    failed(tooLarge());
    return;
  }
  const parts: Buffer[] = [];
  let bytes = 0;
  const onData = (part: Buffer): void => {
    parts.push(part);
    bytes += part.length;
    // A body without a content type is accepted only if it is empty.
    const isUntyped = request.headers['content-type'] === undefined;
    if (!isUntyped && bytes <= BODY_BYTES_MAX) return;
    removeListeners();
    failed(isUntyped ? notJson() : tooLarge());
  };
  const onEnd = (): void => {
    removeListeners();
    const whole = (parts.length === 1 ? parts[0] : undefined) ?? Buffer.concat(parts);
    let body: unknown;
    try {
      body = parseJson(whole);
    } catch (error) {
      const what = error instanceof SyntaxError ? error.message : String(error);
      // A route whose body has a secret replaces the message with its `privateBody`, because the parser's error could
      // quote the body.
      failed(new N3xError('N3X_INVALID', route?.privateBody ?? `the body is not valid JSON: ${what.slice(0, 200)}`));
      return;
    }
    // The search of the bytes only spares other requests the walk through their body.
    const hidden = whole.includes(HIDDEN) ? findHidden(body) : undefined;
    if (hidden === undefined) done(body);
    else failed(new N3xError('N3X_INVALID', `${hidden}: ${HIDDEN_TEXT}`));
  };
  // Removes the listeners, so that an idle connection, which keeps its last request, does not keep the body too. The
  // stream keeps flowing, and drops the rest.
  const removeListeners = (): void => void request.off('data', onData).off('end', onEnd);
  request.on('data', onData).on('end', onEnd);
}

function parseJson(bytes: Buffer): unknown {
  const text = bytes.toString();
  // Decoding replaces invalid bytes, which would store a damaged string.
  if (text.includes('\ufffd') && !isUtf8(bytes)) throw new SyntaxError('it must be encoded as UTF-8');
  if (text.trim() === '') return undefined;
  // Some programs of Windows begin a file with a byte order mark.
  return JSON.parse(text.startsWith('\ufeff') ? text.slice(1) : text);
}

function notJson(): UnusableRequest {
  return new UnusableRequest(415, 'the body must be JSON: send it with the header "content-type: application/json"');
}

function tooLarge(): UnusableRequest {
  return new UnusableRequest(413, `the body is larger than ${BODY_BYTES_MAX} bytes`);
}
