/**
 * Turns forecasts into API responses for one reader: adds counts and a summary, and omits the VMs that the reader may
 * not see.
 */

import {
  type Coverage,
  FORECAST_VMS_MAX,
  type HostCoverage,
  type HostEvent,
  type HostForecast,
  type VmFate,
} from '../api/forecast-routes.ts';
import type { VmAnswer } from '../api/whatif.ts';
import { hostNames } from '../control/voters-note.ts';
import type { Forecast } from './forecast.ts';

/** The state that an answer is about. */
type Basis = Pick<Coverage, 'index' | 'atMs' | 'stale'>;
/** Whether the reader may see a VM. */
type SeesVm = (vm: string) => boolean;

/** The assumptions of every forecast. */
export const ASSUMED = ['Nothing else fails or changes meanwhile', 'Every VM can build and boot'];

/** What each event does to a stopped VM that it does not strand, and to a kept volume. */
const REST_FATES = {
  dies: ['could still start', 'would be unreachable'],
  drains: ['would move', 'would stay'],
} as const;

function countText(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`;
}

/** `1 VM` or `2 VMs`. */
export function vmCountText(count: number): string {
  return countText(count, 'VM');
}

/** What becomes of the VMs that do not run and of the kept volumes, as the end of a summary. Empty without those. */
export function restText(
  event: HostEvent,
  vms: readonly Pick<VmAnswer, 'outcome' | 'isStopped'>[],
  volumes: number,
): string {
  const stopped = vms.filter(({ isStopped }) => isStopped);
  const moving = stopped.filter(({ outcome }) => outcome === 'moves').length;
  const [vmFate, volumeFate] = REST_FATES[event];
  return [
    stopped.length > 0 ? `; ${moving} of ${countText(stopped.length, 'stopped VM')} ${vmFate}` : '',
    volumes > 0 ? `; ${countText(volumes, 'kept volume')} ${volumeFate}` : '',
  ].join('');
}

function lostQuorumText({ reachable, voters }: Forecast['quorum']): string {
  return `the cluster has no quorum now, with ${reachable} of ${voters} voters reachable, so no VM can fail over or move`;
}

/** The summary without {@link restText}. `vms` are those that the reader sees. */
function summaryOf({ host, event, quorum, isDown }: Forecast, vms: readonly VmFate[]): string {
  if (quorum.isLost) return lostQuorumText(quorum);
  const running = vms.filter(({ isStopped }) => !isStopped);
  if (!quorum.holds)
    return `the cluster stops, with ${quorum.reachable} of ${quorum.voters} voters left; ${vmCountText(running.length)} would be down`;
  const moves = ({ outcome }: VmFate): boolean => outcome === 'moves';
  const movedText = `${running.filter(moves).length} of ${vmCountText(running.length)} would ${event === 'dies' ? 'run again' : 'move'}`;
  const runningText = running.length === 0 ? `no VM runs on ${host}` : movedText;
  if (event === 'dies') return `the cluster goes on; ${runningText}`;
  const stuck = isDown ? `gets stuck until ${host} is back` : 'gets stuck';
  return `the drain ${vms.every(moves) ? 'completes' : stuck}; ${runningText}`;
}

/** Summarises a forecast as a verdict, counts and one sentence. */
export function hostCoverageOf(forecast: Forecast, sees: SeesVm = () => true): HostCoverage {
  const counts = { total: 0, moves: 0, bound: 0, noRoom: 0, noQuorum: 0 };
  const vms = forecast.vms.filter(({ name }) => sees(name));
  for (const { outcome, reason } of vms) {
    counts.total += 1;
    if (outcome === 'moves') counts.moves += 1;
    else if (reason === 'NoRoom' || reason === 'Preempted') counts.noRoom += 1;
    else if (reason === 'NoQuorum') counts.noQuorum += 1;
    else counts.bound += 1;
  }
  const vmVerdict = counts.noRoom > 0 ? 'uncovered' : counts.bound > 0 ? 'bound' : 'covered';
  const verdict = forecast.quorum.holds ? vmVerdict : 'quorum';
  const volumes = forecast.volumes.filter(({ formerVm }) => sees(formerVm)).length;
  const rest = forecast.quorum.isLost ? '' : restText(forecast.event, vms, volumes);
  return { host: forecast.host, verdict, summary: summaryOf(forecast, vms) + rest, counts };
}

/** The answer about one host. */
export function forecastView(forecast: Forecast, basis: Basis, sees: SeesVm = () => true): HostForecast {
  const vms = forecast.vms
    .filter(({ name }) => sees(name))
    .sort((a, b) => Number(a.outcome === 'moves') - Number(b.outcome === 'moves'))
    .slice(0, FORECAST_VMS_MAX);
  const volumes = forecast.volumes.filter(({ formerVm }) => sees(formerVm)).slice(0, FORECAST_VMS_MAX);
  const { isDown: _, ...shown } = forecast;
  return { ...hostCoverageOf(forecast, sees), ...shown, vms, volumes, assumed: [...ASSUMED], ...basis };
}

/** The answer about all hosts. */
export function coverageView(forecasts: readonly Forecast[], basis: Basis, sees: SeesVm = () => true): Coverage {
  const hosts = forecasts.map((forecast) => hostCoverageOf(forecast, sees));
  const [first] = forecasts;
  if (first?.quorum.isLost) return { summary: lostQuorumText(first.quorum), uncovered: [], hosts, ...basis };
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
