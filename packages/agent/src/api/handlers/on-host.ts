/** Helpers for requests that only the named host can answer. Any other host forwards them, at most once. */
import { DEFAULT_TIMEOUT_MS } from '@n3x/core/api/schemas';
import { N3xError } from '@n3x/core/base/errors';
import type { Host } from '@n3x/core/model/host/host';
import type { z } from 'zod';
import { FORWARDED_HEADER } from '../../access/entrance.ts';
import { withDeadline } from '../../base/waiting.ts';
import type { Call } from '../calls/call.ts';
import { askHost } from '../calls/forward.ts';
import { knownHost } from '../calls/unknown-object.ts';
import { openTunnel } from './vm-streams.ts';

/** The parts of a request that do not depend on its route. */
type AnyCall = Pick<Call, 'backend' | 'request' | 'reply' | 'slow' | 'timeoutMs' | 'stateFor'>;

/** Returns the host with this name if the request must be forwarded to it; undefined if it is this host. */
export async function remoteHost(call: AnyCall, name: string): Promise<Host | undefined> {
  const state = await call.stateFor('linearizable');
  const host = knownHost(state, name);
  return host.id === call.backend.local().hostId ? undefined : host;
}

/** Forwards the request to `host`, and returns the JSON document of its answer. */
export async function forwardTo(call: AnyCall, host: Host): Promise<unknown> {
  refuseSecondHop(call, host.name);
  const place = { type: 'there' as const, hostId: host.id, hostName: host.name };
  const { backend, request, reply, slow: work, timeoutMs } = call;
  // The long time limit of a slow route is for its work, not for reaching its host.
  const tunnel = await openTunnel(backend, place, work ? Math.min(timeoutMs, DEFAULT_TIMEOUT_MS) : timeoutMs, '');
  return await askHost(tunnel, request, timeoutMs, host.name, work && { work, reply });
}

/**
 * Forwards the request to the named host, and validates its answer with `schema`. The answer's `host` is overwritten,
 * so that no host can answer under a false name. It needs no quorum.
 */
export async function askNamedHost<T>(
  call: AnyCall & Pick<Call, 'stateNow'>,
  name: string,
  schema: z.ZodType<T>,
): Promise<T> {
  const state = call.stateNow();
  const host = knownHost(state, name);
  const details = { host: name };
  const answer = await withDeadline(forwardTo(call, host), call.timeoutMs, 'it', () => undefined).catch(
    (error: unknown) => {
      throw error instanceof N3xError && error.code === 'N3X_TIMEOUT'
        ? new N3xError('N3X_UNREACHABLE', `host ${name} does not answer in time`, { details })
        : error;
    },
  );
  const parsed = schema.safeParse(answer);
  if (parsed.success) return { ...parsed.data, host: name };
  throw new N3xError('N3X_VERSION', `this n3xd cannot read the answer of host ${name}: ask that host itself`, {
    details,
  });
}

/** Throws `N3X_CONFLICT` if another host has already forwarded the request. */
export function refuseSecondHop({ request }: Pick<AnyCall, 'request'>, name: string): void {
  if (request.raw.headers[FORWARDED_HEADER] === undefined) return;
  throw new N3xError('N3X_CONFLICT', `this request must now go to host ${name}: try again`);
}

/** Whether a host has refused to propose a command because it is a confined agent. */
export function isAgentRefusal(error: unknown): error is N3xError {
  return error instanceof N3xError && error.code === 'N3X_FORBIDDEN' && error.details?.['agent'] !== undefined;
}
