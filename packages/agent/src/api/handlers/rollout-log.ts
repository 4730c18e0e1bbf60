/** Streams the log of a rollout on one of its hosts. Any host accepts the request, and forwards it to that host. */
import { N3xError } from '@n3x/core/base/errors';
import { hostsOf, listed } from '@n3x/core/machine/rollout/guard';
import type { Call } from '../calls/call.ts';
import { forwardRequest } from '../calls/forward.ts';
import { sendBuildLog } from '../calls/shown-log.ts';
import { knownObject } from '../calls/unknown-object.ts';
import { refuseSecondHop } from './on-host.ts';
import { trackRolloutHost } from './rollout-part.ts';
import { openTunnel } from './vm-streams.ts';

/** `GET /v1/rollouts/:name/hosts/:host/log` */
export async function getRolloutLog(call: Call<'getRolloutLog'>): Promise<void> {
  const { backend, params, query, request, reply, timeoutMs } = call;
  const localState = call.stateNow();
  // Use the local state if it knows the rollout, so that the log can be read without a quorum.
  const state =
    localState.table('rollout').get(params.name) === undefined ? await call.stateFor('linearizable') : localState;
  const rollout = knownObject(state, 'rollout', params.name);
  const rolloutHosts = hostsOf(state, rollout);
  const target = rolloutHosts.find(({ host }) => host === params.host);
  if (target === undefined) {
    const message = `host ${params.host} is not part of rollout ${rollout.name}, which has ${listed(rolloutHosts.map(({ host }) => host))}`;
    throw new N3xError('N3X_NOT_FOUND', message, { details: { kind: 'host', name: params.host } });
  }
  const { host: hostName, hostId } = target;
  if (hostId !== backend.local().hostId) {
    refuseSecondHop(call, hostName);
    const tunnel = await openTunnel(backend, { type: 'there', hostId, hostName }, timeoutMs, '');
    return await forwardRequest(tunnel, request, reply, timeoutMs, hostName, '');
  }
  const progress = trackRolloutHost(backend, rollout, hostId);
  try {
    const { createdIndex, createdAtMs } = rollout;
    const signal = AbortSignal.any([call.signal, progress.through]);
    const log = backend.systems.log({ createdIndex, createdAtMs, built: progress.built, ...query, signal });
    reply.raw.writeHead(200, { 'content-type': 'text/plain; charset=utf-8', 'cache-control': 'no-store' });
    // A host that waits for its turn may be silent for long.
    reply.raw.flushHeaders();
    await sendBuildLog(call, log);
  } finally {
    progress.stop();
  }
}
