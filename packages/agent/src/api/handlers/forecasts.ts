/** Handlers that forecast what would happen without a host, and what VMs lack. */
import type { Coverage, HostForecast } from '@n3x/core/api/forecast-routes';
import type { RouteResult } from '@n3x/core/api/routes';
import { forecastHost } from '@n3x/core/forecast/forecast';
import { snapshotOf } from '@n3x/core/forecast/sandbox';
import { forecastView } from '@n3x/core/forecast/views';
import { gapsOf } from '@n3x/core/gaps/gaps';
import { vmsOf } from '@n3x/core/machine/follow/guests';
import { findProject } from '@n3x/core/machine/project/find';
import { vmsOfProject } from '@n3x/core/machine/state/project-use';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { Vm } from '@n3x/core/model/vm/vm';
import { inSlices, readCoverage, readDeaths } from '../../observe/forecast/reader.ts';
import type { Call } from '../calls/call.ts';
import { knownHost, knownVm, unknownObject } from '../calls/unknown-object.ts';

/** `GET /v1/hosts/:name/forecast` */
async function getHostForecast(call: Call<'getHostForecast'>): Promise<HostForecast> {
  const { consistency, event } = call.query;
  const state = await call.stateFor(consistency);
  const host = knownHost(state, call.params.name);
  const snapshot = snapshotOf(state, Date.now());
  const forecast = await inSlices(forecastHost(snapshot, host, event), call.signal);
  const basis = { index: snapshot.index, atMs: snapshot.atMs, stale: consistency === 'stale' };
  return forecastView(forecast, basis, (vm) => call.caller.sees('vm', vm));
}

/** `GET /v1/cluster/coverage` */
async function getCoverage(call: Call<'getCoverage'>): Promise<Coverage> {
  const { consistency } = call.query;
  const coverage = await readCoverage(await call.stateFor(consistency), (vm) => call.caller.sees('vm', vm));
  return { ...coverage, stale: consistency === 'stale' };
}

/** The VMs that a request for gaps names, as far as its caller may see them. */
function askedVms({ query: { project, vm }, caller }: Call<'listGaps'>, state: ClusterState): Vm[] {
  if (vm !== undefined) {
    if (!caller.sees('vm', vm)) throw unknownObject(state, 'vm', vm);
    return vmsOf(state, state.table('vmset').get(vm) ?? knownVm(state, vm));
  }
  if (project !== undefined && findProject(state, project) === undefined)
    throw unknownObject(state, 'project', project);
  const vms = project === undefined ? state.vms() : vmsOfProject(state, project);
  return [...vms].filter(({ name }) => caller.sees('vm', name)).sort((a, b) => (a.name < b.name ? -1 : 1));
}

/** `GET /v1/gaps` */
async function listGaps(call: Call<'listGaps'>): Promise<RouteResult<'listGaps'>> {
  const { consistency } = call.query;
  const state = await call.stateFor(consistency);
  const forecasts = await readDeaths(state).forecasts;
  const { index } = state;
  const items = await inSlices(gapsOf(state, askedVms(call, state), forecasts, Date.now()), call.signal);
  return { items, index, stale: consistency === 'stale' };
}

/** Handlers for forecasts, by operation id. */
export const FORECAST_HANDLERS = { getHostForecast, getCoverage, listGaps };
