/** Runs n3xctl within a test, with its own streams. */
import { PassThrough } from 'node:stream';
import { run } from '../program.ts';

/** What one run is given. */
export interface CliInput {
  readonly stdin?: PassThrough & { isTTY?: boolean; setRawMode?(mode: boolean | 'io'): unknown };
  readonly env?: Readonly<Record<string, string>>;
  readonly cwd?: string;
  readonly stderrIsTerminal?: boolean;
  readonly stdoutIsTerminal?: boolean;
  /** The width of a terminal. Default: 80. */
  readonly columns?: number;
  /** The height of the terminal on standard output. Default: unknown. */
  readonly rows?: number;
  readonly interrupted?: AbortSignal;
}

/** What one run gave. */
export interface CliResult {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

/** A run in progress: its output so far, and its result. */
export interface CliRun {
  readonly output: () => { readonly stdout: string; readonly stderr: string };
  readonly result: Promise<CliResult>;
}

function collector(
  terminal: boolean,
  columns = 80,
  rows?: number,
): { stream: PassThrough & { isTTY?: boolean }; text: () => string } {
  const chunks: Buffer[] = [];
  const stream = Object.assign(new PassThrough(), terminal ? { isTTY: true, columns, ...(rows && { rows }) } : {});
  stream.on('data', (chunk: Buffer) => chunks.push(chunk));
  return { stream, text: () => Buffer.concat(chunks).toString() };
}

/** Starts a run. */
export function startCli(argv: readonly string[], input: CliInput = {}): CliRun {
  const stdout = collector(input.stdoutIsTerminal === true, input.columns, input.rows);
  const stderr = collector(input.stderrIsTerminal === true, input.columns);
  const output = () => ({ stdout: stdout.text(), stderr: stderr.text() });
  const done = run(argv, {
    stdout: stdout.stream,
    stderr: stderr.stream,
    stdin: input.stdin ?? new PassThrough(),
    env: input.env ?? {},
    cwd: input.cwd ?? '/',
    startedAtMs: performance.now(),
    interrupted: input.interrupted ?? new AbortController().signal,
  });
  return { output, result: done.then((code) => ({ code, ...output() })) };
}

/** Runs to the end. */
export function runCli(argv: readonly string[], input: CliInput = {}): Promise<CliResult> {
  return startCli(argv, input).result;
}

/** Waits until `condition` holds; the test's own timeout bounds it. */
export async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await new Promise((resolve) => setTimeout(resolve, 2));
}
