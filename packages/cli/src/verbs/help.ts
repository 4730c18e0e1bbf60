/** The layout of help. `--help` shows what most users need, and `--help-all` shows everything. */
import { type Command, Help, type HelpConfiguration, type Option } from 'commander';
import { declarationOf } from './verb.ts';

/** `--help` shows this many options of a verb that has many. */
const COMMON_COUNT = 12;
/** A verb with up to this many shows them all: hiding one or two would save no line. */
const SHOW_ALL_MAX = 14;
/** If `--help` hides more options than this, it names their groups instead of the options. */
const NAMED_MAX = 12;

/** The heading of the commands that only `--help-all` lists, because a newer command does the same. */
export const EARLIER_FORMS_HEADING = 'Earlier forms of "n3xctl snapshot":';

/** Commander's default help formatter. */
const DEFAULT_HELP = new Help();

/** Whether the command line asks for the whole help. */
export function wantsAll(command: Command): boolean {
  return command.optsWithGlobals()['helpAll'] === true;
}

function pathOf(command: Command): string {
  return command.parent === null ? command.name() : `${pathOf(command.parent)} ${command.name()}`;
}

/** The visible options of a verb. Of `--wait` and `--no-wait`, it omits the one that is the default. */
function ownOptions(command: Command): Option[] {
  const { work } = declarationOf(command) ?? {};
  const redundant = work && (work.waits ? '--wait' : '--no-wait');
  return command.options.filter(({ hidden, long }) => !hidden && (redundant === undefined || long !== redundant));
}

/**
 * Returns the options that `--help` shows. For a verb with many options, these are the required ones, its `common`
 * ones, those in its examples, and then its first ones.
 */
function commonOptions(command: Command): Option[] {
  const all = ownOptions(command);
  const verb = declarationOf(command);
  if (verb === undefined || all.length <= SHOW_ALL_MAX) return all;
  const words = [...(verb.common ?? []), ...verb.examples.flatMap((line) => line.split(' '))];
  const named = words.flatMap((word) => all.filter(({ long, short }) => word === long || word === short));
  const ranked = new Set([...all.filter(({ mandatory }) => mandatory), ...named, ...all]);
  return [...ranked].slice(0, COMMON_COUNT);
}

/** What the short help leaves out, and how to see it. */
function omittedOptionsText(command: Command): string {
  const common = commonOptions(command);
  const rest = ownOptions(command).filter((option) => !common.includes(option));
  const helpAllCommand = `"${pathOf(command)} --help-all"`;
  if (command.parent === null)
    return `"n3xctl COMMAND --help" explains a command. ${helpAllCommand} adds the exit codes.`;
  if (rest.length === 0) return `${helpAllCommand} explains the global options.`;
  if (rest.length <= NAMED_MAX) return `${helpAllCommand} also explains ${rest.map(({ long }) => long).join(', ')}.`;
  const headings = new Set(rest.flatMap(({ helpGroupHeading }) => helpGroupHeading ?? []));
  headings.delete('Options:');
  const topics = [...headings].map((heading) => heading.replace(/(?: \(|[,:]).*/, ''));
  return `${helpAllCommand} has ${rest.length} more options${topics.length === 0 ? '' : `: ${topics.join('; ')}`}.`;
}

/** The sections of the usual help, with the commands before the options: people look for verbs first. */
function sectionsOf(command: Command, helper: Help): string[] {
  const sections = DEFAULT_HELP.formatHelp(command, helper).split(/\n\n(?=\S)/);
  const groups = new Set(helper.visibleCommands(command).map((one) => one.helpGroup() || 'Commands:'));
  const listsCommands = (section: string) => groups.has(section.split('\n', 1)[0] ?? '');
  // The first section that begins with a heading line. Usage and description come before it.
  const firstList = sections.findIndex((section) => /^[^\n]*:\n/.test(section));
  if (firstList === -1) return sections;
  const lists = sections.slice(firstList);
  const others = lists.filter((section) => !listsCommands(section));
  return [...sections.slice(0, firstList), ...lists.filter(listsCommands), ...others];
}

/** Builds the sections of `--help`: only the common options, and only the names of the global ones. */
function shortSections(command: Command, helper: Help): string[] {
  const wrap = (text: string, indent = '') =>
    helper.boxWrap(text, (helper.helpWidth ?? 80) - indent.length).replace(/^/gm, indent);
  const options = commonOptions(command);
  const commands = helper.visibleCommands(command).filter((one) => one.helpGroup() !== EARLIER_FORMS_HEADING);
  // A helper that formats everything except the options, which are formatted below. Its column width fits only the
  // common options.
  const briefHelper: Help = Object.assign(Object.create(helper), {
    showGlobalOptions: false,
    visibleOptions: () => [],
    visibleCommands: () => commands,
    longestOptionTermLength: () => Math.max(0, ...options.map(({ flags }) => flags.length)),
    longestGlobalOptionTermLength: () => 0,
  });
  const width = briefHelper.padWidth(command, briefHelper);
  const items = options.map((one) =>
    briefHelper.formatItem(one.flags, width, briefHelper.optionDescription(one), briefHelper),
  );
  const globals = DEFAULT_HELP.visibleGlobalOptions.call(helper, command).flatMap(({ long }) => long ?? []);
  return [
    ...sectionsOf(command, briefHelper),
    ...(items.length === 0 ? [] : [`Options:\n${items.join('\n')}`]),
    ...(globals.length === 0 ? [] : [`Global Options:\n${wrap(globals.join(', '), '  ')}`]),
    wrap(omittedOptionsText(command)),
  ];
}

/** Removes the alias that Commander appends to a name, as in `delete|remove`. */
function withoutAlias(command: Command, text: string): string {
  return text.replace(`${command.name()}|${command.alias()}`, command.name());
}

/** How every command lays out its help. */
export const HELP_LAYOUT: HelpConfiguration = {
  showGlobalOptions: true,
  formatHelp(command, helper) {
    const sections = wantsAll(command) ? sectionsOf(command, helper) : shortSections(command, helper);
    return `${sections.map((section) => section.trimEnd()).join('\n\n')}\n`;
  },
  // The top-level list shows only names. Verbs omit `[options]`, because almost every verb has options.
  subcommandTerm: (command) =>
    command.parent?.parent === null
      ? command.name()
      : withoutAlias(command, DEFAULT_HELP.subcommandTerm(command)).replace(' [options]', ''),
  commandUsage: (command) => withoutAlias(command, DEFAULT_HELP.commandUsage(command)),
};
