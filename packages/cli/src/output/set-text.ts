/** Sets of VMs as text for people. */

import type { SetView } from '@n3x/core/api/set-routes';
import { formatAge, formatPast } from '../sdk/texts/age.ts';
import type { Followed } from '../sdk/texts/follow-changes.ts';
import { sourceText } from '../sdk/texts/guest-text.ts';
import { formatMemory } from '../sdk/texts/memory.ts';
import { printable } from '../sdk/texts/printable.ts';
import type { Paint, Tone } from '../terminal/terminal.ts';
import { followedText } from './follow-brief.ts';
import { type Column, renderFields, renderTable } from './table.ts';
import { PHASE_TONES } from './vm-text.ts';

const TONES: Readonly<Record<SetView['state'], Tone>> = {
  settled: 'good',
  stopped: 'faint',
  working: 'busy',
  failed: 'bad',
  deleting: 'faint',
};

/** One line after a change: the change and the present state. */
export function setLine(set: SetView, done: string): string {
  const why = set.waitsFor === '' ? '' : `: ${printable(set.waitsFor)}`;
  return `set ${set.name}: ${done} (${set.ready} of ${set.replicas} ready, ${set.updated} at revision ${set.current})${why}\n`;
}

function columns(paint: Paint, nowMs: number): Column<SetView>[] {
  return [
    { head: 'NAME', cell: (set) => set.name },
    { head: 'STATE', cell: (set) => paint(TONES[set.state], set.state) },
    { head: 'READY', cell: (set) => `${set.ready}/${set.replicas}` },
    { head: 'UPDATED', cell: (set) => `${set.updated}/${set.replicas}` },
    { head: 'REVISION', cell: (set) => String(set.current) },
    { head: 'AGE', cell: (set) => formatAge(set.createdAtMs, nowMs) },
    { head: 'MAX DOWN', wide: true, cell: (set) => String(set.maxUnavailable) },
    { head: 'ON FAILURE', wide: true, cell: (set) => set.onFailure },
    { head: 'SOURCE', wide: true, cell: (one) => sourceText(one.template.source) },
    { head: 'WAITS FOR', cell: (set) => printable(set.waitsFor) || '-' },
  ];
}

/** The list of sets as a table. */
export function setTable(sets: readonly SetView[], paint: Paint, nowMs: number, wide: boolean): string {
  return renderTable(columns(paint, nowMs), sets, wide);
}

type Member = SetView['members'][number];

function memberColumns(set: SetView, paint: Paint): Column<Member>[] {
  return [
    { head: 'NAME', cell: (vm) => vm.name },
    { head: 'PHASE', cell: (vm) => paint(PHASE_TONES[vm.phase], vm.deleting ? `${vm.phase} (deleting)` : vm.phase) },
    { head: 'HOST', cell: (vm) => vm.hostName ?? '-' },
    { head: 'REVISION', cell: (vm) => `${vm.revision}${vm.revision === set.current ? '' : ' (old)'}` },
    { head: 'AVAILABLE', cell: (vm) => (vm.available ? 'yes' : 'no') },
  ];
}

/** One set. `wide` adds its internals. */
export function setDetails(
  set: SetView & { readonly follow?: Followed },
  paint: Paint,
  nowMs: number,
  wide: boolean,
): string {
  const fields = renderFields([
    ['Name', set.name],
    ['State', paint(TONES[set.state], set.state)],
    ['Waits for', printable(set.waitsFor)],
    ['VMs', `${set.replicas} asked for, ${set.ready} ready, ${set.updated} updated, ${set.unavailable} unavailable`],
    ['Revision', `${set.current}${set.good === set.current ? '' : `, new VMs get ${set.good}`}`],
    ['Update', `at most ${set.maxUnavailable} unavailable at once, on failure ${set.onFailure}`],
    ['Source', sourceText(set.template.source)],
    ['Reached at', set.reachedAt?.join(', ')],
    ['Vcpu', String(set.template.vcpu)],
    ['Memory', formatMemory(set.template.memoryMib)],
    ['Generation', wide ? String(set.generation) : undefined],
    ['Collection', set.collection?.name],
    ['Follow', set.follow && followedText(set.follow, paint)],
    ['Created', formatPast(set.createdAtMs, nowMs)],
    ['UID', wide ? set.uid : undefined],
  ]);
  return set.members.length === 0 ? fields : `${fields}\n${renderTable(memberColumns(set, paint), set.members, false)}`;
}
