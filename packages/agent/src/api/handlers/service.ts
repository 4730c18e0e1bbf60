/** Handlers that describe the answering host (version, health, status) and the cluster as a whole. */
import type { RouteResult } from '@n3x/core/api/routes';
import { COMMAND_FORMATS } from '@n3x/core/machine/command';
import { situationsOf } from '@n3x/core/situation/situations';
import { clusterStatus } from '../../views/views.ts';
import { warningViews } from '../../views/warning-view.ts';
import type { Call } from '../calls/call.ts';
import { standpointOf } from '../calls/standpoint.ts';

/** `GET /v1/version` */
function getVersion(call: Call<'getVersion'>): RouteResult<'getVersion'> {
  return {
    version: call.backend.local().version,
    api: 'v1',
    commandFormats: [COMMAND_FORMATS[0], COMMAND_FORMATS[1]],
  };
}

/** `GET /v1/health` */
function getHealth(call: Call<'getHealth'>): RouteResult<'getHealth'> {
  const { initialised, leaderId } = call.backend.local();
  if (!initialised) return { status: 'notInitialised' };
  return { status: leaderId === 0 ? 'noLeader' : 'ok' };
}

/** `GET /v1/local` */
function getLocal(call: Call<'getLocal'>): RouteResult<'getLocal'> {
  return call.backend.local();
}

/** `GET /v1/cluster` */
async function getCluster(call: Call<'getCluster'>): Promise<RouteResult<'getCluster'>> {
  const { consistency } = call.query;
  const state = await call.stateFor(consistency);
  const warnings = warningViews(state, ({ kind, name }) => call.caller.sees(kind, name));
  const situations = situationsOf(state, standpointOf(call), (kind, name) => call.caller.sees(kind, name));
  return {
    ...clusterStatus(state, state.cluster, call.backend.local(), consistency === 'stale'),
    warnings,
    situations,
  };
}

/** `GET /v1/history`: the oldest and the newest moment for which this host can show the state. */
function getHistory(call: Call<'getHistory'>): RouteResult<'getHistory'> {
  const { index } = call.stateNow();
  return { oldest: call.backend.timeline().oldest, newest: { index, atMs: Date.now() } };
}

/** Handlers for the daemon itself, by operation id. */
export const SERVICE_HANDLERS = { getVersion, getHealth, getLocal, getCluster, getHistory };
