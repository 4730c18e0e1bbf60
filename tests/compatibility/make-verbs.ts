/**
 * Writes `verbs.jsonl` into the folder of a released commit: every verb and flag of its n3xctl, with what it did.
 *
 *     node tests/compatibility/make-verbs.ts 66b8f75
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
const SAMPLES: Record<string, string> = { change: 'a=b', token: 'TOKEN', '--token': '1', '--replicas': '1' };

/** For a release without examples: what makes a command of the verbs that need more than their least. */
const COMPLETIONS: Record<string, string> = {
  'cluster set': 'voters=3',
  'host set': 'x --zone a',
  'vm create': 'x --vcpu 1',
  'vm adopt': 'x --host y',
  'project set': 'x vcpu=1',
  'volume create': 'x data:1G',
  'volume move': 'x --to y',
  'lock run': 'x -- true',
  'network create': 'x --ipv4 10.0.0.0/24',
  'network set': 'x --hold 1h',
};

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
  for (const { short, long, required, argChoices } of command.options.filter((one) => one.long !== '--version')) {
    for (const name of [short, long].filter(Boolean)) {
      for (const typed of required
        ? (argChoices ?? [long === '--follow' ? 'none' : '7']).map((value) => `${name} ${value}`)
        : [`${name}`]) {
        const values = Object.entries(await valuesOf(build, `${line} ${typed}`));
        flags[typed] = Object.fromEntries(values.filter(([key, value]) => !isDeepStrictEqual(defaults[key], value)));
      }
    }
  }
  const examples = examplesOf(command);
  if (examples.length === 0) examples.push(verb in COMPLETIONS ? `${verb} ${COMPLETIONS[verb]}` : line);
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
