/** The checks that are no test files: format, lint, import directions and types. */
import { spawn } from 'node:child_process';
import { cpuMsIn, TIMED } from './cpu-time.ts';
import { ROOT } from './suites.ts';
import type { FileResult } from './tap-reader.ts';

const CRUISED = ['packages', 'tests', 'scripts'];
/** Checks run side by side already, and each further thread of tsc works out the shared types again. */
const TSC = ['tsc', '--noEmit', '--singleThreaded', '-p'];

/** The command of each check, by its name. */
export const CHECKS: Readonly<Record<string, readonly string[]>> = {
  'dependency-cruiser: import directions': [
    'depcruise',
    '--config',
    '.dependency-cruiser.mjs',
    '-T',
    'err',
    ...CRUISED,
  ],
  'tsc: types': [...TSC, 'tsconfig.json'],
  'biome: format and lint': ['biome', 'check', '.'],
  'tsc: types of the page': [...TSC, 'packages/sim/src/viewer/page/tsconfig.json'],
  'tsc: types of the web page': [...TSC, 'packages/web/tsconfig.json'],
};

/** Runs a command in the root. It counts as one test, which passes if the command exits with 0. */
export async function runCheck(name: string, command: readonly string[], env: NodeJS.ProcessEnv): Promise<FileResult> {
  const startedAt = performance.now();
  const child = spawn('sh', ['-c', TIMED, 'sh', ...command], {
    cwd: ROOT,
    env,
    stdio: ['ignore', 'pipe', 'pipe', 'ignore', 'pipe'],
  });
  let text = '';
  let times = '';
  for (const stream of [child.stdout, child.stderr]) stream?.on('data', (part: Buffer) => (text += part.toString()));
  child.stdio[4]?.on('data', (part: Buffer) => (times += part.toString()));
  const passed = await new Promise<number>((done) => {
    child.once('error', (error) => {
      text += error.message;
      done(0);
    });
    child.once('close', (code) => done(code === 0 ? 1 : 0));
  });
  const wallMs = Math.round(performance.now() - startedAt);
  return { name, passed, failed: 1 - passed, wallMs, cpuMs: cpuMsIn(times), text: text.trimEnd() };
}
