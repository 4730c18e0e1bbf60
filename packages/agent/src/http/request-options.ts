/** Reads options from a request's headers: its id and its time limit. */

import { randomBytes } from 'node:crypto';
import type { IncomingHttpHeaders, ServerResponse } from 'node:http';
import type { Duplex } from 'node:stream';
import type { SlowWork } from '@n3x/core/api/route';
import { DEFAULT_TIMEOUT_MS, REQUEST_ID_HEADER, TIMEOUT_HEADER } from '@n3x/core/api/schemas';
import { N3xError } from '@n3x/core/base/errors';

/** Minimum and maximum time limit of a request, in ms. */
export const TIMEOUT_MS_RANGE: readonly [number, number] = [100, 600_000];

/** Distinguishes ids created here from ids of other hosts and earlier runs. */
const idPrefix = randomBytes(9).toString('base64url').replaceAll('-', '.').replaceAll('_', ':');
let lastId = 0;

/** A unique request id. */
export function newRequestId(): string {
  lastId += 1;
  return `${idPrefix}:${lastId.toString(36)}`;
}

/** The client's request id, or a new one. */
export function requestIdOf(headers: IncomingHttpHeaders): string {
  const given = headers[REQUEST_ID_HEADER];
  if (given === undefined) return newRequestId();
  if (typeof given === 'string' && /^[A-Za-z0-9._:-]{1,64}$/.test(given)) return given;
  throw new N3xError('N3X_INVALID', `header ${REQUEST_ID_HEADER}: must be 1 to 64 of A-Z a-z 0-9 . _ : -`);
}

/** Time limit for answering the request, in ms. */
export function timeoutOf(headers: IncomingHttpHeaders, slow?: SlowWork): number {
  const given = headers[TIMEOUT_HEADER];
  const [lowest, highest] = TIMEOUT_MS_RANGE;
  if (given === undefined) return slow === undefined ? DEFAULT_TIMEOUT_MS : Math.min(highest, slow.seconds * 1000);
  const timeoutMs = typeof given === 'string' && /^\d{1,6}$/.test(given) ? Number(given) : -1;
  if (timeoutMs >= lowest && timeoutMs <= highest) return timeoutMs;
  throw new N3xError('N3X_INVALID', `header ${TIMEOUT_HEADER}: must be ${lowest} to ${highest} (got "${given}")`);
}

/** A signal that fires when the client disconnects before its answer. */
export function abortWhenGone(response: ServerResponse): AbortSignal {
  const controller = new AbortController();
  if (response.destroyed && !response.writableFinished) controller.abort();
  response.once('close', () => {
    if (!response.writableFinished) controller.abort();
  });
  return controller.signal;
}

const closeSignals = new WeakMap<Duplex, AbortSignal>();

/** A signal that fires when a connection closes. All its requests share it, so they must leave no listeners on it. */
export function abortWhenClosed(connection: Duplex): AbortSignal {
  if (connection.destroyed) return AbortSignal.abort();
  const known = closeSignals.get(connection);
  if (known !== undefined) return known;
  const controller = new AbortController();
  connection.once('close', () => controller.abort());
  closeSignals.set(connection, controller.signal);
  return controller.signal;
}
