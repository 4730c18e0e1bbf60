/** The reference in `docs/reference/cli.md`, from the command tree. */
import { type Argument, Command, type Option } from 'commander';
import { withRolloutFlags } from '../commands/rollout/tree.ts';
import { VM_FLAG_GROUPS, VM_FLAGS } from '../sdk/requests/vm-flags.ts';
import { allVerbs, type FoundVerb } from './tree.ts';

const ROLLOUT_FLAGS = withRolloutFlags(new Command()).options;
/** Flags that several verbs have in common. They have one table each. */
const SHARED = [
  ['options of a VM', VM_FLAGS.map(({ long }) => long)],
  ['options of a rollout', ROLLOUT_FLAGS.map(({ long = '' }) => long)],
] as const;

/** A table in Markdown. */
export function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]) =>
    `|${cells.map((cell) => ` ${cell.replaceAll('|', '\\|')} |`.replace('  |', ' |')).join('')}`;
  return [line(head), `|${'---|'.repeat(head.length)}`, ...rows.map(line)].join('\n');
}

function argumentText(argument: Argument): string {
  const name = `${argument.name()}${argument.variadic ? '...' : ''}`;
  return argument.required ? `<${name}>` : `[${name}]`;
}

function flagText({ flags, mandatory }: Option): string {
  const long = flags.replace(/^-\w, /, '');
  return mandatory ? long : `[${long}]`;
}

function verbRow({ path, command, work }: FoundVerb): string[] {
  const shown = command.options.filter(
    ({ hidden, long }) => !hidden && long !== (work?.waits ? '--wait' : '--no-wait'),
  );
  const [title, shared] =
    SHARED.find(([, longs]) => longs.every((long) => shown.some((one) => one.long === long))) ?? [];
  const flags = shown.filter(({ long = '' }) => !shared?.includes(long)).map(flagText);
  // A command to run stands behind all flags.
  const isCommand = (argument: Argument) => argument.name() === 'command' && path.includes(' ');
  const own = command.registeredArguments.filter((one) => !isCommand(one)).map(argumentText);
  const run = command.usage().includes('[-- ') ? '[-- <command...>]' : '-- <command...>';
  const last = command.registeredArguments.some(isCommand) ? [run] : [];
  const more = title === undefined ? '' : ` and the [${title}](#${title.toLowerCase().replaceAll(' ', '-')})`;
  return [`\`${['n3xctl', path, ...own, ...flags, ...last].join(' ')}\`${more}`, command.description()];
}

function vmTable(): string {
  const rows = Object.entries(VM_FLAG_GROUPS).flatMap(([heading, flags]) => [
    ...(heading === 'Options:' ? [] : [[`**${heading.slice(0, -1)}**`, '', '']]),
    ...flags.map(({ usage, long, help, form, removes: [word] }) => [
      `\`${usage}\``,
      `${help}${form.choices ? `. One of ${form.choices.join(', ')}` : ''}${form.repeats ? ' (repeatable)' : ''}`,
      word === undefined ? '' : `\`${usage === long ? long.replace('--', '--no-') : word}\``,
    ]),
  ]);
  return table(['option', '', 'removed by'], rows);
}

/** Every verb by noun, and the flags that verbs share. */
export function reference(): string {
  const verbs = allVerbs();
  const nounOf = ({ path, command }: FoundVerb) =>
    path.includes(' ') || command.commands.length > 0 ? path.replace(/ .*/, '') : 'Other commands';
  const nouns = [...Map.groupBy(verbs, nounOf)].sort(([a], [b]) => Number(a.includes(' ')) - Number(b.includes(' ')));
  const rollout = ROLLOUT_FLAGS.map(({ flags, description }) => [`\`${flags}\``, description]);
  return [
    ...nouns.map(([noun, own]) => `### ${noun}\n\n${table(['command', ''], own.map(verbRow))}`),
    `### Options of a VM\n\n${vmTable()}`,
    `### Options of a rollout\n\n${table(['option', ''], rollout)}`,
  ].join('\n\n');
}
