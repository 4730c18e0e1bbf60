/** Takes what this host's configuration declares. The loop's worker of deploys does the rest. */
import type { RouteResult } from '@n3x/core/api/routes';
import { N3xError } from '@n3x/core/base/errors';
import { firstFew } from '@n3x/core/base/first-few';
import { hostsWithoutFormat } from '@n3x/core/machine/cluster/formats';
import { inForce } from '@n3x/core/machine/in-force';
import { isConfined } from '@n3x/core/machine/user/guarded';
import { isTaken } from '@n3x/core/model/rollout/rollout-host';
import type { Call } from '../calls/call.ts';

/** A deploy has the rights of this host's root. So nobody else may ask for one, whatever their role is. */
function requireOwnSocket({ caller }: Call<'handOver'> | Call<'forgetDeploy'>): void {
  if (caller.isSocket && caller.arrival.isForwarded !== true) return;
  throw new N3xError(
    'N3X_FORBIDDEN',
    'only a host itself hands over its configuration: run this there as root, without a key',
  );
}

/** `PUT /v1/local/deploy` */
async function handOver(call: Call<'handOver'>): Promise<RouteResult<'handOver'>> {
  requireOwnSocket(call);
  const { backend } = call;
  const { hostId, name } = backend.local();
  const state = backend.state();
  const isMember = hostId !== null && state?.host(hostId) !== undefined;
  if (isMember && isConfined(state, hostId)) {
    const message = `host ${name} is an agent, and may not declare VMs: run \`n3xctl host set ${name} --role auto\` on a server, or move its guests to a server's configuration`;
    throw new N3xError('N3X_FORBIDDEN', message);
  }
  await call.caller.record();
  await backend.handOvers.set(call.body);
  if (!isMember) return { isInRollout: false };
  if (!inForce(state, 9)) {
    const hosts =
      firstFew(
        hostsWithoutFormat(state, 9).map((one) => one.name),
        8,
      ) || 'all hosts';
    throw new N3xError('N3X_VERSION', `n3x takes over the guests of ${name} once this version of it runs on ${hosts}`);
  }
  return { isInRollout: [...state.table('rollouthost').all()].some((one) => one.hostId === hostId && isTaken(one)) };
}

/** `DELETE /v1/local/deploy` */
async function forgetDeploy(call: Call<'forgetDeploy'>): Promise<RouteResult<'forgetDeploy'>> {
  requireOwnSocket(call);
  const { backend } = call;
  const state = await call.stateFor('linearizable');
  await backend.handOvers.set(undefined);
  const host = state.host(backend.local().hostId);
  if (host?.deploy === undefined) return { changed: false, index: state.index };
  return await call.change({ type: 'deployForget', hostId: host.id });
}

/** Handlers for deploys, by operation id. */
export const DEPLOY_HANDLERS = { handOver, forgetDeploy };
