/** Opens a console, a screen or an upload at n3xd, for a WebSocket of the page. */
import { ROUTES } from '@n3x/core/api/routes';
import type { Bridged, FarEnd, Filter } from '@n3x/serve/bridge';
import type { ApiClient } from '../sdk/client/api-client.ts';
import { throwIfRevoked } from '../sdk/client/revocation.ts';
import { readOnlyError } from './rules.ts';
import { viewOnly } from './view-only.ts';

function withoutInput(operation: Bridged): Filter {
  if (operation === 'openVmScreen') return viewOnly();
  if (operation === 'openVmConsole') return () => Buffer.alloc(0);
  throw readOnlyError();
}

/** Rejects with the error of n3xd, or with `N3X_FORBIDDEN` for an upload of a read-only page. */
export async function openFarEnd(
  client: ApiClient,
  { operation, name, readOnly }: { readonly operation: Bridged; readonly name: string; readonly readOnly: boolean },
  signal: AbortSignal,
): Promise<FarEnd> {
  const { answer, access } = ROUTES[operation];
  const filter = readOnly ? withoutInput(operation) : undefined;
  const options = { params: { name }, signal };
  const { stream, headers } = await client.upgrade(operation, answer.protocol, options);
  const explainEnd = () => throwIfRevoked(client, { action: `${access.resource}.${access.verb}`, name });
  return { output: stream, input: stream, headers, filter, explainEnd };
}
