/** Rollouts as text for people. */
import type { RolloutDetail, RolloutHostView, RolloutView } from '@n3x/core/api/rollout-routes';
import { countText } from '@n3x/core/base/count-text';
import { formatAge, formatPast, formatSpan, formatTime } from '../sdk/texts/age.ts';
import { printable } from '../sdk/texts/printable.ts';
import { checkText } from '../sdk/texts/rollout-check.ts';
import type { Paint, Tone } from '../terminal/terminal.ts';
import { type Column, renderFields, renderTable } from './table.ts';

const STATE_TONES: Readonly<Record<RolloutView['state'], Tone>> = {
  planned: 'faint',
  running: 'busy',
  paused: 'bad',
  stopping: 'busy',
  returning: 'busy',
  done: 'good',
  aborted: 'bad',
};
const STEP_TONES: Readonly<Record<RolloutHostView['step'], Tone>> = {
  building: 'busy',
  ready: 'faint',
  draining: 'busy',
  switching: 'busy',
  keeping: 'busy',
  updated: 'good',
  unchanged: 'good',
  tried: 'good',
  returned: 'bad',
  failed: 'bad',
  skipped: 'faint',
};

/** How many hosts have each step: `1 updated, 2 ready`. */
export function stepsText({ steps }: Pick<RolloutView, 'steps'>): string {
  return Object.entries(steps)
    .map(([step, count]) => `${count} ${step}`)
    .join(', ');
}

/** The rollout in one line, after a change: `rollout r12: started (3 hosts: 3 building)`. */
export function rolloutLine(rollout: RolloutView, done: string): string {
  const why = rollout.waitsFor === '' ? '' : `: ${printable(rollout.waitsFor)}`;
  return `rollout ${rollout.name}: ${done} (${countText(rollout.total, 'host')}: ${stepsText(rollout)})${why}\n`;
}

function actionText({ spec }: RolloutView): string {
  if (spec.action === 'reboot') return 'reboot only';
  return `${spec.action === 'test' ? 'try' : 'switch to'} ${printable(spec.flake ?? '')}`;
}

/** The revision that the hosts build. Undefined while it is unknown, and when the flake itself names it. */
function revisionText({ locked, spec }: RolloutView): string | undefined {
  if (locked === undefined || locked === spec.flake) return undefined;
  // A commit identifies the revision, so drop the redundant `narHash`, `lastModified` and `revCount`.
  const isCommit = /[/=][0-9a-f]{40}(?:[?&]|$)/.test(locked);
  const text = isCommit ? locked.replace(/(?<=[?&])(?:narHash|lastModified|revCount)=[^&]*&?/g, '') : locked;
  return printable(text.replace(/[?&]$/, ''));
}

function spanText(seconds: number): string {
  return formatSpan(seconds * 1000);
}

/** Formats `--max-unavailable`, which is a number of hosts or a percentage. */
function hostCount(share: RolloutView['spec']['maxUnavailable']): string {
  return typeof share === 'number' ? countText(share, 'host') : `${share} of the hosts`;
}

/** Whether the rollout is over. */
export function isOver({ state }: Pick<RolloutView, 'state'>): boolean {
  return state === 'done' || state === 'aborted';
}

function historyColumns(paint: Paint, nowMs: number): Column<RolloutView>[] {
  return [
    { head: 'NAME', cell: ({ name }) => name },
    { head: 'STATE', cell: ({ state }) => paint(STATE_TONES[state], state) },
    { head: 'HOSTS', cell: stepsText },
    { head: 'AGE', cell: ({ createdAtMs }) => formatAge(createdAtMs, nowMs) },
    {
      head: 'TOOK',
      cell: ({ createdAtMs, finishedAtMs }) =>
        finishedAtMs === undefined ? '-' : formatSpan(finishedAtMs - createdAtMs),
    },
    { head: 'ACTION', cell: actionText },
    { head: 'CANARY', wide: true, cell: ({ spec }) => String(spec.canary) },
    { head: 'MAX AWAY', wide: true, cell: ({ spec }) => String(spec.maxUnavailable) },
    { head: 'SOAK', wide: true, cell: ({ spec }) => spanText(spec.soakSeconds) },
    { head: 'WAITS FOR', cell: ({ waitsFor }) => printable(waitsFor) || '-' },
  ];
}

