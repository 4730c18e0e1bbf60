/** The only module that starts other programs: argument arrays (never a shell), time limits, output limits. */

import {
  type ChildProcess,
  type ChildProcessByStdio,
  type ChildProcessWithoutNullStreams,
  spawn,
} from 'node:child_process';
import { writeFileSync } from 'node:fs';
import type { Socket } from 'node:net';
import { constants, setPriority, userInfo } from 'node:os';
import type { Readable, Writable } from 'node:stream';
import { hasCode } from './files.ts';
import { maskInherited } from './inherited-files.ts';

/** How a program is run. */
export interface RunOptions {
  readonly cwd?: string;
  /** The whole environment. Default: {@link childEnvironment}. */
  readonly env?: NodeJS.ProcessEnv;
  /** After this many ms the program is ended. */
  readonly timeoutMs: number;
  /** Bytes kept of each stream. Longer output loses its beginning. Default 1 MiB. */
  readonly keepBytes?: number;
  /** Called with the pid once the program runs. */
  readonly onStart?: (pid: number) => void;
  /** Receives all output as it arrives. */
  readonly onOutput?: (chunk: Uint8Array, stream: 'stdout' | 'stderr') => void;
  /** Ends the program. */
  readonly signal?: AbortSignal;
  /** Ends the program by its pid, after the timeout or on `signal`. Default: kills its process group. */
  readonly end?: (pid: number) => void;
  /** Standard input: nothing, or a pipe that stays open until the program ends. */
  readonly stdin?: 'none' | 'open';
  /** Content for its standard input, in place of `stdin`. */
  readonly input?: Readable;
  /** Receives its standard output, which is then not kept. It stays open; the program ends when it closes. */
  readonly output?: Writable;
  /** Text that it can read from its standard error, which is a socket. */
  readonly toStderr?: string;
  /** User to run as. Default: the daemon's own. */
  readonly user?: { readonly uid: number; readonly gid: number };
  /** When memory runs out, the kernel ends this program and its children before any other. */
  readonly isExpendable?: boolean;
  /** Gives the program the lowest CPU priority. Linux derives its I/O priority from that. */
  readonly isBackground?: boolean;
}

/** How a program ended. */
export interface RunResult {
  /** Exit code; null when a signal ended it or it never started. */
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
  /** What it printed, up to `keepBytes`. */
  readonly stdout: string;
  readonly stderr: string;
  readonly timedOut: boolean;
  /** Why it could not be started, such as `ENOENT`. */
  readonly spawnError?: string;
}

/** Runs programs. Tests may substitute their own. */
export type Exec = (argv: readonly [string, ...string[]], options: RunOptions) => Promise<RunResult>;

/** A command prefix that runs a program in its own systemd unit, outside the sandbox of n3xd. */
export const IN_UNIT = ['systemd-run', '--quiet', '--collect', '--no-ask-password'] as const;

const KEEP_BYTES = 1_048_576;

/**
 * Variables through which systemd talks to the daemon (sd_notify(3), sd_listen_fds(3), systemd.exec(5)). A program that
 * inherits them speaks in the daemon's name: the runner of cloud-hypervisor would pass on its guest's `READY` and
 * `STOPPING`.
 */
const SYSTEMD_VARIABLES = [
  'NOTIFY_SOCKET',
  'WATCHDOG_PID',
  'WATCHDOG_USEC',
  'LISTEN_PID',
  'LISTEN_FDS',
  'LISTEN_FDNAMES',
  'INVOCATION_ID',
  'JOURNAL_STREAM',
  'MAINPID',
];

/** The daemon's environment as other programs may see it, with some variables set. */
export function childEnvironment(variables: Readonly<Record<string, string>> = {}): NodeJS.ProcessEnv {
  const environment = { ...process.env };
  for (const name of SYSTEMD_VARIABLES) delete environment[name];
  return { ...environment, ...variables };
}

/** The home of the daemon's user. systemd gives a service of root no `HOME`, and Git then reads none of root's settings. */
export function ownHome(): string {
  return process.env['HOME'] ?? userInfo().homedir;
}

/** Directories with tools that are not on every PATH. */
const TOOL_PATH = '/usr/sbin:/sbin:/run/current-system/sw/bin';

/** The environment for tools of the system whose output n3x reads. */
export function toolEnvironment(): NodeJS.ProcessEnv {
  return childEnvironment({ PATH: `${process.env['PATH'] ?? ''}:${TOOL_PATH}`, LC_ALL: 'C' });
}

/** Directories with the programs of the host. */
const HOST_PATH = '/run/current-system/sw/bin:/run/wrappers/bin:/usr/sbin:/usr/bin:/sbin:/bin';

/**
 * `PATH` for users' commands: probes of VMs and checks of rollouts. Programs of n3xd's own unit come first, because they
 * belong to the system that n3xd was started by.
 */
