/** Lays out an evaluated runner of microvm.nix in a directory, so that n3xd's own code can read it. Builds no package. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readdirSync, readlinkSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Derivation, Store } from './store.ts';

/** The attributes of a derivation, also if they are structured. */
export function attributesOf({ env }: Derivation): Record<string, string> {
  return '__json' in env ? JSON.parse(env['__json'] ?? '{}') : env;
}

/** The directory of the runner with this derivation. Its build only makes links and writes a few lines. */
export function layOut(store: Store, path: string): string {
  const runner = store.derivation(path);
  const out = mkdtempSync(join(store.root, 'runner-'));
  execFileSync('sh', ['-euc', attributesOf(runner)['buildCommand'] ?? 'false'], { env: { ...process.env, out } });
  const scripts = runner.inputs.map((input) => store.derivation(input));
  for (const name of readdirSync(join(out, 'bin'))) {
    const file = join(out, 'bin', name);
    const script = scripts.find(({ outputs }) => outputs['out'] === readlinkSync(file));
    if (script === undefined) throw new Error(`no derivation writes bin/${name}`);
    rmSync(file);
    writeFileSync(file, attributesOf(script)['text'] ?? '');
  }
  return out;
}

/** The command that a runner's start script ends in, word by word. */
export function commandOf(script: string): string[] {
  const line = /^exec (?!\d+<>)(.*)$/m.exec(script)?.[1];
  if (line === undefined) throw new Error('the start script executes nothing');
  return execFileSync('sh', ['-c', `printf '%s\\0' ${line}`], { encoding: 'utf8' })
    .split('\0')
    .slice(0, -1);
}

/** The file descriptors that a start script opens, as `NUMBER INTERFACE`. */
export function descriptorsOf(script: string): string[] {
  const found = script.matchAll(/^exec (\d+)<>\/dev\/tap\$\((?:< \/sys\/class\/net\/|index_of )([\w-]+)/gm);
  return [...found].map(([, fd, name]) => `${fd} ${name}`);
}

/** The calls of `ip` in a script that creates interfaces, without quotes, and without those that delete old ones. */
export function ipCallsOf(script: string): string[] {
  const calls = script.replaceAll("'", '').matchAll(/^(?:\S*\/bin\/ip|\$ip) (.*)$/gm);
  return [...calls].map(([, words = '']) => words);
}
