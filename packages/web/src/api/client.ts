/** Calls the API. The types come from the route table, whose schemas stay out of the bundle. */
import { OPERATIONS } from '@n3x/cli/sdk/operations/operation-paths';
import { operationPath, type QueryValues, REQUEST_ID_HEADER, TIMEOUT_HEADER } from '@n3x/cli/sdk/operations/operations';
import type { OperationId, RouteBodyInput, RouteParams, RouteQuery, RouteResult } from '@n3x/core/api/routes';
import { N3xError } from '@n3x/core/base/errors';
import { type Consequence, codesOf, refusedConsequences, unaccepted } from '@n3x/core/model/consent';
import { request } from './request.ts';
import { session } from './session.ts';

/** The parts of a request. */
export interface Input<Id extends OperationId> {
  readonly params?: RouteParams<Id> & Record<string, string>;
  readonly query?: Partial<RouteQuery<Id>> & QueryValues;
  readonly body?: RouteBodyInput<Id>;
  /** Default: 10 s, or the time limit of a slow route. */
  readonly timeoutMs?: number;
  /** Only asks what the request would do. */
  readonly dryRun?: true;
  /** The codes of the harms that the user accepts. */
  readonly accept?: readonly string[];
  /** The codes of the harms that the user's choices name already. They need no question. */
  readonly named?: readonly string[];
}

/**
 * Query option that reads the state of the answering host, as the watch does, so that the page also works without a
 * quorum.
 */
export const LOCAL = { consistency: 'stale' } as const;

/** Sends a request, and returns the unread answer. */
export function send<Id extends OperationId>(id: Id, input: Input<Id>, signal?: AbortSignal): Promise<Response> {
  const { method } = OPERATIONS[id];
  const headers: Record<string, string> = method === 'GET' ? {} : { [REQUEST_ID_HEADER]: crypto.randomUUID() };
  if (input.timeoutMs !== undefined) headers[TIMEOUT_HEADER] = String(input.timeoutMs);
  const body = input.body === undefined ? {} : { body: JSON.stringify(input.body) };
  const path = operationPath(id, input.params, {
    ...input.query,
    dryRun: input.dryRun,
    accept: input.accept?.join(','),
  });
  return request(session.token, path, { method, headers, signal: signal ?? null, ...body });
}

type AskConsent = (harms: readonly Consequence[]) => Promise<boolean>;
let askConsent: AskConsent = async () => false;

/** Sets how {@link call} asks the user. */
export function askConsentWith(ask: AskConsent): void {
  askConsent = ask;
}

/** Sends a request, and returns its JSON answer. If n3xd refuses it for harms, asks for consent and repeats it. */
export async function call<Id extends OperationId>(
  id: Id,
  input: Input<Id>,
  signal?: AbortSignal,
): Promise<RouteResult<Id>> {
  try {
    return await (await send(id, input, signal)).json();
  } catch (error) {
    const { accept = [], named = [] } = input;
    const harms = unaccepted(refusedConsequences(error), accept);
    if (harms.length === 0) throw error;
    const unnamed = unaccepted(harms, named);
    if (unnamed.length > 0 && !(await askConsent(unnamed)))
      throw new N3xError('N3X_REFUSED', 'nothing was changed: you did not accept the consequences');
    return await call(id, { ...input, accept: [...accept, ...codesOf(harms)] }, signal);
  }
}