export function commandPath(): string {
  return [process.env['PATH'], HOST_PATH].filter((part) => part !== undefined && part !== '').join(':');
}

/** Runs a program until it ends. Never rejects: errors are in the result. */
export const exec: Exec = (argv, options) =>
  // Node throws some errors of `spawn` at once, such as ENOMEM.
  runToEnd(argv, options).catch((error: unknown) => {
    if (!(error instanceof Error && 'errno' in error && 'code' in error)) throw error;
    return { code: null, signal: null, stdout: '', stderr: '', timedOut: false, spawnError: String(error.code) };
  });

const runToEnd: Exec = (argv, options) => {
  const keep = options.keepBytes ?? KEEP_BYTES;
  const [command, ...args] = argv;
  return new Promise((resolve) => {
    const child = spawn(command, args, {
      cwd: options.cwd,
      env: options.env ?? childEnvironment(),
      stdio: maskInherited([
        options.stdin === 'open' || options.input !== undefined ? 'pipe' : 'ignore',
        'pipe',
        'pipe',
      ]),
      // A separate group, so that the whole group can be ended.
      detached: true,
      ...(options.user === undefined ? {} : options.user),
    });
    if (child.pid !== undefined) lowerPriority(child.pid, options);
    if (child.pid !== undefined) options.onStart?.(child.pid);
    const tails = { stdout: new Tail(keep), stderr: new Tail(keep) };
    let timedOut = false;
    let isCut = false;
    let spawnError: string | undefined;
    const end = () => {
      if (options.end === undefined || child.pid === undefined) signalGroup(child.pid, 'SIGKILL');
      else options.end(child.pid);
      if (options.output === undefined || child.stdout?.readableEnded !== false) return;
      // The child closes only once all its output is read.
      isCut = true;
      child.stdout.unpipe().resume();
    };
    const timer = setTimeout(() => {
      timedOut = true;
      end();
    }, options.timeoutMs);
    options.signal?.addEventListener('abort', end, { once: true });
    const { input, output, toStderr } = options;
    // A program that ends without reading this resets the socket.
    if (toStderr !== undefined) (child.stderr as Socket | null)?.on('error', () => undefined).write(toStderr);
    if (input !== undefined && child.stdin !== null) {
      input.pipe(child.stdin);
      // If the input breaks off, close the pipe so that the program notices.
      input.on('close', () => child.stdin?.end());
    }
    if (output !== undefined) {
      child.stdout?.pipe(output, { end: false });
      output.once('close', end);
    }
    for (const name of ['stdout', 'stderr'] as const) {
      if (name === 'stdout' && output !== undefined) continue;
      child[name]?.on('data', (chunk: Buffer) => {
        tails[name].add(chunk);
        options.onOutput?.(chunk, name);
      });
    }
    // A program may end without reading its input. That is not an error.
    child.stdin?.on('error', () => child.stdin?.destroy());
    child.on('error', (error: NodeJS.ErrnoException) => {
      spawnError = error.code ?? error.message;
    });
    child.on('close', (code, signal) => {
      clearTimeout(timer);
      options.signal?.removeEventListener('abort', end);
      output?.removeListener('close', end);
      resolve({
        // A run whose output was cut is no success.
        code: spawnError !== undefined || (isCut && code === 0) ? null : code,
        signal,
        stdout: tails.stdout.text(),
        stderr: tails.stderr.text(),
        timedOut,
        ...(spawnError === undefined ? {} : { spawnError }),
      });
    });
    if (options.signal?.aborted === true) end();
  });
};

/** Lowers the CPU and OOM priority of a program that has just started. Its later children inherit it. */
function lowerPriority(pid: number, { isExpendable, isBackground, onOutput }: RunOptions): void {
  try {
    if (isBackground === true) setPriority(pid, constants.priority.PRIORITY_LOW);
    if (isExpendable === true) writeFileSync(`/proc/${pid}/oom_score_adj`, '1000');
  } catch (error) {
    // It has ended already, or this system does not allow it. The program still works, so this is only a line in its log.
    onOutput?.(Buffer.from(`n3xd: the priority of this program stays as it is: ${String(error)}\n`), 'stderr');
  }
}

/** A program that keeps running when the daemon ends. */
export interface DetachedOptions {
  readonly cwd: string;
  readonly env: NodeJS.ProcessEnv;
  /** File descriptors for standard input, output and error. */
  readonly stdio: readonly [number, number, number];
  readonly user?: { readonly uid: number; readonly gid: number };
}

/** Starts a program in its own session. Resolves once it runs. Rejects with the system's error when it cannot start. */
export function execDetached(argv: readonly [string, ...string[]], options: DetachedOptions): Promise<ChildProcess> {
  return untilSpawned(spawnDetached(argv, options, options.stdio));
}

