/**
 * Writes `manual.txt` into the folder of a released commit: the command lines that its manual and its `--help` show.
 *
 *     node tests/compatibility/make-manual.ts 5c191af5 ddf098222
 *
 * The second commit has the manual, if that was finished later. Pages often name only a verb and a flag, so missing
 * values are filled in. What the release itself refuses is printed and left out: read that list for real commands.
 */
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Command } from 'commander';
import { commandsOf, parsersOf, refusalOf } from './parsers.ts';
import { commitArgument, sourcesOf } from './sources.ts';

const commit = commitArgument();
const manual = process.argv[3] ?? commit;
const parsers = await parsersOf(sourcesOf(manual));
const commands = Object.values(parsers).flatMap((parser) => commandsOf(parser()));
const nouns = parsers['n3xctl']?.().commands.flatMap((one) => [one.name(), ...one.aliases()]) ?? [];

/** A program's name, and its words up to a comment or an operator of the shell. */
const COMMAND =
  /(?<![\w./-])(?:n3xctl|n3xd|n3x-sim)(?: +(?![#<>] |\d?>)(?:"[^"]*"|'[^']*'|\$\([^)]*\)|[^\s"'|;&()])+)+/g;
/** An optional part of a synopsis. */
const OPTIONAL = / \[(?:<[^>]*>|[^\]])*\]/g;

function git(...args: string[]): string {
  return execFileSync('git', args, { cwd: join(import.meta.dirname, '../..'), encoding: 'utf8' });
}

function pathOf(command: Command): string {
  return command.parent === null ? command.name() : `${pathOf(command.parent)} ${command.name()}`;
}

/** A verb with its arguments and its flags. A command to run stands behind all flags. */
function synopsisOf(command: Command): string {
  const all = command.registeredArguments;
  const toRun = all.find((one) => one.name() === 'command' && command.parent?.parent);
  const own = all.filter((one) => one !== toRun).map((one) => (one.required ? '<x>' : '[x]'));
  const flags = command.options
    .filter(({ hidden }) => !hidden)
    .map(({ flags, mandatory }) => (mandatory ? flags.replace(/^-\w, /, '') : `[${flags.replace(/^-\w, /, '')}]`));
  const last = toRun === undefined ? [] : [command.usage().includes('[-- ') ? '[-- <x>]' : '-- <x>'];
  return [pathOf(command), ...own, ...flags, ...last].join(' ');
}

/** The lines of a page's blocks of code, and its pieces of code within the text. */
function codeIn(page: string): string[] {
  const block = /^ *```.*?^ *```|^ {4}n3x.*?$/gms;
  const lines = (page.match(block) ?? []).flatMap((text) => text.replace(/\\\n/g, ' ').split('\n'));
  const pieces = [...page.replace(block, '').matchAll(/`([^`]+)`/g)].map(([, text = '']) => text.replace(/\s+/g, ' '));
  return [...lines, ...pieces.map((text) => (nouns.includes(text.split(' ')[0] ?? '') ? `n3xctl ${text}` : text))];
}

/** The lines that a command stands for. A synopsis gives one for each optional flag, and one with all arguments. */
function variantsOf(command: string): string[] {
  const flags = (command.match(OPTIONAL) ?? []).filter((part) => part.startsWith(' [-'));
  const least = command.replace(OPTIONAL, '');
  const most = command.replace(OPTIONAL, (part) => (flags.includes(part) ? '' : ' x'));
  const [before, ...after] = least.split(' -- ');
  return [least, most, ...flags.map((flag) => [`${before} ${flag.slice(2, -1)}`, ...after].join(' -- '))];
}

/** Replaces what stands for a value, and quotes each word with spaces in the way of `words`. */
function plain(line: string): string {
  const found = line.replace(/\$\([^)]*\)|<[^> ]+>/g, 'x').match(/(?:"[^"]*"|'[^']*'|[^\s"'])+/g) ?? [];
  const unquoted = found.filter((word) => word !== '...').map((word) => word.replace(/["']/g, ''));
  return unquoted.map((word) => (/^\S+$/.test(word) ? word : `"${word}"`)).join(' ');
}

function withLastReplaced(line: string, word: string, replacement: string): string {
  const all = line.split(' ');
  return all.with(all.lastIndexOf(word), replacement).join(' ');
}

/** The line with what it lacks, as the parser's refusal tells. Undefined if it is no command. */
async function completed(line: string): Promise<string | undefined> {
  const refusal = await refusalOf(parsers, line);
  if (refusal === undefined) return line;
  const { message } = refusal;
  const [, needed] = /required option '(?:-\w, )?(\S+) /.exec(message) ?? [];
  const [, value, choice = ''] = /'([^']*)' is invalid.* Allowed choices are ([^,.]+)/.exec(message) ?? [];
  if (needed !== undefined) return await completed(`${line} ${needed}`);
  if (value !== undefined) return await completed(withLastReplaced(line, value, choice));
  if (/argument missing|missing required argument/.test(message)) return await completed(`${line} x`);
  if (!/outputHelp/.test(message)) console.log(`left out: ${line}: ${message.split('\n')[0]}`);
  return undefined;
}

const pages = git('ls-tree', '-r', '--name-only', manual, 'README.md', 'docs', 'examples').match(/.*\.md$/gm) ?? [];
const code = pages.flatMap((page) => codeIn(git('show', `${manual}:${page}`)));
const namedFlags = new Set(code.flatMap((text) => /^--[\w-]+/.exec(text) ?? []));
const shownFlags = new Set(commands.flatMap(({ options }) => options.flatMap((one) => (one.hidden ? [] : one.long))));
for (const command of commands) {
  let help = '';
  command.configureOutput({ writeOut: (text) => (help += text) }).outputHelp();
  code.push(...(help.split('\nExamples:\n')[1]?.split('\n') ?? []));
  if (pathOf(command).startsWith('n3xctl ') && !command.name().startsWith('__')) code.push(synopsisOf(command));
  for (const { long = '', hidden } of command.options) {
    // A page may name a hidden flag without its verb.
    if (!hidden || (namedFlags.has(long) && !shownFlags.has(long))) code.push(`${pathOf(command)} ${long}`);
  }
}
const lines = new Set<string>();
for (const line of new Set(
  code
    .flatMap((text) => text.match(COMMAND) ?? [])
    .flatMap(variantsOf)
    .map(plain),
)) {
  const whole = await completed(line);
  if (whole !== undefined) lines.add(whole);
}
// Of the lines that differ only in the order of their words, one is enough.
const distinct = new Map([...lines].sort().map((line) => [line.split(' ').sort().join(' '), `${line}\n`]));
writeFileSync(join(import.meta.dirname, commit, 'manual.txt'), [...distinct.values()].sort().join(''));
console.log(`wrote ${distinct.size} lines to ${commit}/manual.txt`);
