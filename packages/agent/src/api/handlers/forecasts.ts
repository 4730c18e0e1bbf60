/** Handlers that forecast what would happen without a host. */
import type { Coverage, HostForecast } from '@n3x/core/api/forecast-routes';
import { forecastHost } from '@n3x/core/forecast/forecast';
import { snapshotOf } from '@n3x/core/forecast/sandbox';
import { forecastView } from '@n3x/core/forecast/views';
import { inSlices, readCoverage } from '../../observe/forecast/reader.ts';
import type { Call } from '../calls/call.ts';
import { knownHost } from '../calls/unknown-object.ts';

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

/** Handlers for forecasts, by operation id. */
export const FORECAST_HANDLERS = { getHostForecast, getCoverage };
