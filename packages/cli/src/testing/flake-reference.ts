/** `nix/cluster/options.nix` and the tables of `docs/reference/flake-options.md`, from the options of a flake. */

import { nixData } from '../commands/collection/flake/nix-data.ts';
import {
  ENTRY_FIELDS,
  entryKindOf,
  type FlakeOption,
  type OptionType,
  type PlainType,
  withOptionNames,
} from '../commands/collection/flake/option-types.ts';
import { flakeGroups, type Group } from '../commands/collection/flake/options.ts';
import { UNLISTED_HYPERVISORS } from '../sdk/requests/choices.ts';
import { table } from './reference.ts';
import { allVerbs, unreadTerminal } from './tree.ts';

/** The groups of a collection. */
export const GROUPS = flakeGroups(unreadTerminal());

const VERBS = new Map(allVerbs().map(({ path, command }) => [path, command]));

/** The verb whose flags are the options of a kind. */
const VERB_OF_KIND: Readonly<Record<Group['kind'], string>> = {
  network: 'network create',
  project: 'project set',
  backuptarget: 'backup target create',
  backupschedule: 'backup schedule create',
  image: 'image create',
  device: 'device create',
  vm: 'vm create',
  vmset: 'vm create',
};

const TYPE_TEXTS: Readonly<Record<PlainType, string>> = {
  string: 'string',
  strings: 'list of strings',
  words: 'list of strings or numbers',
  retention: 'retention',
  bool: 'boolean',
  int: 'integer',
  size: 'size',
  duration: 'duration',
  quota: 'quota',
  autoOrInt: '`"auto"` or integer',
  hostFile: 'path on the hosts',
  pairs: 'set of strings',
  content: 'text or file',
  contents: 'list of texts or files',
  modules: 'list of modules',
  fields: 'set',
};

function nixType(type: OptionType): unknown {
  if (typeof type === 'string') return type;
  if ('each' in type) return { each: nixTable(type.each) };
  if (!('entries' in type)) return type;
  return { entries: nixTable([...type.entries.fields, ...ENTRY_FIELDS]), short: type.entries.short };
}

function nixTable(options: readonly FlakeOption[]): object {
  return Object.fromEntries(
    options.map(({ name, type, help, required }) => [
      name,
      {
        type: nixType(type),
        description: withOptionNames(help, options),
        required: required || undefined,
      },
    ]),
  );
}

/** The text of `nix/cluster/options.nix`. */
export function nixOptions(): string {
  const groups = Object.fromEntries(GROUPS.map(({ name, options }) => [name, nixTable(options)]));
  const rewrite = 'npm run generate';
  return `# Generated from the flags of n3xctl: ${rewrite}\n${nixData(groups)}\n`;
}

function typeText(type: OptionType): string {
  if (typeof type === 'string') return TYPE_TEXTS[type];
  if ('each' in type) return 'set';
  if ('entries' in type) return '[entries](#entries)';
  if ('range' in type) return type.range.join(' to ');
  const listed = type.choices.filter((word) => !UNLISTED_HYPERVISORS.some((one) => one === word));
  return listed.map((word) => `\`"${word}"\``).join(', ');
}

/** The help of the flag that an option is named after, as `--help-all` shows it. */
function helpOfFlag({ flag }: FlakeOption, verb: string): string | undefined {
  const found = VERBS.get(verb)?.options.find(({ long }) => long === flag?.long);
  return found?.description.replace(' (repeatable)', '');
}

function rows(shown: readonly FlakeOption[], all: readonly FlakeOption[], prefix = ''): string[][] {
  return shown.flatMap((option) => {
    const { name, type, help, required } = option;
    const kind = entryKindOf(option);
    const twin = kind && all.find((one) => entryKindOf(one) === kind);
    const isRepeated = twin !== undefined && twin !== option;
    const inner = typeof type === 'object' && 'each' in type ? type.each : (!isRepeated && kind?.fields) || [];
    const text = `${withOptionNames(help, all)}${isRepeated ? `. It has the fields of \`${twin.name}\`` : ''}`;
    return [
      [`\`${prefix}${name}\``, `${typeText(type)}${required ? ', required' : ''}`, text],
      ...rows(inner, inner, `${name}.NAME.`),
    ];
  });
}

/** Lists options by their type. The help of a flag has its choices. */
function listByType(options: readonly FlakeOption[]): string {
  const label = ({ type }: FlakeOption) => {
    if (typeof type === 'string') return TYPE_TEXTS[type];
    return 'choices' in type ? TYPE_TEXTS.string : TYPE_TEXTS.int;
  };
  const nameOf = ({ name, type }: FlakeOption) =>
    `\`${name}\`${typeof type === 'object' && 'range' in type ? ` (${typeText(type)})` : ''}`;
  return [...Map.groupBy(options, label)].map(([type, own]) => `- ${type}: ${own.map(nameOf).join(', ')}`).join('\n');
}

function section({ name, kind, options }: Group): string {
  const ofVm = (kind === 'vmset' && GROUPS.find((one) => one.kind === 'vm')?.options) || [];
  const lacking = (these: readonly FlakeOption[], those: readonly FlakeOption[]) =>
    these.filter((one) => one.name !== 'extra' && !those.some((other) => other.name === one.name));
  const notOfSet = lacking(ofVm, options).map((one) => `\`${one.name}\``);
  const intro =
    ofVm.length === 0
      ? ''
      : `A set has the options of a VM without ${new Intl.ListFormat('en-GB').format(notOfSet)}, and these:\n\n`;
  const own = lacking(options, ofVm);
  const verb = VERB_OF_KIND[kind];
  const isLikeFlag = (one: FlakeOption) => !one.required && !entryKindOf(one) && one.help === helpOfFlag(one, verb);
  const alike = own.filter(isLikeFlag);
  const others = table(
    ['option', 'type', ''],
    rows(
      own.filter((one) => !isLikeFlag(one)),
      options,
    ),
  );
  const list =
    alike.length === 0 ? '' : `\n\n\`n3xctl ${verb} --help-all\` explains the other options:\n\n${listByType(alike)}`;
  return `### ${name}\n\n${intro}${others}${list}`;
}

/** A section for each group. An option that has the help of its flag gets only its name and its type. */
export function optionTables(): string {
  return GROUPS.map(section).join('\n\n');
}
