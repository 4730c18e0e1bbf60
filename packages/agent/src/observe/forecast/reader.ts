/** Computes forecasts on request, in slices, and keeps the last one about all hosts. */
import type { Coverage } from '@n3x/core/api/forecast-routes';
import { type Forecast, forecastDeaths } from '@n3x/core/forecast/forecast';
import { snapshotOf } from '@n3x/core/forecast/sandbox';
import { coverageView } from '@n3x/core/forecast/views';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { slicedQueue } from '../../base/sliced-queue.ts';

/** Up to this many VMs, every change of the state gives a new coverage. */
const SMALL_VMS = 100;
/** Time in ms per VM for which a larger cluster keeps its coverage: a minute for 10,000 VMs. */
const KEPT_MS_PER_VM = 6;

/** The queue of all forecasts. */
export const inSlices = slicedQueue();

interface Kept {
  readonly index: number;
  readonly atMs: number;
  readonly forecasts: Promise<Forecast[]>;
  /** Monotonic time until which it also answers for later states. */
  untilMs: number;
}

const KEPT = new WeakMap<ClusterState, Kept>();

function compute(state: ClusterState): Kept {
  const snapshot = snapshotOf(state, Date.now());
  const forecasts = inSlices(forecastDeaths(snapshot));
  const kept: Kept = { index: snapshot.index, atMs: snapshot.atMs, forecasts, untilMs: Number.POSITIVE_INFINITY };
  void Promise.allSettled([forecasts]).then(() => {
    kept.untilMs = performance.now() + state.vmCount * KEPT_MS_PER_VM;
  });
  KEPT.set(state, kept);
  return kept;
}

/**
 * What the death of any one host would cost. All callers share one computation. `state` must have a cluster. `sees`
 * chooses the VMs that count. Default: all.
 */
export async function readCoverage(state: ClusterState, sees?: (vm: string) => boolean): Promise<Coverage> {
  const last = KEPT.get(state);
  const isRecent = state.vmCount > SMALL_VMS && performance.now() < (last?.untilMs ?? 0);
  const { index, atMs, forecasts } = last && (last.index === state.index || isRecent) ? last : compute(state);
  const basis = { index, atMs: index === state.index ? Date.now() : atMs, stale: false };
  return coverageView(await forecasts, basis, sees);
}