export function rolloutTable(rollouts: readonly RolloutView[], paint: Paint, nowMs: number, wide: boolean): string {
  return renderTable(historyColumns(paint, nowMs), rollouts, wide);
}

/** The label of a host's system and the start of its hash, from its path: `25.11.1 (3fk2a9x)`. */
function systemText(host: string, path: string | undefined): string {
  if (path === undefined) return '-';
  const [, hash = '', name = ''] = /^\/nix\/store\/(\w{7})\w*-(.*)$/.exec(path) ?? [];
  const prefix = `nixos-system-${host}-`;
  return hash === '' ? path : `${name.startsWith(prefix) ? name.slice(prefix.length) : name} (${hash})`;
}

/** Why a host has its step, or why its turn has not come. */
function whyText({ message, waitsFor }: RolloutHostView): string {
  return printable(message === '' ? waitsFor : message);
}

function hostColumns(paint: Paint, nowMs: number): Column<RolloutHostView>[] {
  return [
    { head: 'HOST', cell: ({ host }) => host },
    { head: 'STEP', cell: ({ step }) => paint(STEP_TONES[step], step) },
    { head: 'FOR', cell: ({ sinceMs }) => formatAge(sinceMs, nowMs) },
    { head: 'HOW', cell: ({ way }) => way ?? '-' },
    { head: 'FROM', cell: ({ host, from }) => systemText(host, from) },
    { head: 'TO', cell: ({ host, to }) => systemText(host, to) },
    { head: 'PATH', wide: true, cell: ({ to }) => to ?? '-' },
    { head: 'WHY', cell: (host) => whyText(host) || '-' },
  ];
}

/** A host with its new step, in one line. */
export function hostLine(host: RolloutHostView, paint: Paint): string {
  const why = whyText(host);
  return `${formatTime(host.sinceMs)}  ${host.host}: ${paint(STEP_TONES[host.step], host.step)}${why === '' ? '' : `: ${why}`}\n`;
}

export function rolloutHostTable({ hosts }: RolloutDetail, paint: Paint, nowMs: number, wide: boolean): string {
  return renderTable(hostColumns(paint, nowMs), hosts, wide);
}

function lockText({ lock, lockSlots }: RolloutView['spec']): string | undefined {
  if (lock === undefined || lockSlots === undefined) return lock;
  return `${lock}, with ${countText(lockSlots, 'slot')}`;
}

/** The rules of a rollout, for `status` and `plan`. */
function ruleFields({ spec }: RolloutView): (readonly [string, string | undefined])[] {
  const { canary, maxUnavailable, soakSeconds, timeoutSeconds, drainSeconds } = spec;
  const first = canary === 0 ? '' : `${countText(canary, 'host')} first, `;
  return [
    ['Pace', `${first}at most ${hostCount(maxUnavailable)} at a time, soak time ${spanText(soakSeconds)}`],
    ['Time for a host', `${spanText(timeoutSeconds)}, then it rolls back to its previous system`],
    ['Health checks', spec.checks.map(checkText).map(printable).join(', ')],
    [
      'VMs',
      drainSeconds === 0
        ? 'stay on a host that reboots'
        : `have ${spanText(drainSeconds)} to leave a host that reboots`,
    ],
    ['Lock', lockText(spec)],
    ['Unreachable hosts', spec.offline === 'skip' ? 'are skipped' : 'are waited for'],
  ];
}

