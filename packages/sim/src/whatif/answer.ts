/**
 * Answers a what-if question about a real cluster. It simulates the question with many seeds, each on a twin (a
 * simulated copy of the cluster), and summarises the runs.
 */

import { FORECAST_VMS_MAX } from '@n3x/core/api/forecast-routes';
import type { Question, Range, ShapedHost, VmAnswer, WhatifAnswer } from '@n3x/core/api/whatif';
import { runToEnd } from '@n3x/core/base/steps';
import { rangeText } from '@n3x/core/base/time-range';
import { forecastHost, loadAfterwards } from '@n3x/core/forecast/forecast';
import { snapshotOf } from '@n3x/core/forecast/sandbox';
import { runnerAfterLoss } from '@n3x/core/forecast/standby';
import { ASSUMED, restText, vmCountText } from '@n3x/core/forecast/views';
import { offlineNote } from '@n3x/core/machine/move/obstacles';
import { volumesToCopy } from '@n3x/core/machine/volume/volumes';
import { linkParamsOf, profileText } from '@n3x/core/model/host/link-profile';
import { Violation } from '../world/observer.ts';
import { CannotSimulateError, Run, type RunFate } from './run.ts';
import { type Ending, play, REBOOT_SECONDS, SHAPED_SECONDS, unfinishedRollouts } from './scenarios.ts';
import type { OriginalCluster } from './twin.ts';

/**
 * The result of one run. A *fate* is what became of one VM. `tight` has the warnings that quorum or capacity is tight
 * afterwards.
 */
interface RunSummary {
  readonly ending: Ending;
  readonly fates: readonly RunFate[];
  readonly tight: readonly string[];
}

/** The outcomes for a VM, the worst first. */
const OUTCOMES: readonly VmAnswer['outcome'][] = ['down', 'stays', 'moves', 'restarts'];
/** Maximum number of warnings that quorum or capacity is tight afterwards. */
const TIGHT_MAX = 16;

function byOutcome(a: Pick<VmAnswer, 'outcome'>, b: Pick<VmAnswer, 'outcome'>): number {
  return OUTCOMES.indexOf(a.outcome) - OUTCOMES.indexOf(b.outcome);
}

function rangeOf(values: readonly number[]): Range | null {
  return values.length === 0 ? null : [Math.floor(Math.min(...values)), Math.ceil(Math.max(...values))];
}

/** Counts how often each text occurs, the most frequent first. */
function tally(texts: readonly string[]): WhatifAnswer['endings'] {
  const groups = Map.groupBy(texts, (text) => text);
  return [...groups].map(([text, { length }]) => ({ text, runs: length })).sort((a, b) => b.runs - a.runs);
}

/** Returns the steps of a VM's downtime (copy, build, boot) whose duration the simulator does not know. */
function unknownSteps(
  { state, paces }: OriginalCluster,
  question: Question,
  { name, outcome }: RunFate,
  runner: VmAnswer['runner'],
): VmAnswer['unknown'] {
  const vm = state.vm(name);
  const pace = paces.get(name);
  // A guest that restarts under traffic shaping was only frozen, so it needs none of the steps.
  if (question.type === 'shaped' && outcome === 'restarts') return [];
  const isLoss = question.type === 'dies' || question.type === 'shaped';
  const failsOver = isLoss || (question.type === 'rollout' && question.lost !== undefined);
  const steps: VmAnswer['unknown'] = [];
  if (runner === 'copies') steps.push('copy');
  else if (failsOver && runner !== 'ready' && pace?.buildMs === undefined) steps.push('build');
  if (!isLoss && outcome === 'moves' && vm && volumesToCopy(vm, 0).length > 0) steps.push('copy');
  if (pace?.bootMs === undefined) steps.push('boot');
  return [...new Set(steps)];
}

/**
 * Returns the worst case of how a dead host's VM gets its runner: by building it, by copying it, or because it is
 * ready. This uses the real cluster's state, because the simulated hosts hold no runners, and the simulated leader
 * chooses other standby hosts after the failover.
 */
function runnerOf({ state }: OriginalCluster, fates: readonly RunFate[]): VmAnswer['runner'] {
  const sources = fates.flatMap(({ name, to, runner }) => {
    const vm = state.vm(name);
    const host = state.hostByName(to);
    return runner === undefined || vm === undefined || host === undefined ? [] : [runnerAfterLoss(state, vm, host)];
  });
  return (['builds', 'copies', 'ready'] as const).find((way) => sources.includes(way));
}

