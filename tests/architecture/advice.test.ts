/** Every command that a message advises has the flags and arguments of its verb. `tests/e2e/advice.test.ts` runs the common ones. */
import type { Command, Option } from 'commander';
import t from 'tap';
import { flagLabel } from '../../packages/cli/src/sdk/texts/flag-labels.ts';
import { commandTree } from '../../packages/cli/src/testing/tree.ts';
import { commandNamed } from '../../packages/cli/src/verbs/spellings.ts';
import { declarationOf } from '../../packages/cli/src/verbs/verb.ts';
import { read, sources, withoutComments } from './sources.ts';

const PROGRAM = commandTree();
/** Stands for `${...}`, which may become any number of words. */
const HOLE = '\u2026';
/** A command between quotes, or from the start of a string or after a colon to the end of that string. */
const ADVISED = /(\\`|"|[`']|: )n3xctl ((?:\$\{(?:[^{}]|\{[^{}]*\})*\}|[^`"'\\\n])*)/g;

/** The words of each command in a source. Prose may follow one that has no quotes of its own. */
function advisedIn(text: string): string[][] {
  return [...withoutComments(text).matchAll(ADVISED)].map(([, , line = '']) => {
    const plain = line.replace(/\$\{(?:[^{}]|\{[^{}]*\})*\}/g, HOLE);
    return (plain.split(/[,;:.] | (?:--|[<>|(&#]\S*)(?: |$)/)[0] ?? '').trim().split(/ +/);
  });
}

function optionOf(verb: Command, word: string): Option | undefined {
  for (let at: Command | null = verb; at !== null; at = at.parent) {
    const found = at.options.find(({ long, short }) => word === long || word === short);
    if (found !== undefined) return found;
  }
  return undefined;
}

/** A verb without any argument only names a way, as in `n3xctl vm create --like`. */
function wordsProblem(verb: Command, words: readonly string[]): string | undefined {
  const rest = [...words];
  const given: string[] = [];
  for (let word = rest.shift(); word !== undefined; word = rest.shift()) {
    if (!/^--?[a-z]/.test(word) || word === '--help') {
      given.push(word);
      continue;
    }
    const [flag = ''] = word.split(HOLE);
    const option = optionOf(verb, flag);
    if (option === undefined && flag === word) return `no flag ${word}`;
    if (option?.required !== true) continue;
    const value = rest.shift();
    if (value === undefined && given.length === 0) continue;
    if (value === undefined || value.startsWith('--')) return `${flag} needs a value`;
    if (/^[a-z\d-]+$/.test(value) && option.argChoices?.includes(value) === false) return `${flag} takes no ${value}`;
  }
  // A hole may have the arguments.
  if (given.length === 0 || words.some((word) => word.includes(HOLE) && word !== HOLE)) return undefined;
  const needed = verb.registeredArguments.filter(({ required }) => required);
  return given.length < needed.length && given.at(-1) !== HOLE
    ? `<${needed[given.length]?.name()}> is missing`
    : undefined;
}

function problemOf(words: readonly string[]): string | undefined {
  let command = PROGRAM;
  let at = 0;
  for (let next = commandNamed(command, words[at] ?? ''); next; next = commandNamed(command, words[++at] ?? ''))
    command = next;
  const rest = words.slice(at);
  // `commands.test.ts` checks the names of nouns and verbs.
  if (declarationOf(command) === undefined || command.name() === 'help') return undefined;
  return wordsProblem(command, rest);
}

t.test('the check finds wrong advice', async (t) => {
  const problems = (text: string) => advisedIn(text.replaceAll('%', '$')).map(problemOf);
  t.same(problems('`run \\`n3xctl vm stop %{name} --hard\\``'), ['no flag --hard']);
  t.same(problems('`see: n3xctl vm update %{vm.name} --secret`'), ['--secret needs a value']);
  t.same(problems('\'run "n3xctl volume grow data"\''), ['<size> is missing']);
  t.same(problems('`\\`n3xctl vm stop %{name} --wait\\`, or \\`n3xctl vm rename\\``'), [undefined, undefined]);
});

t.test('advised commands fit their verbs', async (t) => {
  const problems: string[] = [];
  let count = 0;
  for (const path of sources().filter((one) => /^packages\/(?!sim\/).*(?<!\.test|\/tree|-tree)\.ts$/.test(one))) {
    for (const words of advisedIn(read(path))) {
      const problem = problemOf(words);
      if (problem !== undefined) problems.push(`${path}: n3xctl ${words.join(' ')}: ${problem}`);
      count++;
    }
  }
  t.ok(count > 500, `${count} commands were found`);
  t.same(problems, []);
});

t.test('the page has words for each flag that a message names outside of a command', async (t) => {
  const tellers = /^packages\/(core\/src\/(?!api|runner|guest)|agent\/src\/(api|views)\/|cli\/src\/sdk\/texts\/)/;
  const sentences = sources()
    .filter((path) => tellers.test(path) && !/\.test\.ts$|\/test-/.test(path))
    .flatMap((path) => withoutComments(read(path)).split('\n'))
    .map((line) => line.replaceAll(/(n3xctl|n3xd|systemctl) .*?(\\`|[,;:.] |$)/g, ''));
  const named = sentences.flatMap((line) => line.match(/(?<=\b[a-z]+,? (\\`)?)--[a-z][a-z-]+(?![$\w-])/g) ?? []);
  t.same([...new Set(named)].filter((flag) => flagLabel(flag) === undefined).sort(), []);
});
