/** Drains and rebalancing plans as text for people. */

import type { DrainView, RebalancePlanView } from '@n3x/core/api/move-routes';
import type { HostView } from '@n3x/core/api/schemas';
import { firstFew } from '@n3x/core/base/first-few';
import { formatAge } from '../sdk/texts/age.ts';
import { printable } from '../sdk/texts/printable.ts';
import type { Paint, Tone } from '../terminal/terminal.ts';
import { type Column, renderTable } from './table.ts';

type DrainedVm = DrainView['vms'][number];

const TONES: Readonly<Record<DrainedVm['state'], Tone>> = { moving: 'busy', waiting: 'faint', stuck: 'bad' };

/** The progress of a drain, in a cell: `draining 3/10`. */
export function drainCell({ drain, vms }: Pick<HostView, 'drain' | 'vms'>, paint: Paint): string | undefined {
  if (drain === undefined) return undefined;
  const moved = `${Math.max(0, drain.total - vms)}/${drain.total}`;
  switch (drain.outcome) {
    case undefined:
      return paint('busy', `${drain.mode === 'drain' ? 'draining' : 'evacuating'} ${moved}`);
    case 'drained':
      return paint('good', 'drained');
    case 'stuck':
      return paint('bad', `stuck ${moved}`);
    case 'expired':
      return paint('bad', `expired ${moved}`);
  }
}

/** The progress of a drain in one line: `3 of 10 moved, 2 moving, 4 waiting, 1 stuck`. */
export function drainLine(view: DrainView): string {
  const total = view.drain?.total ?? view.vms.length;
  const parts = [`${view.moved} of ${total} moved`];
  if (view.moving > 0) parts.push(`${view.moving} moving`);
  if (view.waiting > 0) parts.push(`${view.waiting} waiting`);
  if (view.stuck > 0) parts.push(`${view.stuck} stuck`);
  const note = view.drain?.outcome === undefined ? view.drain?.message : undefined;
  const inGrace = view.vms.filter((vm) => vm.inGrace === true).length;
  const grace = `; ${inGrace} may still run there and wait${inGrace === 1 ? 's' : ''} for --host-loss-grace, unless you evacuate with --host-is-off`;
  return `${parts.join(', ')}${note === undefined ? '' : `; ${printable(note)}`}${inGrace === 0 ? '' : grace}`;
}

/** A note about detached volumes on a drained host. Empty if there are none. */
export function volumesLeftText({ volumes }: DrainView): string {
  if (volumes.length === 0) return '';
  const [word, pronoun] = volumes.length === 1 ? ['detached volume stays', 'it'] : ['detached volumes stay', 'them'];
  return `${volumes.length} ${word} on the host (${firstFew(volumes, 8)}); to move ${pronoun}: n3xctl volume move\n`;
}

/** Lists the VMs that are still on the host, one per line, with the reason. */
export function stayingText(view: DrainView): string {
  return view.vms.map((vm) => `  ${vm.name}: ${printable(vm.text)}\n`).join('');
}

/** What `host show` says of a drain. */
export function drainFields(host: HostView, nowMs: number): (readonly [string, string | undefined])[] {
  const { drain } = host;
  if (drain === undefined) return [];
  const moved = Math.max(0, drain.total - host.vms);
  const how = drain.mode === 'drain' ? `at most ${drain.parallel} at a time` : 'all at once';
  const word = drain.outcome ?? (drain.mode === 'drain' ? 'draining' : 'evacuating');
  const deadlineText = drain.deadlineMs === undefined ? undefined : formatDeadline(drain.deadlineMs, nowMs);
  return [
    ['Drain', `${word}, ${moved} of ${drain.total} moved, ${how}, for ${formatAge(drain.startedAtMs, nowMs)}`],
    ['Deadline', deadlineText],
    ['Drain says', drain.message === undefined ? undefined : printable(drain.message)],
  ];
}

function formatDeadline(deadlineMs: number, nowMs: number): string {
  return deadlineMs > nowMs ? `in ${formatAge(nowMs, deadlineMs)}` : `${formatAge(deadlineMs, nowMs)} ago`;
}

function columns(paint: Paint): Column<DrainedVm>[] {
  return [
    { head: 'VM', cell: ({ name }) => name },
    { head: 'STATE', cell: ({ state }) => paint(TONES[state], state) },
    { head: 'TO', cell: ({ to }) => to ?? '-' },
    { head: 'WHY', cell: ({ text }) => printable(text) },
  ];
}

/** The VMs that are still on a host which is drained. */
export function drainTable(view: DrainView, paint: Paint): string {
  return view.vms.length === 0 ? '' : renderTable(columns(paint), view.vms, false);
}

type PlannedMove = RebalancePlanView['moves'][number];

const PLAN_COLUMNS: readonly Column<PlannedMove>[] = [
  { head: 'VM', cell: ({ name }) => name },
  { head: 'FROM', cell: ({ from }) => from },
  { head: 'TO', cell: ({ to }) => to },
  { head: 'GAIN', cell: ({ gain }) => gain.toFixed(1) },
];

/** Formats a rebalancing plan as a table. GAIN is how many points the new host scores higher. */
export function planText(plan: RebalancePlanView): string {
  const consideredText = `${plan.considered} VM${plan.considered === 1 ? '' : 's'} considered`;
  if (plan.moves.length === 0) return `nothing to move: no VM would run better elsewhere (${consideredText})\n`;
  return renderTable(PLAN_COLUMNS, plan.moves, false);
}
