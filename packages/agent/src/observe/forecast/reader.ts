/**
 * Computes failover forecasts on request, in time slices, and caches the coverage: the forecasts for the death of each
 * host.
 */
import type { Coverage } from '@n3x/core/api/forecast-routes';
import { type Forecast, forecastDeaths } from '@n3x/core/forecast/forecast';
import { snapshotOf } from '@n3x/core/forecast/sandbox';
import { coverageView } from '@n3x/core/forecast/views';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { slicedQueue } from '../../base/sliced-queue.ts';

/** Up to this many VMs, the coverage is recomputed after every change of the state. */
const UNCACHED_VMS_MAX = 100;
/** Time in ms per VM for which a larger cluster caches its coverage: a minute for 10,000 VMs. */
const CACHE_MS_PER_VM = 6;

/** The queue of all forecasts. */
export const inSlices = slicedQueue();

interface CachedCoverage {
  readonly index: number;
  readonly atMs: number;
  readonly forecasts: Promise<Forecast[]>;
  /** Monotonic time until which this result is also used for later states. */
  untilMs: number;
}

const CACHE = new WeakMap<ClusterState, CachedCoverage>();

function compute(state: ClusterState): CachedCoverage {
  const snapshot = snapshotOf(state, Date.now());
  const forecasts = inSlices(forecastDeaths(snapshot));
  const entry: CachedCoverage = {
    index: snapshot.index,
    atMs: snapshot.atMs,
    forecasts,
    untilMs: Number.POSITIVE_INFINITY,
  };
  void Promise.allSettled([forecasts]).then(() => {
    entry.untilMs = performance.now() + state.vmCount * CACHE_MS_PER_VM;
  });
  CACHE.set(state, entry);
  return entry;
}

/** The forecasts for the death of each host. All callers share one computation. `state` must have a cluster. */
export function readDeaths(state: ClusterState): Pick<CachedCoverage, 'index' | 'atMs' | 'forecasts'> {
  const last = CACHE.get(state);
  const isRecent = state.vmCount > UNCACHED_VMS_MAX && performance.now() < (last?.untilMs ?? 0);
  return last && (last.index === state.index || isRecent) ? last : compute(state);
}

/** What the death of any one host would cost. `isCounted` chooses the VMs that count. Default: all. */
export async function readCoverage(state: ClusterState, isCounted?: (vm: string) => boolean): Promise<Coverage> {
  const { index, atMs, forecasts } = readDeaths(state);
  const basis = { index, atMs: index === state.index ? Date.now() : atMs, stale: false };
  return coverageView(await forecasts, basis, isCounted);
}
