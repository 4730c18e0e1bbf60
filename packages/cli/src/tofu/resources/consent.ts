/** Consent in OpenTofu: the attribute `accept` of a resource names the harms that its changes may have. */
import type { RouteResult } from '@n3x/core/api/routes';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { type Consequence, codesOf, consequencesText, refusedConsequences, unaccepted } from '@n3x/core/model/consent';
import { z } from 'zod';
import type { CallOptions } from '../../sdk/client/api-client.ts';
import type { ClientOperation } from '../../sdk/operations/operations.ts';
import type { Cluster } from './cluster.ts';

/** The attribute of the resources that can have harms. The cluster does not store it. */
export const ACCEPT = { accept: z.array(z.string().regex(/^[A-Za-z]{1,64}$/)).optional() };

/** Throws unless `accept` has the code of each harm of the object that `about` names. */
export function requireAccepted(about: string, harms: readonly Consequence[], accept: readonly string[] = []): void {
  const lacking = unaccepted(harms, accept);
  if (lacking.length === 0) return;
  const wayOut = `To accept that, give the resource accept = ${JSON.stringify([...accept, ...codesOf(lacking)])} for this apply`;
  throw new N3xError(ERROR_CODES.refused, `${about}: ${consequencesText(lacking)}. ${wayOut}`);
}

/** Sends a request whose harms only n3xd can find. It accepts those in `accept`, and fails like a plan for any other. */
export async function callAccepting<Id extends ClientOperation>(
  { context }: Cluster,
  about: string,
  operation: Id,
  options: Partial<CallOptions<Id>>,
): Promise<RouteResult<Id>> {
  try {
    return await context.client.call(operation, { deadline: context.requestDeadline(), ...options });
  } catch (error) {
    requireAccepted(about, refusedConsequences(error), options.accept);
    throw error;
  }
}
