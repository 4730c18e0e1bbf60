/** The reference in `docs/cli.md`, from the command tree. */
import type { Argument, Command, Option } from 'commander';

/** From this number of own flags on, a verb gets a table of them. */
const MANY_FLAGS = 12;

function argumentText(argument: Argument): string {
  const name = `${argument.name()}${argument.variadic ? '...' : ''}`;
  return argument.required ? `<${name}>` : `[${name}]`;
}

function cell(text: string): string {
  return text.replaceAll('|', '\\|');
}

function flagText({ flags, mandatory }: Option): string {
  const long = flags.replace(/^-\w, /, '');
  return mandatory ? long : `[${long}]`;
}

function verbRow(path: readonly string[], command: Command): string {
  const isLong = command.options.length >= MANY_FLAGS;
  const flags = isLong ? ['[options]'] : command.options.map(flagText);
  // A command to run stands behind all flags.
  const isCommand = (argument: Argument) => argument.name() === 'command' && path.length > 1;
  const [own, run] = [false, true].map((runs) => command.registeredArguments.filter((one) => isCommand(one) === runs));
  const isOptional = command.usage().includes('[-- ');
  const last = run?.length === 0 ? [] : [isOptional ? '[-- <command...>]' : '-- <command...>'];
  const usage = ['n3xctl', ...path, ...(own ?? []).map(argumentText), ...flags, ...last].join(' ');
  return `| \`${cell(usage)}\` | ${cell(command.description())} |`;
}

/** One table for verbs that share most of their flags. */
function flagTable(noun: Command, verbs: readonly Command[]): string {
  const title = `Options of ${verbs.map((verb) => `${noun.name()} ${verb.name()}`).join(' and ')}`;
  const options = new Map(
    verbs.toReversed().flatMap((verb) => verb.options.map((option) => [option.long, option] as const)),
  );
  const groups = new Map<string, Option[]>();
  for (const option of options.values()) {
    const group = (option.helpGroupHeading ?? 'Options:').replace(/:$/, '');
    groups.set(group, [...(groups.get(group) ?? []), option]);
  }
  const lines = [...groups].flatMap(([group, own]) => [
    `| **${group}** | |`,
    ...own.map(({ flags, description }) => `| \`${cell(flags)}\` | ${cell(description)} |`),
  ]);
  return [`#### ${title}`, '', '| option | |', '|---|---|', ...lines].join('\n');
}

function visible(command: Command): readonly Command[] {
  return command.commands.filter((one) => !one.name().startsWith('__'));
}

/** Every verb of a noun, with those below them. */
function rows(path: readonly string[], noun: Command): string[] {
  return visible(noun).flatMap((verb) => {
    const own = [...path, verb.name()];
    return [verbRow(own, verb), ...rows(own, verb)];
  });
}

/** Every verb by noun, and the flags of the verbs that have many. */
export function reference(program: Command): string {
  const nouns = visible(program).filter(({ commands }) => commands.length > 0);
  const others = visible(program).filter(({ commands }) => commands.length === 0);
  const table = (lines: readonly string[]) => ['| command | |', '|---|---|', ...lines].join('\n');
  const sections = nouns.flatMap((noun) => {
    const long = visible(noun).filter(({ options }) => options.length >= MANY_FLAGS);
    // A noun with flags or arguments is a verb too.
    const own = noun.options.length + noun.registeredArguments.length > 0 ? [verbRow([noun.name()], noun)] : [];
    return [
      `### ${noun.name()}\n\n${table([...own, ...rows([noun.name()], noun)])}`,
      ...(long.length === 0 ? [] : [flagTable(noun, long)]),
    ];
  });
  const last = `### Other commands\n\n${table(others.map((verb) => verbRow([verb.name()], verb)))}`;
  return [...sections, last].join('\n\n');
}
