/**
 * Runs many small test files in a few processes. Loading tap and the sources takes longer than most of these tests, so
 * this takes a third of the time that a process for each file takes.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import type { Writable } from 'node:stream';
import { cpuMsOf } from './cpu-time.ts';
import { countTests, type FileResult } from './tap-reader.ts';

const RUNNER = new URL('several-files.ts', import.meta.url).pathname;
/** The first and last line of the test that follows the last one of a file. */
const BEFORE_END = /^# Subtest: end of /;
const END = /^ok \d+ - end of /;

/** How the files run. */
export interface TogetherOptions {
  readonly cwd: string;
  readonly env: NodeJS.ProcessEnv;
  /** Number of processes. */
  readonly jobs: number;
  /** Time limit for a file in seconds. */
  readonly timeout: number;
  readonly onFile: (result: FileResult) => void;
  /** Asked when it is a file's turn. A file that may not begin gives no result. */
  readonly mayBegin?: (file: string) => boolean;
}

/** One process, and the file that it runs now. */
class Runner {
  readonly #options: TogetherOptions;
  readonly #files: string[];
  readonly #child: ChildProcess;
  #file: string | undefined;
  #startedAt = 0;
  #cpuMsBefore = 0;
  #lines: string[] = [];
  #errors = '';
  #timer: NodeJS.Timeout | undefined;

  constructor(files: string[], options: TogetherOptions) {
    this.#files = files;
    this.#options = options;
    const { cwd, env } = options;
    this.#child = spawn('node', ['--enable-source-maps', RUNNER], {
      cwd,
      // tap's limit would be for all files together.
      env: { ...env, TAP_TIMEOUT: '0' },
      stdio: ['ignore', 'pipe', 'pipe', 'pipe'],
    });
  }

  /** Runs files until there are none left, or until one ends the process. */
  async run(): Promise<void> {
    const { stdout, stderr } = this.#child;
    if (stdout === null || stderr === null) throw new Error('no pipes');
    stderr.on('data', (part: Buffer) => (this.#errors += part.toString()));
    const lines = createInterface({ input: stdout });
    lines.on('line', (line) => this.#line(line));
    // The process may end before it has read the name of its next file. That file fails below.
    this.#child.stdio[3]?.on('error', (error) => (this.#errors += error.message));
    const closed = once(this.#child, 'close');
    this.#next();
    const [code, signal] = (await closed) as [number | null, NodeJS.Signals | null];
    clearTimeout(this.#timer);
    if (this.#file === undefined) return;
    // Whatever its tests said, this file is not done.
    this.#errors += `the process of ${this.#file} ended with ${code ?? signal}`;
    this.#report(this.#file, this.#lines, false);
  }

  #next(): void {
    clearTimeout(this.#timer);
    do {
      this.#file = this.#files.shift();
    } while (this.#file !== undefined && this.#options.mayBegin?.(this.#file) === false);
    this.#startedAt = performance.now();
    this.#lines = [];
    this.#errors = '';
    const names = this.#child.stdio[3] as Writable;
    if (this.#file === undefined) {
      names.end();
      return;
    }
    names.write(`${this.#file}\n`);
    this.#timer = setTimeout(() => this.#child.kill('SIGKILL'), this.#options.timeout * 1_000);
  }

  #line(text: string): void {
    if (!END.test(text)) {
      this.#lines.push(text);
      return;
    }
    const last = this.#lines.findLastIndex((line) => BEFORE_END.test(line));
    if (this.#file !== undefined) this.#report(this.#file, this.#lines.slice(0, last), last >= 0);
    this.#next();
  }

  #report(name: string, lines: readonly string[], isOk: boolean): void {
    const wallMs = Math.round(performance.now() - this.#startedAt);
    const used = cpuMsOf(this.#child.pid);
    const cpuMs = used === null ? null : used - this.#cpuMsBefore;
    this.#cpuMsBefore = used ?? 0;
    const text = [...lines, this.#errors].join('\n');
    this.#options.onFile({ name, ...countTests(lines, isOk), wallMs, cpuMs, text });
  }
}

/** Runs all files. Every file gives one result, even if it ends its process or takes too long. */
export async function runTogether(files: readonly string[], options: TogetherOptions): Promise<void> {
  const left = [...files];
  const work = async (): Promise<void> => {
    while (left.some((file) => options.mayBegin?.(file) !== false)) await new Runner(left, options).run();
  };
  await Promise.all(Array.from({ length: options.jobs }, work));
}
