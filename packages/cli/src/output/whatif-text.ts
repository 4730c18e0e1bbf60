/**
 * Formats the answer of `whatif` for people. The answer predicts what a failure or an operation would do to the VMs,
 * usually from several simulated runs.
 */
import type { VmAnswer, WhatifAnswer } from '@n3x/core/api/whatif';
import { rangeText } from '@n3x/core/base/time-range';
import { formatAge } from '../sdk/texts/age.ts';
import { printable } from '../sdk/texts/printable.ts';
import { buildsWarning, runnerText } from '../sdk/texts/standby-text.ts';
import type { Paint } from '../terminal/terminal.ts';
import { section } from './system-text.ts';
import { type Column, renderTable } from './table.ts';

/** Maximum number of VMs in one list without `-o wide`. */
const SHOWN_VMS_MAX = 20;

const COLUMNS: readonly Column<VmAnswer>[] = [
  { head: 'VM', cell: ({ name }) => name },
  { head: 'FROM', cell: ({ from }) => from },
  { head: 'TO', cell: ({ hosts }) => hosts.join(' or ') },
  {
    head: 'DOWN FOR',
    cell: ({ downMs, unknown, isLive }) =>
      // `unknown` lists the steps of unknown duration, such as a build, which add to the downtime.
      isLive ? 'migrates live' : downMs === null ? '' : [rangeText(downMs), ...unknown].join(' + '),
  },
  { head: 'RUNNER', cell: runnerText },
  { head: 'NOTE', cell: ({ message }) => message },
];

/** The VMs that would be down, or would block a drain. */
export function strandedVms({ vms }: WhatifAnswer): VmAnswer[] {
  return vms.filter(({ outcome }) => outcome === 'down' || outcome === 'stays');
}

/** The lines of a table of VMs, without its empty columns. */
function tableLines(vms: readonly VmAnswer[]): string[] {
  const filled = COLUMNS.filter(({ cell }) => vms.some((vm) => cell(vm) !== ''));
  return vms.length === 0 ? [] : renderTable(filled, vms, false).trimEnd().split('\n');
}

/** Says what the answer is based on: the method, the number of runs, and the age of the state. */
function basisText({ method, runs, violations, index, atMs }: WhatifAnswer, nowMs: number): string {
  const state = `The state is from index ${index}, ${formatAge(atMs, nowMs)} ago.`;
  if (method === 'scheduler') return `Only the scheduler has answered, so there are no times. ${state}`;
  const fewRunsNote = runs < 10 ? ' So few runs may miss an outcome: raise --runs or --time.' : '';
  return `${violations.length || 'None'} of ${runs} simulated runs broke a rule. ${state}${fewRunsNote}`;
}

/**
 * Formats the answer: the verdict, the VMs that would not run again, the other VMs, where quorum or capacity would be
 * tight afterwards, and the assumptions. `condition` completes the sentence "If ...".
 */
export function whatifText(
  condition: string,
  answer: WhatifAnswer,
  paint: Paint,
  nowMs: number,
  wide: boolean,
): string {
  const runsNote = (runs: number) => (runs === answer.runs || runs === 0 ? '' : ` (${runs} of ${answer.runs} runs)`);
  const reasonLines = (vms: readonly VmAnswer[]) =>
    vms.flatMap((vm) => [`${vm.name} ${vm.message}${runsNote(vm.runs)}`, `  remedy: ${vm.remedy}`]);
  // Formats the VMs that have one of the outcomes.
  const linesFor = (toLines: typeof tableLines, ...outcomes: (VmAnswer['outcome'] | 'rests')[]): string[] => {
    const vms = answer.vms.filter(({ outcome, isStopped }) =>
      outcomes.includes(isStopped && outcome === 'moves' ? 'rests' : outcome),
    );
    return wide || vms.length <= SHOWN_VMS_MAX
      ? toLines(vms)
      : [...toLines(vms.slice(0, SHOWN_VMS_MAX)), 'and more: see -o wide'];
  };
  return [
    `${paint(answer.ok ? 'good' : 'bad', printable(`If ${condition}, ${answer.summary}.`))}\n`,
    section('Endings', answer.endings.length < 2 ? [] : answer.endings.map(({ text, runs }) => text + runsNote(runs))),
    section(
      'Broken rules (please report this bug)',
      answer.violations.map(({ seed, rule, message }) => `seed ${seed}: ${rule}: ${message}`),
    ),
    section('Down', linesFor(reasonLines, 'down')),
    section('Cannot leave', linesFor(reasonLines, 'stays')),
    section('Running again', linesFor(tableLines, 'moves', 'restarts')),
    section('Can start elsewhere', linesFor(tableLines, 'rests')),
    section(
      'Kept volumes that stay',
      (answer.volumes ?? []).map(({ uid, name, formerVm }) => `${uid} ${formerVm}/${name}`),
    ),
    section('Not ready', [buildsWarning(answer.vms) ?? []].flat()),
    section('Tight afterwards', answer.tight),
    section('Assumed', answer.assumed),
    `\n${basisText(answer, nowMs)}\n`,
  ].join('');
}
