/** Consent in OpenTofu: the attribute `accept` of a resource names the harms that its changes may have. */
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { type Consequence, codesOf, consequencesText, unaccepted } from '@n3x/core/model/consent';
import { z } from 'zod';

/** The attribute of the resources that can have harms. The cluster does not store it. */
export const ACCEPT = { accept: z.array(z.string().regex(/^[A-Za-z]{1,64}$/)).optional() };

/** Throws unless `accept` has the code of each harm of the object that `about` names. */
export function requireAccepted(about: string, harms: readonly Consequence[], accept: readonly string[] = []): void {
  const lacking = unaccepted(harms, accept);
  if (lacking.length === 0) return;
  const wayOut = `To accept that, give the resource accept = ${JSON.stringify([...accept, ...codesOf(lacking)])} for this apply`;
  throw new N3xError(ERROR_CODES.refused, `${about}: ${consequencesText(lacking)}. ${wayOut}`);
}