/** Time limit in ms for a program to report that it refuses to start. */
const REFUSAL_MS = 10_000;

/** Like {@link execDetached}, for a program that may refuse to start. It writes the reason to descriptor 3, or just closes it. */
export async function execUnlessRefused(
  argv: readonly [string, ...string[]],
  options: DetachedOptions,
): Promise<{ readonly child: ChildProcess; readonly refusal: string }> {
  const child = spawnDetached(argv, options, [...options.stdio, 'pipe']);
  const stream = child.stdio[3];
  const refusal = new Tail(1024);
  // Listen from the start, or output that comes right before an exit is lost.
  const closed = new Promise<void>((resolve) => {
    if (stream === null || stream === undefined) return resolve();
    stream.on('data', (chunk: Buffer) => refusal.add(chunk));
    stream.on('error', () => stream.destroy());
    stream.once('close', resolve);
  });
  await untilSpawned(child);
  const timer = setTimeout(() => stream?.destroy(), REFUSAL_MS);
  await closed;
  clearTimeout(timer);
  return { child, refusal: refusal.text().trim() };
}

/**
 * Starts a program that outlives the daemon. It gets `socket` as descriptor 3, and its standard input closes when the
 * daemon ends.
 */
export function execWithSocket(argv: readonly [string, ...string[]], socket: Socket): Promise<ChildProcess> {
  const [command, ...args] = argv;
  const child = spawn(command, args, {
    env: toolEnvironment(),
    stdio: maskInherited(['pipe', 'ignore', 'ignore', socket]),
    detached: true,
  });
  // Node stops reading from a socket that it has passed on.
  socket.resume();
  return untilSpawned(child);
}

function spawnDetached(
  argv: readonly [string, ...string[]],
  options: DetachedOptions,
  stdio: readonly (number | 'pipe')[],
): ChildProcess {
  const [command, ...args] = argv;
  return spawn(command, args, {
    cwd: options.cwd,
    env: options.env,
    stdio: maskInherited(stdio),
    detached: true,
    ...(options.user === undefined ? {} : options.user),
  });
}

function untilSpawned(child: ChildProcess): Promise<ChildProcess> {
  child.unref();
  return new Promise((resolve, reject) => {
    child.once('error', reject);
    child.once('spawn', () => {
      child.removeListener('error', reject);
      child.on('error', () => child.unref());
      resolve(child);
    });
  });
}

/** Starts a program with its input and output connected to the caller. It ends with the caller's streams. */
export function execPiped(argv: readonly [string, ...string[]]): ChildProcessWithoutNullStreams {
  const [command, ...args] = argv;
  const stdio = maskInherited(['pipe', 'pipe', 'pipe']);
  return spawn(command, args, { env: childEnvironment(), stdio }) as ChildProcessWithoutNullStreams;
}

/** A program of {@link execReading}. */
export type ReadingChild = ChildProcessByStdio<null, Readable, Readable>;

/** Starts a tool with a descriptor as its input. Its output is a socket, which closes at the latest when the daemon ends. */
export function execReading(argv: readonly [string, ...string[]], input: number | undefined): ReadingChild {
  const [command, ...args] = argv;
  const stdio = maskInherited<number | 'ignore' | 'pipe'>([input ?? 'ignore', 'pipe', 'pipe']);
  return spawn(command, args, { cwd: '/', env: toolEnvironment(), stdio, detached: true }) as ReadingChild;
}

/** Signals the process group led by `pid`. False when the group no longer exists. */
export function signalGroup(pid: number | undefined, signal: NodeJS.Signals): boolean {
  // 0 and 1 would mean the daemon's own group and every process.
  if (pid === undefined || pid <= 1) return false;
  return send(-pid, signal);
}

/** Signals one process. False when it has already ended. */
export function signalProcess(pid: number, signal: NodeJS.Signals): boolean {
  if (pid <= 1) return false;
  return send(pid, signal);
}

function send(pid: number, signal: NodeJS.Signals): boolean {
  try {
    process.kill(pid, signal);
    return true;
  } catch (error) {
    if (hasCode(error, 'ESRCH')) return false;
    throw error;
  }
}

/** The last bytes of a stream, up to a limit. */
export class Tail {
  readonly #limit: number;
  #chunks: Uint8Array[] = [];
  #bytes = 0;

  constructor(limit: number) {
    this.#limit = limit;
  }

  add(chunk: Uint8Array): void {
    this.#chunks.push(chunk);
    this.#bytes += chunk.length;
    while (this.#chunks.length > 1 && this.#bytes - (this.#chunks[0]?.length ?? 0) >= this.#limit) {
      this.#bytes -= this.#chunks.shift()?.length ?? 0;
    }
  }

  /** The kept bytes as UTF-8. */
  text(): string {
    return Buffer.concat(this.#chunks).subarray(-this.#limit).toString('utf8');
  }
}