/** What the reboots of a plan mean for running VMs. */
function guestsText({ hosts }: RolloutDetail): string {
  const vmNames = (way: 'live' | 'restart'): string =>
    hosts
      .flatMap(({ guests }) => guests?.[way] ?? [])
      .sort()
      .join(', ');
  const live = vmNames('live');
  const restart = vmNames('restart');
  const reboots = hosts.filter(({ way }) => way === 'reboot');
  // A very large plan lists the guests only for its first hosts.
  const unexamined = reboots.filter(({ guests }) => guests === undefined).length;
  return live + restart === ''
    ? ''
    : `\n${renderFields([
        ['VMs that migrate live', live],
        ['VMs that restart', restart],
        [
          'Not examined',
          unexamined === 0
            ? undefined
            : `the VMs on ${unexamined} of ${reboots.length} hosts: plan fewer hosts to see them`,
        ],
      ])}`;
}

/** Everything about one rollout. */
export function rolloutDetails(rollout: RolloutDetail, paint: Paint, nowMs: number, wide: boolean): string {
  const { state, createdAtMs, finishedAtMs } = rollout;
  const fields = renderFields([
    ['Name', rollout.name],
    ['State', `${paint(STATE_TONES[state], state)}${rollout.message === '' ? '' : `: ${printable(rollout.message)}`}`],
    ['Waits for', printable(rollout.waitsFor)],
    ['Action', actionText(rollout)],
    ['Revision', revisionText(rollout)],
    ['Hosts', isOver(rollout) ? undefined : stepsText(rollout)],
    ...ruleFields(rollout),
    ['Created', formatPast(createdAtMs, nowMs)],
    ['Ended', finishedAtMs === undefined ? undefined : formatTime(finishedAtMs)],
  ]);
  return `${fields}\n${rolloutHostTable(rollout, paint, nowMs, wide)}${guestsText(rollout)}`;
}

/** What changes on which hosts. Hosts with the same changes share a paragraph. */
function changesText({ hosts }: RolloutDetail): string {
  const byText = new Map<string, string[]>();
  for (const { host, changes } of hosts) {
    if (changes !== undefined) byText.set(changes, [...(byText.get(changes) ?? []), host]);
  }
  return [...byText]
    .map(([text, names]) => {
      const lines = text.split(/\n|; /).filter((line) => line.trim() !== '');
      return `\n${names.join(', ')}:\n${lines.map((line) => `  ${printable(line)}\n`).join('')}`;
    })
    .join('');
}

/** The order in which the hosts are updated: canaries first, and then the others. */
function orderFields({ hosts, spec }: RolloutDetail): (readonly [string, string])[] {
  const ready = hosts.filter(({ step }) => step === 'ready').map(({ host }) => host);
  const text = (names: readonly string[]) =>
    names.length < 2 ? names.join() : `${names.join(', ')}, at most ${hostCount(spec.maxUnavailable)} at a time`;
  const soak = spec.soakSeconds === 0 ? 'Then' : `${spanText(spec.soakSeconds)} later`;
  return [
    ['First', text(ready.slice(0, spec.canary))],
    [spec.canary === 0 ? 'Order' : soak, text(ready.slice(spec.canary))],
  ];
}

/**
 * Formats a plan: what would happen to each host, in which order, and how to start it. `canStart` is false if there was
 * nothing to do and the plan was dropped.
 */
export function planText(
  rollout: RolloutDetail,
  canStart: boolean,
  paint: Paint,
  nowMs: number,
  wide: boolean,
): string {
  const { name } = rollout;
  // Leave out the column FOR: how long a host has been ready says nothing about the plan.
  const columns = hostColumns(paint, nowMs).filter(({ head }) => head !== 'FOR');
  const table = `${renderTable(columns, rollout.hosts, wide)}${changesText(rollout)}${guestsText(rollout)}\n`;
  if (!canStart) return `${table}nothing to start: the plan was dropped\n`;
  const fields = renderFields([
    ['Revision', revisionText(rollout)],
    ...orderFields(rollout),
    ['Start it', `n3xctl rollout start ${name}`],
    ['Drop it', `n3xctl rollout abort ${name}`],
  ]);
  return table + fields;
}
