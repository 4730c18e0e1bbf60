/** What the handlers of changes share. */
import type { RouteResult } from '@n3x/core/api/routes';
import { vmView } from '../../views/views.ts';
import type { Call } from './call.ts';
import { knownVm } from './unknown-object.ts';

/** The field of a command that makes it conditional, if the request is. */
export function condition(call: { readonly query: { readonly ifModifiedIndex?: number | undefined } }): {
  ifModifiedIndex?: number;
} {
  const { ifModifiedIndex } = call.query;
  return ifModifiedIndex === undefined ? {} : { ifModifiedIndex };
}

/** The answer to a change of a VM: the VM after it. Another change may already have followed. */
export async function changedVm(
  call: Pick<Call, 'stateAt'>,
  name: string,
  { changed, index }: { changed: boolean; index: number },
): Promise<RouteResult<'startVm'>> {
  const state = await call.stateAt(index);
  return { vm: vmView(state, knownVm(state, name)), changed, index };
}
