/**
 * Turns forecasts into API responses for one reader: adds counts and a summary, and omits the VMs that the reader may
 * not see.
 */
import { type Coverage, FORECAST_VMS_MAX, type HostCoverage, type HostForecast } from '../api/forecast-routes.ts';
import { hostNames } from '../control/voters-note.ts';
import type { Forecast } from './forecast.ts';

type Basis = Pick<Coverage, 'index' | 'atMs' | 'stale'>;
type Sees = (vm: string) => boolean;

/** The assumptions of every forecast. */
export const ASSUMED = ['Nothing else fails or changes meanwhile', 'Every VM can build and boot'];

/** `1 VM` or `2 VMs`. */
export function vmCount(count: number): string {
  return count === 1 ? '1 VM' : `${count} VMs`;
}

function summaryOf({ host, event, quorum }: Forecast, { total, moves }: HostCoverage['counts']): string {
  if (!quorum.holds) {
    return `the cluster stops, with ${quorum.reachable} of ${quorum.voters} voters left; ${vmCount(total)} would be down`;
  }
  const some = `${moves} of ${vmCount(total)}`;
  if (event === 'dies')
    return `the cluster goes on; ${total === 0 ? `no VM runs on ${host}` : `${some} would run again`}`;
  if (total === 0) return `no VM runs on ${host}`;
  return `the drain ${moves === total ? 'completes' : 'gets stuck'}; ${some} would move`;
}

/** Summarises a forecast as a verdict, counts and one sentence. */
export function briefOf(forecast: Forecast, sees: Sees = () => true): HostCoverage {
  const counts = { total: 0, moves: 0, bound: 0, noRoom: 0, noQuorum: 0 };
  for (const { name, outcome, reason } of forecast.vms) {
    if (!sees(name)) continue;
    counts.total += 1;
    if (outcome === 'moves') counts.moves += 1;
    else if (reason === 'NoRoom' || reason === 'Preempted') counts.noRoom += 1;
    else if (reason === 'NoQuorum') counts.noQuorum += 1;
    else counts.bound += 1;
  }
  const ofVms = counts.noRoom > 0 ? 'uncovered' : counts.bound > 0 ? 'bound' : 'covered';
  const verdict = forecast.quorum.holds ? ofVms : 'quorum';
  return { host: forecast.host, verdict, summary: summaryOf(forecast, counts), counts };
}

/** The answer about one host. */
export function forecastView(forecast: Forecast, basis: Basis, sees: Sees = () => true): HostForecast {
  const vms = forecast.vms
    .filter(({ name }) => sees(name))
    .sort((a, b) => Number(a.outcome === 'moves') - Number(b.outcome === 'moves'))
    .slice(0, FORECAST_VMS_MAX);
  return { ...briefOf(forecast, sees), ...forecast, vms, assumed: [...ASSUMED], ...basis };
}

/** The answer about all hosts. */
export function coverageView(forecasts: readonly Forecast[], basis: Basis, sees: Sees = () => true): Coverage {
  const hosts = forecasts.map((forecast) => briefOf(forecast, sees));
  const hostsWith = (verdict: HostCoverage['verdict']) =>
    hosts.filter((one) => one.verdict === verdict).map(({ host }) => ({ name: host }));
  const needed = hostsWith('quorum');
  const uncovered = hostsWith('uncovered');
  const dies = (some: typeof needed) => `if ${some.length > 1 ? 'one of ' : ''}${hostNames(some)} dies`;
  const bound = hosts.reduce((sum, { counts }) => sum + counts.bound, 0);
  const parts: string[] = [];
  if (needed.length > 0) parts.push(`the cluster stops ${dies(needed)}`);
  if (uncovered.length > 0) parts.push(`VMs find no capacity ${dies(uncovered)}`);
  if (parts.length === 0) parts.push('if any one host dies, the others have capacity for its VMs');
  if (bound > 0) parts.push(`${vmCount(bound)} cannot fail over`);
  return { summary: parts.join('; '), uncovered: uncovered.map(({ name }) => name), hosts, ...basis };
}
