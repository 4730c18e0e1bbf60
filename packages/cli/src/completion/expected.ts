/** Works out from the command tree what can be completed at the cursor of a command line. It does no I/O. */

import type { Argument, Command, Option } from 'commander';
import { VOLUME_KEYS } from '../sdk/requests/choices.ts';
import { KEYS as CLUSTER_KEYS } from '../sdk/requests/cluster-settings.ts';
import { KEYS as PROJECT_KEYS } from '../sdk/requests/project-settings.ts';
import { PAGES } from '../ui/pages.ts';
import { commandNamed } from '../verbs/spellings.ts';

/**
 * The kinds of names that can be looked up in the cluster or the contexts. The less obvious ones:
 * - `hardware`: devices other than folders
 * - `share`: folder devices, as `NAME:/NAME`
 * - `own-secret`: secrets, without their project
 * - `guest-path`: VMs, as `NAME:`
 * - `target`, `schedule` and `job`: those of backups
 */
export type NameKind =
  | 'vm'
  | 'set'
  | 'host'
  | 'volume'
  | 'snapshot'
  | 'volume-or-snapshot'
  | 'network'
  | 'profile'
  | 'device'
  | 'hardware'
  | 'share'
  | 'project'
  | 'follow'
  | 'rollout'
  | 'rollout-or-host'
  | 'secret'
  | 'own-secret'
  | 'image'
  | 'lock'
  | 'backup'
  | 'target'
  | 'schedule'
  | 'job'
  | 'channel'
  | 'guest-path'
  | 'collection'
  | 'user'
  | 'key'
  | 'policy'
  | 'context'
  | 'token';

/** One possible completion. */
export interface Candidate {
  readonly word: string;
  readonly description: string;
}

/** All possible completions at the cursor. */
export interface Expected {
  readonly candidates: readonly Candidate[];
  /** The kind of object names, or of paths, to offer as well. */
  readonly source?: NameKind | 'file' | 'directory';
  /** The prefix of every completion, such as `--flag=` in `--flag=value`. */
  readonly prefix: string;
  /** Values of global flags on the command line, by their long name. Names are looked up with the same ones. */
  readonly globals: Readonly<Record<string, string>>;
}

/** Maps the placeholder of a value in the help, such as `<vm>`, to the source of its completions. */
const SOURCES: Readonly<Record<string, Expected['source']>> = {
  vm: 'vm',
  set: 'set',
  host: 'host',
  volume: 'volume',
  network: 'network',
  project: 'project',
  lock: 'lock',
  follow: 'follow',
  rollout: 'rollout',
  'rollout-or-host': 'rollout-or-host',
  device: 'device',
  share: 'share',
  'token-id': 'token',
  file: 'file',
  path: 'file',
  key: 'file',
  module: 'file',
  command: 'file',
  secret: 'secret',
  'secret-name': 'own-secret',
  user: 'user',
  'key-id': 'key',
  policy: 'policy',
  context: 'context',
  snapshot: 'snapshot',
  'volume-or-snapshot': 'volume-or-snapshot',
  image: 'image',
  source: 'file',
  backup: 'backup',
  target: 'target',
  schedule: 'schedule',
  job: 'job',
  channel: 'channel',
  profile: 'profile',
  interface: 'network',
  collection: 'collection',
  ref: 'directory',
};

/** Flags that get no name completion, because their value does not name an existing object. */
const FLAGS_WITHOUT_LOOKUP: ReadonlySet<string> = new Set(['--volume', '--mount']);

function findOption(command: Command, name: string): Option | undefined {
  for (let at: Command | null = command; at !== null; at = at.parent) {
    const found = at.options.find((option) => option.long === name || option.short === name);
    if (found !== undefined) return found;
  }
  return undefined;
}

function toCandidates(words: readonly string[] | undefined): Candidate[] {
  return (words ?? []).map((word) => ({ word, description: '' }));
}

/** Returns the completions for an argument that are known without asking the cluster. */
function wordsFor(command: Command, argument: Argument | undefined): readonly string[] | undefined {
  if (argument?.name() === 'page') return PAGES;
  if (argument?.name() === 'profile' && command.name() === 'shape') return ['default'];
  if (argument?.name() !== 'setting') return argument?.argChoices;
  const keys: Record<string, readonly string[]> = {
    cluster: CLUSTER_KEYS,
    project: PROJECT_KEYS,
    volume: VOLUME_KEYS,
  };
  return keys[command.parent?.name() ?? '']?.map((key) => `${key}=`);
}

