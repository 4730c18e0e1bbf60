/** Opens the n3xd side (the "far end") of a WebSocket from the web UI: a serial or VNC console, or an upload. */
import { ROUTES } from '@n3x/core/api/routes';
import type { BridgedOperation, FarEnd, Filter } from '@n3x/serve/bridge';
import type { ApiClient } from '../sdk/client/api-client.ts';
import { throwIfRevoked } from '../sdk/client/revocation.ts';
import { readOnlyError } from './rules.ts';
import { viewOnly } from './view-only.ts';

/** Returns the filter that blocks the user's input in read-only mode. Throws for an upload. */
function readOnlyFilter(operation: BridgedOperation): Filter {
  if (operation === 'openVmScreen') return viewOnly();
  if (operation === 'openVmConsole') return () => Buffer.alloc(0);
  throw readOnlyError();
}

/** Rejects with the error of n3xd, or with `N3X_FORBIDDEN` for an upload from a read-only web UI. */
export async function openFarEnd(
  client: ApiClient,
  {
    operation,
    name,
    readOnly,
  }: { readonly operation: BridgedOperation; readonly name: string; readonly readOnly: boolean },
  signal: AbortSignal,
): Promise<FarEnd> {
  const { answer, access } = ROUTES[operation];
  const filter = readOnly ? readOnlyFilter(operation) : undefined;
  const options = { params: { name }, signal };
  const { stream, headers } = await client.upgrade(operation, answer.protocol, options);
  const explainEnd = () => throwIfRevoked(client, { action: `${access.resource}.${access.verb}`, name });
  return { output: stream, input: stream, headers, filter, explainEnd };
}
