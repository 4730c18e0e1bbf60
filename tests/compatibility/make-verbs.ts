/**
 * Writes `verbs.jsonl` into the folder of a released commit: every verb and flag of its n3xctl, with what it did.
 *
 *     node tests/compatibility/make-verbs.ts 66b8f75
 *
 * This needs the commit in the history. The commit runs with today's npm packages.
 */
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { type Build, type ReleasedVerb, runsOf, terminal, valuesOf } from './verbs.ts';

type Command = ReturnType<Build['buildProgram']>;

const commit = process.argv[2];
if (commit === undefined || !/^[0-9a-f]{7,40}$/.test(commit)) {
  console.error('usage: node tests/compatibility/make-verbs.ts COMMIT');
  process.exit(2);
}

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
      for (const typed of required ? (argChoices ?? ['7']).map((value) => `${name} ${value}`) : [`${name}`]) {
        const values = Object.entries(await valuesOf(build, `${line} ${typed}`));
        flags[typed] = Object.fromEntries(values.filter(([key, value]) => !isDeepStrictEqual(defaults[key], value)));
      }
    }
  }
  const examples = examplesOf(command);
  if (examples.length === 0) examples.push(verb in COMPLETIONS ? `${verb} ${COMPLETIONS[verb]}` : line);
  return { verb, least, most, defaults, flags, runs: await runsOf(build, examples) };
}

function* verbs(command: Command, path: readonly string[]): Generator<readonly [Command, string]> {
  const isNoun = command.commands.length > 0 && command.options.length + command.registeredArguments.length === 0;
  if (!isNoun) yield [command, path.join(' ')];
  for (const one of command.commands) yield* verbs(one, [...path, one.name()]);
}

const source = mkdtempSync(join(tmpdir(), 'n3x-verbs-'));
try {
  const archive = execFileSync('git', ['archive', commit, 'package.json', 'packages'], { maxBuffer: 2 ** 30 });
  execFileSync('tar', ['-xC', source], { input: archive });
  const modules = join(import.meta.dirname, '../../packages/cli/node_modules');
  mkdirSync(join(source, 'node_modules/@n3x'), { recursive: true });
  symlinkSync(join(source, 'packages/core'), join(source, 'node_modules/@n3x/core'));
  for (const name of readdirSync(modules).filter((one) => one !== '@n3x')) {
    symlinkSync(join(modules, name), join(source, 'node_modules', name));
  }
  const build: Build = await import(join(source, 'packages/cli/src/program.ts'));
  let text = '';
  for (const [command, verb] of verbs(build.buildProgram(terminal()), [])) {
    text += `${JSON.stringify(await record(build, command, verb))}\n`;
  }
  writeFileSync(join(import.meta.dirname, commit, 'verbs.jsonl'), text);
  console.log(`wrote ${commit}/verbs.jsonl`);
} finally {
  rmSync(source, { recursive: true, force: true });
}
