/** The handler for a host's metrics. It leaves out those that the caller may not see. */
import { METRICS_MEDIA_TYPE } from '@n3x/core/api/service-routes';
import type { Call } from '../calls/call.ts';
import { forwardRequest } from '../calls/forward.ts';
import { knownHost } from '../calls/unknown-object.ts';
import { refuseSecondHop } from './on-host.ts';
import { openTunnel } from './vm-streams.ts';

/** `GET /v1/metrics` */
export async function getMetrics(call: Call<'getMetrics'>): Promise<void> {
  const { backend, caller, query, request, reply, timeoutMs } = call;
  if (query.host !== undefined && query.host !== backend.local().name) {
    const state = call.stateNow();
    const host = knownHost(state, query.host);
    refuseSecondHop(call, host.name);
    const tunnel = await openTunnel(backend, { type: 'there', hostId: host.id, hostName: host.name }, timeoutMs, '');
    return await forwardRequest(tunnel, request, reply, timeoutMs, host.name, '');
  }
  const text = await backend.metrics.text({
    host: caller.seesIn('host', undefined) && caller.seesIn('cluster', undefined),
    process: true,
    vm: (name) => caller.sees('vm', name),
  });
  reply.header('cache-control', 'no-store').send(200, METRICS_MEDIA_TYPE, text);
}
