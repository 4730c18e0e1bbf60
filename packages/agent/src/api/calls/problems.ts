/** Formats errors for clients: always the same form, with one code and one line. */
import { HTTP_STATUS } from '@n3x/core/api/schemas';
import { compiled } from '@n3x/core/base/compiled';
import { describeError, type ErrorBody, N3xError } from '@n3x/core/base/errors';
import { describeIssues, type Issue, issueLine } from '@n3x/core/model/issues';
import type { JournalPort } from '@n3x/core/ports/journal';
import type { z } from 'zod';

/** An answer that reports an error. */
export interface ErrorAnswer {
  readonly status: number;
  readonly body: { readonly error: ErrorBody };
}

/** Parses `value` with `schema`. Throws `N3X_INVALID` with one line, and with all issues in `details.issues`. */
export function readInput<T extends z.ZodType>(schema: T, value: unknown): z.output<T> {
  const parsed = compiled(schema).safeParse(value);
  if (parsed.success) return parsed.data;
  throw invalid(describeIssues(parsed.error, schema, value));
}

/** The `N3X_INVALID` error for at least one issue. */
export function invalid(issues: readonly Issue[]): N3xError {
  return new N3xError('N3X_INVALID', issueLine(issues), {
    details: { issues: issues.map(({ path, message }) => ({ path, message })) },
  });
}

/** A client's error below the level of routes. Its code is always `N3X_INVALID`. */
export class UnusableRequest extends Error {
  /** The HTTP status of the answer. */
  readonly status: number;

  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}

/** Status and text for the errors of Node's HTTP server, by their code. */
const SERVER_PROBLEMS: Readonly<Record<string, readonly [status: number, text: string]>> = {
  HPE_HEADER_OVERFLOW: [431, 'the headers are larger than 16 KiB'],
  ERR_HTTP_REQUEST_TIMEOUT: [408, 'the request did not arrive completely in time'],
};

/** The answer for any thrown value. Unless it is an `N3xError` or the client's fault, it is also logged. */
export function errorAnswer(error: unknown, journal: Pick<JournalPort, 'log'>, operation: string): ErrorAnswer {
  if (error instanceof N3xError) {
    if (error.code === 'N3X_INTERNAL') journal.log('error', 'api.internal', { operation, error: describeError(error) });
    return { status: HTTP_STATUS[error.code], body: { error: error.toBody() } };
  }
  const refused = clientErrorAnswer(error);
  if (refused !== null) return refused;
  const stack = error instanceof Error ? error.stack : undefined;
  journal.log('error', 'api.internal', { operation, error: describeError(error), stack });
  const message = `${operation} failed because of a bug in n3xd: see its journal for details`;
  return { status: HTTP_STATUS.N3X_INTERNAL, body: { error: { code: 'N3X_INTERNAL', message } } };
}

function clientErrorAnswer(error: unknown): ErrorAnswer | null {
  if (error instanceof UnusableRequest) return unusable(error.status, error.message);
  if (!(error instanceof Error && 'code' in error && typeof error.code === 'string')) return null;
  const known = SERVER_PROBLEMS[error.code];
  if (known !== undefined) return unusable(...known);
  return error.code.startsWith('HPE_') ? unusable(400, 'the request is not valid HTTP/1.1') : null;
}

function unusable(status: number, message: string): ErrorAnswer {
  return { status, body: { error: { code: 'N3X_INVALID', message } } };
}

/** The bytes of a complete error response, for a connection without a response object. */
export function rawErrorAnswer(answer: ErrorAnswer): string {
  const body = JSON.stringify(answer.body);
  return [
    `HTTP/1.1 ${answer.status} n3x`,
    'content-type: application/json; charset=utf-8',
    `content-length: ${Buffer.byteLength(body)}`,
    'connection: close',
    '',
    body,
  ].join('\r\n');
}