/** Whether the question is about planned maintenance, in which no host is lost. */
function isPlanned(question: Question): boolean {
  return question.type === 'drains' || (question.type === 'rollout' && question.lost === undefined);
}

/**
 * For planned maintenance, returns a note on why the VM migrates offline instead of live. Empty if there is no such
 * note.
 */
function noteOf({ state }: OriginalCluster, question: Question, fates: readonly RunFate[]): string {
  const moves = isPlanned(question) ? fates.filter(({ outcome }) => outcome === 'moves') : [];
  return moves.map(({ name, to }) => offlineNote(state, state.vm(name), state.hostByName(to))).find(Boolean) ?? '';
}

/**
 * Combines each VM's fates in all runs into one answer, which reports the worst outcome. Sorts the worst answers first.
 */
function vmAnswers(original: OriginalCluster, question: Question, results: readonly RunSummary[]): VmAnswer[] {
  const answers: VmAnswer[] = [];
  for (const fates of Map.groupBy(
    results.flatMap(({ fates }) => fates),
    ({ name }) => name,
  ).values()) {
    const [worst] = fates.sort(byOutcome);
    if (worst === undefined) continue;
    const { to: _to, runner: _runner, isLive: _isLive, ...fate } = worst;
    const runningAgain = fates.filter(({ to }) => to !== null);
    const runner = runnerOf(original, runningAgain);
    answers.push({
      ...fate,
      message: fate.message || noteOf(original, question, fates),
      ...(runner === undefined ? {} : { runner }),
      runs: fates.filter(({ outcome }) => outcome === worst.outcome).length,
      hosts: tally(runningAgain.flatMap(({ to }) => to ?? [])).map(({ text }) => text),
      downMs: rangeOf(runningAgain.map(({ downMs }) => downMs)),
      unknown: runningAgain[0] === undefined ? [] : unknownSteps(original, question, runningAgain[0], runner),
      ...(fates.every(({ isLive }) => isLive) && { isLive: true, downMs: null, unknown: [] }),
    });
  }
  return answers.sort((a, b) => byOutcome(a, b) || (a.name < b.name ? -1 : 1));
}

function runsAgain({ outcome }: VmAnswer): boolean {
  return outcome === 'moves' || outcome === 'restarts';
}

/** Builds the one-line summary. It names the most frequent bad ending, or the most frequent ending if none is bad. */
function summaryOf(results: readonly RunSummary[], vms: readonly VmAnswer[]): string {
  const endings = results.map(({ ending }) => ending);
  const bad = endings.filter(({ ok }) => !ok);
  const [first] = tally((bad.length > 0 ? bad : endings).map(({ text }) => text));
  if (first === undefined) return 'every run broke a rule';
  const tookRange = rangeOf(endings.flatMap(({ text, tookMs }) => (text === first.text ? (tookMs ?? []) : [])));
  const share = first.runs === results.length ? '' : `in ${first.runs} of ${results.length} runs `;
  const ending = `${share}${first.text}${tookRange === null ? '' : ` in ${rangeText(tookRange)}`}`;
  if (vms.every(({ isLive }) => isLive)) return `${ending}; no VM is interrupted`;
  const runningAgain = vms.filter(runsAgain);
  const downRange = rangeOf(runningAgain.flatMap(({ downMs }) => downMs ?? []));
  const unknown = [...new Set(runningAgain.flatMap((vm) => vm.unknown))];
  const unknownNote =
    unknown.length === 0 ? '' : `, plus an unknown time to ${new Intl.ListFormat('en-GB').format(unknown)}`;
  const verb = vms.some(({ outcome }) => outcome === 'stays') ? 'move and run' : 'run';
  return `${ending}; ${runningAgain.length} of ${vmCountText(vms.length)} would ${verb} again${downRange === null ? '' : ` within ${rangeText(downRange)}`}${unknownNote}`;
}

/**
 * What a host's death or drain does to its stopped VMs and kept volumes. They have no downtime to measure, so the
 * scheduler answers.
 */
function atRest(
  { state, atMs }: OriginalCluster,
  question: Question,
): Pick<WhatifAnswer, 'vms' | 'volumes' | 'summary'> {
  const event = question.type === 'drains' ? 'drains' : 'dies';
  const name = question.type === 'rollout' ? question.lost : question.type === event ? question.host : undefined;
  const host = name === undefined ? undefined : state.hostByName(name);
  if (host === undefined) return { vms: [], summary: '' };
  const forecast = runToEnd(forecastHost(snapshotOf(state, atMs), host, event));
  const vms = forecast.vms
    .filter(({ isStopped }) => isStopped)
    .map(({ to, ...fate }) => ({ ...fate, runs: 0, hosts: to === null ? [] : [to], downMs: null, unknown: [] }));
  const volumes = forecast.volumes.slice(0, FORECAST_VMS_MAX);
  return { vms, volumes, summary: restText(event, vms, forecast.volumes.length) };
}

