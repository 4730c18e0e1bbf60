/**
 * Runs one test file in its own process. tap's runner is not used: it loads its hooks into every Node process that a
 * test starts, which makes n3xctl and n3xd slower and different from what users run.
 */
import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { cpuMsIn, TIMED } from './cpu-time.ts';
import { countTests, type FileResult } from './tap-reader.ts';

const SEED = new URL('seed.ts', import.meta.url).href;
/** Part of its time limit that a file gets on top, so that tap can say which test hangs. */
const GRACE = 0.05;
const PLAN = /^1\.\.(\d+)/;
const POINT = /^(not )?ok \d/;

/** How a file runs. */
export interface AloneOptions {
  readonly cwd: string;
  readonly env: NodeJS.ProcessEnv;
  /** Time limit in seconds. `t.setTimeout` in the file replaces it. */
  readonly timeout: number;
  /** Ends the file, which then fails. */
  readonly signal?: AbortSignal;
}

/** The time limit in ms that tap announces in a message to its parent. */
function limitIn(message: unknown): number | undefined {
  if (typeof message !== 'object' || message === null || !('setTimeout' in message)) return undefined;
  return typeof message.setTimeout === 'number' && message.setTimeout > 0 ? message.setTimeout : undefined;
}

function signalGroup(pid: number | undefined, name: NodeJS.Signals): void {
  try {
    if (pid !== undefined) process.kill(-pid, name);
  } catch (error) {
    if (!(error instanceof Error && 'code' in error && error.code === 'ESRCH')) throw error;
  }
}

/** Runs a file. It fails unless all its tests pass, its plan is complete, and its process exits with 0 in time. */
export async function runAlone(file: string, options: AloneOptions): Promise<FileResult> {
  const { cwd, env, timeout, signal } = options;
  const startedAt = performance.now();
  // Each guest has its own session. In one common session, all daemons together would get the share of one guest.
  const child = spawn('sh', ['-c', TIMED, 'sh', process.execPath, '--import', SEED, file], {
    cwd,
    env: { ...env, TAP: '1', TAP_TIMEOUT: String(timeout) },
    detached: true,
    stdio: ['ignore', 'pipe', 'pipe', 'ipc', 'pipe'],
  });
  const { stdout, stderr } = child;
  if (stdout === null || stderr === null) throw new Error('no pipes');

  let problem: string | undefined;
  const end = (why: string, name: NodeJS.Signals): void => {
    problem ??= why;
    signalGroup(child.pid, name);
    // A process outside the group may hold the pipes open.
    for (const stream of [stdout, stderr]) stream.destroy();
  };
  let timer: NodeJS.Timeout | undefined;
  const limit = (ms: number): void => {
    clearTimeout(timer);
    timer = setTimeout(() => end(`was not done after ${ms / 1_000} s`, 'SIGKILL'), ms * (1 + GRACE));
  };
  limit(timeout * 1_000);
  child.on('message', (message) => {
    const ms = limitIn(message);
    if (ms !== undefined) limit(ms);
  });
  const abort = (): void => end('was still running when the run ended', 'SIGTERM');
  signal?.addEventListener('abort', abort);

  const lines: string[] = [];
  let errors = '';
  let times = '';
  child.stdio[4]?.on('data', (part: Buffer) => (times += part.toString()));
  createInterface({ input: stdout }).on('line', (line) => lines.push(line));
  stderr.on('data', (part: Buffer) => (errors = `${errors}${part}`.slice(-20_000)));
  const code = await new Promise<number | string | null>((done) => {
    child.once('error', (error) => done(error.message));
    child.once('close', (status, name) => done(status ?? name));
  });
  clearTimeout(timer);
  signal?.removeEventListener('abort', abort);

  if (code !== 0) problem ??= `ended with ${code}`;
  if (!isComplete(lines)) problem ??= 'ended before its last test';
  const text = [...lines, errors.trimEnd(), problem === undefined ? '' : `${file} ${problem}`].join('\n').trimEnd();
  const wallMs = Math.round(performance.now() - startedAt);
  return { name: file, ...countTests(lines, problem === undefined), wallMs, cpuMs: cpuMsIn(times), text };
}

/** Whether the output has a plan, and as many results as the plan says. */
function isComplete(lines: readonly string[]): boolean {
  const planned = lines.flatMap((line) => PLAN.exec(line)?.[1] ?? []).at(-1);
  return Number(planned) === lines.filter((line) => POINT.test(line)).length;
}
