/**
 * Runs many small test files in a few processes. Loading tap and the sources takes longer than most of these tests, so
 * this takes a third of the time that a process for each file takes.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import type { Writable } from 'node:stream';
import { type FileResult, TapReader } from './tap-reader.ts';

const RUNNER = new URL('several-files.ts', import.meta.url).pathname;
/** The test that follows the last one of a file. */
const END = /^ok \d+ - end of (\S+)/;

/** How the files run. */
export interface TogetherOptions {
  readonly cwd: string;
  readonly env: NodeJS.ProcessEnv;
  /** Number of processes. */
  readonly jobs: number;
  /** Time limit for a file in seconds. */
  readonly timeout: number;
  readonly onFile: (result: FileResult) => void;
}

/** One process, and the file that it runs now. */
class Runner {
  readonly #options: TogetherOptions;
  readonly #files: string[];
  readonly #child: ChildProcess;
  readonly #reader: TapReader;
  #file: string | undefined;
  #startedAt = 0;
  #output: string[] = [];
  #timer: NodeJS.Timeout | undefined;

  constructor(files: string[], options: TogetherOptions) {
    this.#files = files;
    this.#options = options;
    this.#reader = new TapReader(options.onFile);
    const { cwd, env, timeout } = options;
    this.#child = spawn('node', ['--enable-source-maps', RUNNER], {
      cwd,
      env: { ...env, TAP_TIMEOUT: String(timeout) },
      stdio: ['ignore', 'pipe', 'pipe', 'pipe'],
    });
  }

  /** Runs files until there are none left, or until one ends the process. */
  async run(): Promise<void> {
    const { stdout, stderr } = this.#child;
    if (stdout === null || stderr === null) throw new Error('no pipes');
    stderr.on('data', (part: Buffer) => this.#output.push(part.toString()));
    const lines = createInterface({ input: stdout });
    lines.on('line', (line) => this.#line(line));
    // The process may end before it has read the name of its next file. That file fails below.
    this.#child.stdio[3]?.on('error', (error) => this.#output.push(error.message));
    const closed = once(this.#child, 'close');
    this.#next();
    const [code, signal] = (await closed) as [number | null, NodeJS.Signals | null];
    clearTimeout(this.#timer);
    if (this.#file === undefined) return;
    // Whatever its tests said, this file is not done.
    const text = [...this.#output, `the process of ${this.#file} ended with ${code ?? signal}`].join('\n');
    this.#options.onFile({ name: this.#file, passed: 0, failed: 1, time: this.#time(), text });
  }

  #next(): void {
    clearTimeout(this.#timer);
    this.#file = this.#files.shift();
    this.#startedAt = performance.now();
    this.#output = [];
    const names = this.#child.stdio[3] as Writable;
    if (this.#file === undefined) {
      names.end();
      return;
    }
    names.write(`${this.#file}\n`);
    this.#timer = setTimeout(() => this.#child.kill('SIGKILL'), this.#options.timeout * 1_000);
  }

  /** Gives the reader the tests of a file as the subtests of one test. */
  #line(text: string): void {
    this.#output.push(text);
    const end = END.exec(text);
    if (end === null) {
      this.#reader.line(text === '' ? text : `    ${text}`);
      return;
    }
    this.#reader.line(`ok 1 - ${end[1]} # time=${this.#time()}`);
    this.#next();
  }

  #time(): string {
    return `${(performance.now() - this.#startedAt).toFixed()}ms`;
  }
}

/** Runs all files. Every file gives one result, even if it ends its process or takes too long. */
export async function runTogether(files: readonly string[], options: TogetherOptions): Promise<void> {
  const left = [...files];
  const work = async (): Promise<void> => {
    while (left.length > 0) await new Runner(left, options).run();
  };
  await Promise.all(Array.from({ length: options.jobs }, work));
}
