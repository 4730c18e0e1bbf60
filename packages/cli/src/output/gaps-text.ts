/** Formats `vm gaps`: a table of what each VM has, and below it each gap with what closes it. */
import type { Ability, Gap, Standing, VmGaps } from '@n3x/core/api/gap-routes';
import { firstFew } from '@n3x/core/base/first-few';
import { printable } from '../sdk/texts/printable.ts';
import type { Paint, Tone } from '../terminal/terminal.ts';
import { type Column, renderTable } from './table.ts';

const ABILITIES: readonly Ability[] = ['updates', 'backups', 'moves', 'failover'];
const TONES: Readonly<Record<Standing['state'], Tone>> = {
  yes: 'good',
  partly: 'busy',
  no: 'bad',
  unneeded: 'faint',
  unknown: 'faint',
};
const WORDS: Readonly<Record<Standing['state'], string>> = {
  yes: 'yes',
  partly: 'partly',
  no: 'no',
  unneeded: '-',
  unknown: '?',
};
/** Maximum number of VMs that one paragraph names. */
const NAMED_MAX = 8;

function cell({ state, message }: Standing, paint: Paint): string {
  return `${paint(TONES[state], WORDS[state])}${message && ` (${printable(message)})`}`;
}

function listText(words: readonly string[]): string {
  return words.length < 2 ? words.join('') : `${words.slice(0, -1).join(', ')} and ${words.at(-1)}`;
}

interface NamedGap {
  readonly name: string;
  readonly gap: Gap;
}

/** One paragraph for gaps that differ at most in their lines and commands. */
function paragraph(group: readonly NamedGap[]): string[] {
  const [first] = group;
  if (first === undefined) return [];
  const { lacks, message, nix, advice } = first.gap;
  const names = [...new Set(group.map(({ name }) => name))];
  const lines = new Set(group.flatMap(({ gap }) => gap.nix?.lines ?? gap.commands ?? []));
  return [
    '',
    `${firstFew(names, NAMED_MAX)} ${names.length === 1 ? 'lacks' : 'lack'} ${listText(lacks)}, because ${message}.`,
    ...(nix ? [`  In ${nix.where}:`] : []),
    ...[...lines].map((line) => `    ${line}`),
    ...(advice ? [`  ${advice}`] : []),
  ];
}

/** The table and the gaps. What several VMs lack for one reason is said once. */
export function gapsText(vms: readonly VmGaps[], paint: Paint): string {
  const columns: Column<VmGaps>[] = [
    { head: 'NAME', cell: ({ name }) => name },
    ...ABILITIES.map((one) => ({ head: one.toUpperCase(), cell: (vm: VmGaps) => cell(vm[one], paint) })),
  ];
  const gaps = vms.flatMap(({ name, gaps }) => gaps.map((gap) => ({ name, gap })));
  const groups = Map.groupBy(gaps, ({ gap }) =>
    JSON.stringify([gap.code, gap.lacks, gap.message, gap.nix?.where, gap.advice]),
  );
  const lines = [...groups.values()].flatMap(paragraph);
  return `${renderTable(columns, vms, false)}${lines.map((line) => `${printable(line)}\n`).join('')}`;
}
