/**
 * Turns forecasts into API responses for one reader: adds counts and a summary, and omits the VMs that the reader may
 * not see.
 */
import { type Coverage, FORECAST_VMS_MAX, type HostCoverage, type HostForecast } from '../api/forecast-routes.ts';
import { hostNames } from '../control/voters-note.ts';
import type { Forecast } from './forecast.ts';

/** The state that an answer is about. */
type Basis = Pick<Coverage, 'index' | 'atMs' | 'stale'>;
/** Whether the reader may see a VM. */
type SeesVm = (vm: string) => boolean;

/** The assumptions of every forecast. */
export const ASSUMED = ['Nothing else fails or changes meanwhile', 'Every VM can build and boot'];

/** `1 VM` or `2 VMs`. */
export function vmCountText(count: number): string {
  return count === 1 ? '1 VM' : `${count} VMs`;
}

function summaryOf({ host, event, quorum }: Forecast, { total, moves }: HostCoverage['counts']): string {
  if (!quorum.holds) {
    return `the cluster stops, with ${quorum.reachable} of ${quorum.voters} voters left; ${vmCountText(total)} would be down`;
  }
  const movedText = `${moves} of ${vmCountText(total)}`;
  if (event === 'dies')
    return `the cluster goes on; ${total === 0 ? `no VM runs on ${host}` : `${movedText} would run again`}`;
  if (total === 0) return `no VM runs on ${host}`;
  return `the drain ${moves === total ? 'completes' : 'gets stuck'}; ${movedText} would move`;
}

/** Summarises a forecast as a verdict, counts and one sentence. */
export function hostCoverageOf(forecast: Forecast, sees: SeesVm = () => true): HostCoverage {
  const counts = { total: 0, moves: 0, bound: 0, noRoom: 0, noQuorum: 0 };
  for (const { name, outcome, reason } of forecast.vms) {
    if (!sees(name)) continue;
    counts.total += 1;
    if (outcome === 'moves') counts.moves += 1;
    else if (reason === 'NoRoom' || reason === 'Preempted') counts.noRoom += 1;
    else if (reason === 'NoQuorum') counts.noQuorum += 1;
    else counts.bound += 1;
  }
  const vmVerdict = counts.noRoom > 0 ? 'uncovered' : counts.bound > 0 ? 'bound' : 'covered';
  const verdict = forecast.quorum.holds ? vmVerdict : 'quorum';
  return { host: forecast.host, verdict, summary: summaryOf(forecast, counts), counts };
}

/** The answer about one host. */
export function forecastView(forecast: Forecast, basis: Basis, sees: SeesVm = () => true): HostForecast {
  const vms = forecast.vms
    .filter(({ name }) => sees(name))
    .sort((a, b) => Number(a.outcome === 'moves') - Number(b.outcome === 'moves'))
    .slice(0, FORECAST_VMS_MAX);
  return { ...hostCoverageOf(forecast, sees), ...forecast, vms, assumed: [...ASSUMED], ...basis };
}

/** The answer about all hosts. */
export function coverageView(forecasts: readonly Forecast[], basis: Basis, sees: SeesVm = () => true): Coverage {
  const hosts = forecasts.map((forecast) => hostCoverageOf(forecast, sees));
  const hostsWith = (verdict: HostCoverage['verdict']) =>
    hosts.filter((one) => one.verdict === verdict).map(({ host }) => ({ name: host }));
  const quorumCritical = hostsWith('quorum');
  const uncovered = hostsWith('uncovered');
  const ifDiesText = (some: typeof quorumCritical) => `if ${some.length > 1 ? 'one of ' : ''}${hostNames(some)} dies`;
  const bound = hosts.reduce((sum, { counts }) => sum + counts.bound, 0);
  const parts: string[] = [];
  if (quorumCritical.length > 0) parts.push(`the cluster stops ${ifDiesText(quorumCritical)}`);
  if (uncovered.length > 0) parts.push(`VMs find no capacity ${ifDiesText(uncovered)}`);
  if (parts.length === 0) parts.push('if any one host dies, the others have capacity for its VMs');
  if (bound > 0) parts.push(`${vmCountText(bound)} cannot fail over`);
  return { summary: parts.join('; '), uncovered: uncovered.map(({ name }) => name), hosts, ...basis };
}