function valuesOf(option: Option): Pick<Expected, 'candidates' | 'source'> {
  // The verbs of `device` take folders too, but this flag does not.
  if (option.long === '--device') return { candidates: [], source: 'hardware' };
  const source =
    option.long !== undefined && FLAGS_WITHOUT_LOOKUP.has(option.long)
      ? undefined
      : SOURCES[/<([\w-]+)(?:\.\.\.)?>/.exec(option.flags)?.[1] ?? ''];
  return { candidates: toCandidates(option.argChoices), ...(source === undefined ? {} : { source }) };
}

function flagsOf(command: Command): Candidate[] {
  const found: Candidate[] = [{ word: '--help', description: 'show help' }];
  for (let at: Command | null = command; at !== null; at = at.parent) {
    for (const { long, description, hidden } of at.options) {
      if (long !== undefined && !hidden) found.push({ word: long, description });
    }
  }
  return found;
}

/** The parser's state after the words before the cursor. */
interface ParseState {
  readonly command: Command;
  /** The number of positional arguments so far. */
  readonly position: number;
  /** The flag that waits for its value. */
  readonly pending: Option | undefined;
  /** After `--` nothing is a flag. */
  readonly isLiteral: boolean;
  readonly globals: Readonly<Record<string, string>>;
}

function parseWords(program: Command, words: readonly string[]): ParseState {
  const globals: Record<string, string> = {};
  let command = program;
  let position = 0;
  let pending: Option | undefined;
  let isLiteral = false;
  const recordGlobal = (option: Option | undefined, value: string): void => {
    if (option?.long !== undefined && program.options.includes(option)) globals[option.long] = value;
  };
  for (const word of words) {
    if (pending !== undefined) {
      recordGlobal(pending, word);
      pending = undefined;
    } else if (isLiteral || !/^-./.test(word)) {
      const next = position === 0 && !isLiteral ? commandNamed(command, word) : undefined;
      if (next === undefined) position += 1;
      else command = next;
    } else if (word === '--') {
      isLiteral = true;
    } else {
      const [name = '', value] = word.split(/=(.*)/s);
      const option = findOption(command, name);
      if (value !== undefined) recordGlobal(option, value);
      else if (option?.required === true) pending = option;
    }
  }
  return { command, position, pending, isLiteral, globals };
}

/**
 * Rejoins the words that bash has split at `=` and `:`, as in `--flag=value` or `80:80`. A separator at the end is
 * dropped.
 */
function rejoined(words: readonly string[]): string[] {
  const text = words
    .join('\0')
    .replace(/\0[=:]+$/, '')
    .replace(/\0([=:]+)\0/g, '$1');
  return words.length === 0 ? [] : text.split('\0');
}

/** Returns the completions for the last of `words`. `words` are the words after the program's name. */
export function expectedAt(program: Command, words: readonly string[]): Expected {
  const before = rejoined(words.slice(0, -1));
  const current = words.at(-1) ?? '';
  const { command, position, pending, isLiteral, globals } = parseWords(program, before);
  if (pending !== undefined) return { ...valuesOf(pending), prefix: '', globals };
  if (!isLiteral && current.startsWith('-')) {
    const [flag = '', value] = current.split(/=(.*)/s);
    const option = value === undefined ? undefined : findOption(command, flag);
    if (option !== undefined) return { ...valuesOf(option), prefix: `${flag}=`, globals };
    return { candidates: flagsOf(command), prefix: '', globals };
  }
  const shown = position === 0 && !isLiteral ? command.createHelp().visibleCommands(command) : [];
  const verbs = shown.map((one) => ({ word: one.name(), description: one.description() }));
  const declared = command.registeredArguments;
  const last = declared.at(-1);
  const argument = declared[position] ?? (last?.variadic === true ? last : undefined);
  const source = command.name() === 'copy' ? 'guest-path' : SOURCES[argument?.name() ?? ''];
  return {
    candidates: [...verbs, ...toCandidates(wordsFor(command, argument))],
    ...(source === undefined ? {} : { source }),
    prefix: '',
    globals,
  };
}
