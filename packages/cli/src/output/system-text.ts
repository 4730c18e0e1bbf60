/** The NixOS systems of hosts as text for people. */
import type { GenerationsView, HostDrift, SystemDifferences } from '@n3x/core/api/host-system-routes';
import { formatTime } from '../sdk/texts/age.ts';
import { printable } from '../sdk/texts/printable.ts';
import type { Paint } from '../terminal/terminal.ts';
import { type Column, renderFields, renderTable } from './table.ts';

type Generation = GenerationsView['items'][number];

function statusCell({ running, booted, bootDefault }: Generation, paint: Paint): string {
  const words = [running && 'running', booted && 'booted', bootDefault && 'boot default'].filter(
    (word) => word !== false,
  );
  return words.length === 0 ? '-' : paint(running ? 'good' : 'busy', words.join(', '));
}

/** The table of a host's NixOS generations. Also names its running or booted system if that is not one of them. */
export function generationTable(answer: GenerationsView, paint: Paint, wide: boolean): string {
  const { host, items, running, booted } = answer;
  const columns: Column<Generation>[] = [
    { head: 'GENERATION', cell: ({ generation }) => String(generation) },
    { head: 'DATE', cell: ({ createdAtMs }) => formatTime(createdAtMs) },
    { head: 'VERSION', cell: ({ version }) => printable(version) },
    { head: 'KERNEL', cell: ({ kernel }) => printable(kernel ?? '-') },
    { head: 'IS', cell: (one) => statusCell(one, paint) },
    { head: 'PATH', wide: true, cell: ({ path }) => path },
  ];
  const nonGenerationNotes = [
    items.some((one) => one.running) ? '' : `${host} runs ${running.path}, which is not a generation\n`,
    items.some((one) => one.booted) ? '' : `${host} has booted ${booted.path}, which is not a generation\n`,
  ];
  return renderTable(columns, items, wide) + nonGenerationNotes.join('');
}

/** Indented lines under a heading. Empty when there are none. */
export function section(head: string, lines: readonly string[]): string {
  return lines.length === 0 ? '' : `\n${head}:\n${lines.map((line) => `  ${printable(line)}\n`).join('')}`;
}

/** What differs between two systems. */
export function differencesText(found: SystemDifferences): string {
  const { from, to, flake, reboot, units, packages } = found;
  const fields = renderFields([
    ['From', `${printable(from.version)}  ${from.path}`],
    ['To', `${printable(to.version)}  ${to.path}`],
    ['Flake', printable(flake ?? '')],
    ['Reboot', reboot.length === 0 ? 'not needed' : `needed: ${printable(reboot.join(', '))}`],
  ]);
  if (from.path === to.path) return `${fields}\nno differences\n`;
  const lists = section('Units', units) + section('Packages', packages);
  return fields + (lists === '' ? '\nonly files differ, no units or packages\n' : lists);
}

type Row = HostDrift | { readonly host: string; readonly problem: string };

/** The findings about a host, one line each. */
function findings(row: Row, paint: Paint): string[] {
  const items = 'items' in row ? row.items.map(({ message }) => paint('busy', printable(message))) : [];
  const problem = row.problem === '' ? [] : [paint('bad', printable(row.problem))];
  return [...items, ...problem];
}

/** The table of `host drift`: how each host differs from its intended system. */
export function driftTable(rows: readonly Row[], paint: Paint, wide: boolean): string {
  const lines = rows.flatMap((row) => {
    const all = findings(row, paint);
    const isCompared = 'items' in row && row.flake !== null;
    const noFindingsText = isCompared
      ? paint('good', 'no drift')
      : paint('bad', 'not compared: no rollout says which flake it belongs to, so name it with --flake');
    const shown = all.length === 0 ? [noFindingsText] : all;
    return shown.map((text, at) => ({ row, text, isFirst: at === 0 }));
  });
  const path = (row: Row, key: 'running' | 'wanted') => ('items' in row ? (row[key] ?? '-') : '-');
  return renderTable<(typeof lines)[number]>(
    [
      { head: 'HOST', cell: ({ row, isFirst }) => (isFirst ? row.host : '') },
      { head: 'DRIFT', cell: ({ text }) => text },
      { head: 'RUNNING', wide: true, cell: ({ row, isFirst }) => (isFirst ? path(row, 'running') : '') },
      { head: 'FLAKE SAYS', wide: true, cell: ({ row, isFirst }) => (isFirst ? path(row, 'wanted') : '') },
    ],
    lines,
    wide,
  );
}