/** Lists what the simulation assumes, for the user to read with the answer. */
function assumptions({ state }: OriginalCluster, question: Question, shapes: readonly ShapedHost[]): string[] {
  const assumed = [...ASSUMED, 'A build or boot takes from half to twice as long as in the events of that VM'];
  if (question.type !== 'dies') assumed.push('A guest shuts down within 2 s');
  if (isPlanned(question)) assumed.push('A live migration takes a few seconds');
  if (question.type === 'updates') assumed.push('A new build differs from the running one');
  if (question.type === 'rollout') {
    if ([...state.hosts()].some(({ netboot }) => netboot !== undefined))
      assumed.push('Netboot hosts behave like the others. In fact they always reboot, and wait for their boot servers');
    assumed.push(
      `Each new system builds in seconds and passes its checks. A reboot takes ${REBOOT_SECONDS.join(' to ')} s`,
    );
    if (question.request?.flake !== undefined) {
      assumed.push(question.live ? 'No host needs a reboot' : 'Every host needs a reboot. If none does, add --live');
    }
    if (question.lost !== undefined)
      assumed.push(`${question.lost} dies at another moment in each run, and never returns`);
  }
  if (question.type !== 'rollout' || question.request !== undefined) {
    for (const { name } of unfinishedRollouts(state)) assumed.push(`The unfinished rollout ${name} does not go on`);
  }
  const shapedHosts = question.type === 'shaped' ? [...shapes, question] : shapes;
  for (const { host, profile } of shapedHosts)
    assumed.push(`${host} is behind the link ${profileText(profile, linkParamsOf(state.cluster, profile))}`);
  if (question.type === 'shaped') assumed.push(`The shaping of ${question.host} ends after ${SHAPED_SECONDS} s`);
  if (shapedHosts.length > 0) assumed.push('Shaped links carry only the messages of n3xd, and lose whole messages');
  return [
    ...assumed,
    `${shapedHosts.length > 0 ? 'Otherwise hosts' : 'Hosts'} are on one switch, with default timeouts`,
    'Not simulated: guests, disk speed, bandwidth, people',
  ];
}

/**
 * Simulates the question with the seeds from 1 to `runs`. `isLate` receives the number of finished runs, and ends the
 * simulation by returning true. Throws {@link CannotSimulateError} if no run has finished by then, and `N3xError` if
 * the cluster refuses the operation.
 */
export function answer(
  original: OriginalCluster,
  question: Question,
  runs: number,
  isLate: (done: number) => boolean = () => false,
  shapes: readonly ShapedHost[] = [],
): WhatifAnswer {
  const results: RunSummary[] = [];
  const violations: WhatifAnswer['violations'] = [];
  const timeoutError = new CannotSimulateError('no run finished in time: raise --time');
  for (let seed = 1; seed <= runs; seed++) {
    try {
      const run = new Run(original, seed, () => {
        if (isLate(seed - 1)) throw timeoutError;
      });
      for (const one of shapes) run.shape(one);
      const ending = play(run, question);
      const fates = run.fates();
      results.push({ ending, fates, tight: run.hasLostQuorum ? [] : loadAfterwards(run.state, fates).tight });
    } catch (error) {
      if (error === timeoutError && seed > 1) break;
      if (!(error instanceof Violation)) throw error;
      violations.push({ seed, rule: error.rule, message: error.message });
    }
  }
  const running = vmAnswers(original, question, results);
  const rest = atRest(original, question);
  const vms = [...running, ...rest.vms].sort(byOutcome);
  const tight = tally(results.flatMap((result) => result.tight)).slice(0, TIGHT_MAX);
  return {
    ...rest,
    summary: summaryOf(results, running) + rest.summary,
    ok: violations.length === 0 && results.every(({ ending }) => ending.ok) && vms.every(runsAgain),
    endings: tally(results.map(({ ending }) => ending.text)),
    vms: vms.slice(0, FORECAST_VMS_MAX),
    tight: tight.map(({ text, runs }) =>
      runs === results.length ? text : `${text}, in ${runs} of ${results.length} runs`,
    ),
    assumed: assumptions(original, question, shapes),
    method: 'simulator',
    runs: results.length + violations.length,
    violations,
    index: original.state.index,
    atMs: original.atMs,
  };
}
