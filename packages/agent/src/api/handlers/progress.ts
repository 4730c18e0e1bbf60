/** Whether a host has followed a change. Only the host itself knows. */
import { snapshotNeed } from '@n3x/core/access/data-needs';
import { projectOfObject } from '@n3x/core/access/needs';
import type { HostProgress } from '@n3x/core/api/progress-routes';
import { isUnknownRoute } from '@n3x/core/base/errors';
import type { Call } from '../calls/call.ts';
import { elsewhere, pass } from './on-host.ts';

/** `GET /v1/hosts/:name/progress` */
export async function getHostProgress(call: Call<'getHostProgress'>): Promise<HostProgress> {
  const { kind, object: name } = call.query;
  const other = await elsewhere(call, call.params.name);
  const project = projectOfObject(call.stateNow(), kind, name);
  // A deleted snapshot has no project any more. The answer names nothing of it.
  if (kind !== 'snapshot') call.caller.require({ action: `${kind}.get`, name, project });
  else if (project !== undefined) call.caller.require(snapshotNeed(call.stateNow(), 'snapshot.get', name));
  if (other === undefined) return await call.backend.progress(call.query);
  if (!other.reachable) return { state: 'failed', message: 'it is unreachable' };
  try {
    return (await pass(call, other)) as HostProgress;
  } catch (error) {
    if (!isUnknownRoute(error)) throw error;
    return { state: 'failed', message: 'its n3xd is too old to tell' };
  }
}
