/**
 * Warnings, notification channels, and the state of a VM's copies (the kinds in `COPY_KINDS`, such as backups) as text
 * for people.
 */
import type { ChannelView } from '@n3x/core/api/notify-routes';
import type { VmView } from '@n3x/core/api/schemas';
import { COPY_KINDS, type CopyKind, isInFuture } from '@n3x/core/model/volume/copies';
import type { Warning } from '@n3x/core/model/warning/warning';
import { formatAge } from '../sdk/texts/age.ts';
import { printable } from '../sdk/texts/printable.ts';
import type { Paint } from '../terminal/terminal.ts';
import { exactSpan } from './replica-text.ts';
import { type Column, renderTable } from './table.ts';

/** The age of a VM's newest copy of one kind, and what is wrong with it: `3h`, `2d,late`, `21s,partial`. */
export function copyCell({ copies, backups }: VmView, kind: CopyKind, paint: Paint, nowMs: number): string {
  // `vm list --at` reports only the time of the last backup.
  const {
    atMs = kind === 'backup' ? backups?.good[0]?.atMs : undefined,
    isCurrent,
    state,
    isPartial,
    isUnknown,
  } = copies?.[kind] ?? {};
  if (atMs === undefined) return '-';
  // `atMs` is null if there is no copy yet. `isCurrent` means that the VM has not run since the copy.
  const age =
    atMs === null
      ? isUnknown
        ? 'unknown'
        : 'none'
      : isCurrent
        ? 'current'
        : isInFuture(atMs, nowMs)
          ? 'future'
          : formatAge(atMs, nowMs);
  const flaws = [(state === 'late' || state === 'failing') && state, isPartial && 'partial'].filter(Boolean);
  return flaws.length === 0 ? age : paint('bad', [age, ...flaws].join(','));
}

/** The problems with the mirrors and other copies of a VM. */
export function copyProblems({ copies, mirrorProblem }: VmView): { readonly code: string; readonly message: string }[] {
  const others = COPY_KINDS.flatMap((kind) => copies?.[kind]?.problem ?? []);
  return mirrorProblem === undefined ? others : [{ code: 'MirrorDegraded', message: mirrorProblem }, ...others];
}

/** The lines about copies in `vm show`. */
export function copyFields(vm: VmView, paint: Paint, nowMs: number): (readonly [string, string | undefined])[] {
  const kinds = COPY_KINDS.filter((kind) => vm.copies?.[kind] !== undefined);
  const kindTexts = kinds.map((kind) => {
    const { state, atMs, isUnknown } = vm.copies?.[kind] ?? {};
    const okRemark = atMs === null ? ` (the ${isUnknown ? 'next' : 'first'} is not due yet)` : ' (as asked)';
    const remark = state === 'ok' ? okRemark : state === 'unplanned' ? ' (no schedule)' : '';
    return `${kind} ${copyCell(vm, kind, paint, nowMs)}${remark}`;
  });
  return [
    ['Copies', kindTexts.join('; ')],
    ...copyProblems(vm).map(
      ({ code, message }) => ['Warning', paint('bad', `${code}: ${printable(message)}`)] as const,
    ),
  ];
}

/** A warning in one line. A warning with a `count` summarises several others, so the line names no object. */
export function warningText({ code, kind, name, message, count }: Warning): string {
  return printable(`${code}${count === undefined ? ` of ${kind} ${name}` : ''}: ${message}`);
}

/** Says how a channel's last delivery went. */
function resultText({ problem, last }: ChannelView, paint: Paint, nowMs: number): string {
  if (last === undefined) return 'nothing sent yet';
  const age = `${formatAge(last.atMs, nowMs)} ago`;
  return problem === null ? `delivered ${age}` : paint('bad', `failed ${age}: ${printable(problem)}`);
}

export function channelTable(channels: readonly ChannelView[], paint: Paint, nowMs: number, wide: boolean): string {
  const columns: Column<ChannelView>[] = [
    { head: 'NAME', cell: ({ name }) => name },
    { head: 'TYPE', cell: ({ settings }) => settings.type },
    { head: 'TO', cell: ({ settings }) => (settings.type === 'mail' ? settings.to.join(',') : settings.urlFile) },
    { head: 'AFTER', cell: ({ settings }) => exactSpan(settings.afterSeconds) },
    { head: 'OPEN', cell: ({ open }) => String(open) },
    { head: 'WAITING', cell: ({ waiting }) => String(waiting) },
    { head: 'AGE', wide: true, cell: ({ createdAtMs }) => formatAge(createdAtMs, nowMs) },
    { head: 'LAST MESSAGE', cell: (channel) => resultText(channel, paint, nowMs) },
  ];
  return renderTable(columns, channels, wide);
}
