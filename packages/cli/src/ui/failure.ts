/** Errors in the form that the page gets, which is the API's. */
import { type ErrorBody, N3xError } from '@n3x/core/base/errors';
import { ConnectionError } from '../sdk/errors/connection-error.ts';

/** Any error with a stable code. */
export function failureOf(error: unknown): ErrorBody {
  if (error instanceof N3xError) return error.toBody();
  const message = error instanceof Error ? error.message : String(error);
  return { code: error instanceof ConnectionError ? 'N3X_UNREACHABLE' : 'N3X_INTERNAL', message };
}
