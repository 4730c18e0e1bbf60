/** The handler that updates the cluster's sources: the revisions of nixpkgs and microvm.nix that VMs are built with. */
import type { RouteResult } from '@n3x/core/api/routes';
import { N3xError } from '@n3x/core/base/errors';
import { isConfined } from '@n3x/core/machine/user/guarded';
import { type Call, nixContextOf } from '../calls/call.ts';

/** `POST /v1/cluster/sources` */
export async function updateSources(call: Call<'updateSources'>): Promise<RouteResult<'updateSources'>> {
  const state = await call.stateFor('linearizable');
  const before = state.cluster.sources ?? {};
  // A download takes minutes. If the command will be refused anyway, propose an empty one first, so that the user gets
  // the reason at once. If that is accepted after all, the cluster has changed in between.
  if (isConfined(state, call.backend.local().hostId)) {
    await call.command({ type: 'clusterSourcesSet' });
    throw new N3xError('N3X_CONFLICT', 'the cluster has changed during the request: try again');
  }
  const found = await call.backend.findSources(call.body, nixContextOf(call));
  const { changed, index } = await call.command({ type: 'clusterSourcesSet', ...found });
  const { sources = {} } = (await call.stateAt(index)).cluster;
  return { changed, index, host: call.backend.local().name, before, sources };
}
