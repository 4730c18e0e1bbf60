/**
 * Reports revoked access. n3xd closes a raw byte stream without an error when its caller loses the permission, so the
 * client checks its permission afterwards.
 */
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { ConnectionError } from '../errors/connection-error.ts';
import { isDenial } from './answers.ts';
import type { ApiClient } from './api-client.ts';
import { Deadline } from './deadline.ts';

const CHECK_TIMEOUT_MS = 5_000;

/** Rejects if the caller's key no longer allows the action. Resolves if it does, or if no host can tell. */
export async function throwIfRevoked(client: ApiClient, query: { action: string; name?: string }): Promise<void> {
  if (!client.hasKey) return;
  try {
    const { allowed, message } = await client.call('can', { deadline: new Deadline(CHECK_TIMEOUT_MS), query });
    if (!allowed) throw new N3xError(ERROR_CODES.forbidden, message);
  } catch (error) {
    if (isDenial(error)) throw accessEndedError(error);
    if (!(error instanceof N3xError) && !(error instanceof ConnectionError)) throw error;
  }
}

/** The error for a stream that has ended because of `denial`. */
export function accessEndedError(denial: N3xError): N3xError {
  return new N3xError(denial.code, `your access has ended: ${denial.message}`);
}

/**
 * Rewords a denial that occurred during a wait, so that it does not look as if the change itself was refused. Returns
 * other errors unchanged.
 */
export function whileWaiting(error: unknown): unknown {
  if (!isDenial(error)) return error;
  return new N3xError(error.code, `the request was accepted, but n3xctl cannot wait for it: ${error.message}`);
}
