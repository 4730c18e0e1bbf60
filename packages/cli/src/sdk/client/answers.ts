/** Reads the answers of n3xd, and of a proxy that answers in its place. */
import { ERROR_CODES, type ErrorCode, N3xError } from '@n3x/core/base/errors';
import { parseJson } from '@n3x/core/base/json';
import { ConnectionError } from '../errors/connection-error.ts';
import { type HttpAnswer, readText } from './http.ts';

const BY_STATUS: Readonly<Record<number, ErrorCode>> = {
  401: ERROR_CODES.unauthenticated,
  403: ERROR_CODES.forbidden,
  429: ERROR_CODES.overloaded,
};
/** The HTTP statuses with which a proxy answers when it cannot reach n3xd. */
const GATEWAY_STATUSES = [502, 503, 504];

/** Whether a JSON value is an object. */
export function isRecord(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** Reads and parses the JSON body of a successful answer. */
export async function answerDocument(answer: HttpAnswer): Promise<unknown> {
  const content = parseJson(await readText(answer));
  if (content !== undefined) return content;
  throw new N3xError(ERROR_CODES.internal, `the answer of ${answer.from} is not JSON: is that the address of n3xd?`);
}

/** The error in an answer. Rejects with `ConnectionError` if a proxy has not reached n3xd. */
export async function answerError(answer: HttpAnswer): Promise<N3xError> {
  const { status, headers, from } = answer;
  const content = parseJson(await readText(answer));
  const error = isRecord(content) && isRecord(content.error) ? content.error : undefined;
  const code = Object.values(ERROR_CODES).find((known) => known === error?.code);
  if (error !== undefined && code !== undefined && typeof error.message === 'string') {
    return new N3xError(code, error.message, isRecord(error.details) ? { details: error.details } : {});
  }
  const isRemote = from.startsWith('https:');
  if (isRemote && GATEWAY_STATUSES.includes(status)) {
    throw new GatewayError(`the proxy at ${from} cannot reach n3xd: HTTP status ${status}`, { connected: true });
  }
  const who = isRemote ? from : 'n3xd';
  return new N3xError(
    BY_STATUS[status] ?? ERROR_CODES.internal,
    `${who} answered with HTTP status ${status} and without an error message`,
    { details: status === 429 ? { retryAfterSeconds: Number(headers['retry-after']) || 1 } : { status } },
  );
}

/** A proxy has no answer from n3xd. */
export class GatewayError extends ConnectionError {}

/** The pause in ms that an error asks for; 0 if it names none. */
export function retryAfterMs({ details }: N3xError): number {
  return typeof details?.retryAfterSeconds === 'number' ? details.retryAfterSeconds * 1000 : 0;
}

/** Whether the cluster refuses the caller's key or rights. Another attempt cannot help. */
export function isDenial(error: unknown): error is N3xError {
  if (!(error instanceof N3xError)) return false;
  return error.code === ERROR_CODES.unauthenticated || error.code === ERROR_CODES.forbidden;
}
