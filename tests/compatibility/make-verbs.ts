/**
 * Writes `verbs.jsonl` into the folder of a released commit: every verb and flag in the help of its n3xctl, with what it did.
 *
 *     node tests/compatibility/make-verbs.ts 5c191af5
 *
 * This needs the commit in the history. The commit runs with today's npm packages.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { commitArgument, sourcesOf } from './sources.ts';
import { type Build, type ReleasedVerb, runsOf, terminal, valuesOf } from './verbs.ts';

type Command = ReturnType<Build['buildProgram']>;

const commit = commitArgument();

/** Values by the name of an argument or flag, where a plain name will not do. */
const SAMPLES: Record<string, string> = { change: 'a=b', token: 'TOKEN', '--token': '1' };

/** Examples that serve until they are stopped, read built files, or turn to another machine. */
const NOT_RUN = /^(ui|tofu serve|manual|host discover ssh)\b/;

function examplesOf(command: Command): string[] {
  let help = '';
  command.configureOutput({ writeOut: (text) => (help += text) }).outputHelp();
  const lines = help.split('\nExamples:\n')[1]?.matchAll(/^ {2}n3xctl (.*?)(?: [<>] .*)?$/gm) ?? [];
  return [...lines].map(([, line = '']) => line);
}

async function record(build: Build, command: Command, verb: string): Promise<ReleasedVerb> {
  const sample = (name = '', choices: readonly string[] = []) => choices[0] ?? SAMPLES[name] ?? 'x';
  const needed = command.options.flatMap((one) => (one.mandatory ? [one.long, sample(one.long, one.argChoices)] : []));
  const [least = '', most = ''] = [true, false].map((isLeast) => {
    const taken = command.registeredArguments.filter(({ required }) => required || !isLeast);
    const all = taken.flatMap((one) => (one.variadic && !isLeast ? [one, one] : one));
    return [...all.map((one) => sample(one.name(), one.argChoices)), ...needed].join(' ');
  });
  const line = `${verb || 'version'} ${least}`.trim();
  const defaults = await valuesOf(build, line);
  const flags: ReleasedVerb['flags'] = {};
  const shown = command.options.filter(({ long, hidden }) => !hidden && long !== '--version');
  for (const { short, long, required, argChoices } of shown) {
    for (const name of [short, long].filter(Boolean)) {
      for (const typed of required ? (argChoices ?? ['7']).map((value) => `${name} ${value}`) : [`${name}`]) {
        const values = Object.entries(await valuesOf(build, `${line} ${typed}`));
        flags[typed] = Object.fromEntries(values.filter(([key, value]) => !isDeepStrictEqual(defaults[key], value)));
      }
    }
  }
  const examples = verb === '' ? [line] : examplesOf(command);
  return {
    verb,
    least,
    most,
    defaults,
    flags,
    runs: await runsOf(
      build,
      examples.filter((one) => !NOT_RUN.test(one)),
    ),
  };
}

function* verbs(command: Command, path: readonly string[]): Generator<readonly [Command, string]> {
  const isNoun = command.commands.length > 0 && command.options.length + command.registeredArguments.length === 0;
  if (!isNoun) yield [command, path.join(' ')];
  for (const one of command.commands) yield* verbs(one, [...path, one.name()]);
}

const build: Build = await import(join(sourcesOf(commit), 'packages/cli/src/program.ts'));
let text = '';
for (const [command, verb] of verbs(build.buildProgram(terminal()), [])) {
  text += `${JSON.stringify(await record(build, command, verb))}\n`;
}
writeFileSync(join(import.meta.dirname, commit, 'verbs.jsonl'), text);
console.log(`wrote ${commit}/verbs.jsonl`);
