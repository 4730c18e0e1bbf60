/** The handler that reports whether a host has carried out a change of an object. Only the host itself knows. */
import { snapshotNeed } from '@n3x/core/access/data-needs';
import { projectOfObject } from '@n3x/core/access/needs';
import type { HostProgress } from '@n3x/core/api/progress-routes';
import type { Call } from '../calls/call.ts';
import { forwardTo, remoteHost } from './on-host.ts';

/** `GET /v1/hosts/:name/progress` */
export async function getHostProgress(call: Call<'getHostProgress'>): Promise<HostProgress> {
  const { kind, object: name } = call.query;
  const other = await remoteHost(call, call.params.name);
  const project = projectOfObject(call.stateNow(), kind, name);
  // A deleted snapshot has no project to check. The answer reveals nothing about it.
  if (kind !== 'snapshot') call.caller.require({ action: `${kind}.get`, name, project });
  else if (project !== undefined) call.caller.require(snapshotNeed(call.stateNow(), 'snapshot.get', name));
  if (other === undefined) return await call.backend.progress(call.query);
  if (!other.reachable) return { state: 'failed', message: 'it is unreachable' };
  return (await forwardTo(call, other)) as HostProgress;
}
