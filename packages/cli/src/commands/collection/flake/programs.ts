/** Runs Nix and Git for one reading of a flake, within limits of time, memory and output. */
import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, realpath, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { FLAKE_BYTES_MAX, type FlakeProblem } from '@n3x/core/api/flake-content';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { parseJson } from '@n3x/core/base/json';
import { errorOf, fetchProblem, IN_ENGLISH, refreshProblem } from '@n3x/core/base/nix-output';
import { withoutSecrets } from '@n3x/core/base/url-secrets';
import { printable } from '../../../sdk/texts/printable.ts';
import type { Terminal } from '../../../terminal/terminal.ts';

/** The heap of one evaluation, unless the environment names another limit. A NixOS guest needs about 1 GiB. */
const HEAP_MAX = '4G';
const MESSAGE_MAX = 800;
/** Matches the store path of a flake's source. The store may be below another root directory. */
const SOURCE_STORE_PATH = /(?:\/[\w.-]+)*\/nix\/store\/\w{32}-source\//g;
/** Matches Nix's errors about a flake.lock that does not lock all inputs. */
const UNLOCKED =
  /requires lock file changes|cannot write modified lock file|cannot update (?:unlocked )?flake input|lock file contains (?:unlocked|mutable)/;
/** Matches Nix's error for a local repository that is missing, perhaps because its disk is not mounted. */
const NO_REPOSITORY = /Git repository \S+ does not exist/;
const NO_MEMORY = /out of memory|bad_alloc/i;

/** A flake cannot be read. */
export class FlakeError extends N3xError {
  readonly problem: FlakeProblem;

  constructor(reason: FlakeProblem['reason'], text: string, retriable = false) {
    const message = printable(text.replace(/\s*\n\s*/g, ' ')).slice(0, MESSAGE_MAX);
    const code =
      reason === 'BuildTimedOut' ? ERROR_CODES.timeout : retriable ? ERROR_CODES.internal : ERROR_CODES.invalid;
    super(code, message);
    this.problem = { reason, message, retriable };
  }
}

/** The error for a flake with invalid content. */
export function invalidFlake(text: string): FlakeError {
  return new FlakeError('BuildFailed', text);
}

interface ProgramResult {
  readonly stdout: string;
  readonly stderr: string;
  /** Absent if it has succeeded. */
  readonly failure?: { readonly code?: unknown; readonly signal?: unknown };
}

/**
 * Condenses Nix's error to one line, with its source position. Files of the flake are named without their store path.
 */
function errorLine(stderr: string): string {
  const error = errorOf(stderr)
    .whole.replace(/^error: /, '')
    .replaceAll(' | ', ' ')
    .replace(/:$/, '');
  // The message of a thrown error has no position, so take it from the trace.
  const place = error.includes('.nix') ? undefined : stderr.match(/(?<=\bat )\S+\.nix:\d+/g)?.at(-1);
  return `${error}${place === undefined ? '' : ` at ${place}`}`.replace(SOURCE_STORE_PATH, '');
}

/** Runs Nix and Git for one reading of a flake. All runs share one time limit. */
export class Programs {
  readonly #terminal: Terminal;
  readonly #nix: string;
  readonly #timeoutMs: number;
  readonly #endMs: number;

  constructor(terminal: Terminal, nix: string, timeoutMs: number) {
    this.#terminal = terminal;
    this.#nix = nix;
    this.#timeoutMs = timeoutMs;
    this.#endMs = performance.now() + timeoutMs;
  }

  /**
   * Runs a program. `doing` starts the message after a timeout. `mayWait` makes a timeout retriable, because the
   * program may have been waiting for a server.
   */
  async #run(program: string, args: readonly string[], doing: string, mayWait: boolean): Promise<ProgramResult> {
    const { env, interrupted } = this.#terminal;
    const timeout = AbortSignal.timeout(Math.max(0, Math.ceil(this.#endMs - performance.now())));
    const options = {
      env: { GC_MAXIMUM_HEAP_SIZE: HEAP_MAX, ...env, ...IN_ENGLISH },
      signal: AbortSignal.any([interrupted, timeout]),
      maxBuffer: FLAKE_BYTES_MAX,
      // Nix ignores other signals while an evaluation is stuck in a loop.
      killSignal: 'SIGKILL',
    } as const;
    const ended = await new Promise<ProgramResult>((done) => {
      const child = execFile(program, args, options, (failure, stdout, stderr) => {
        if (options.signal.aborted) child.kill('SIGKILL');
        done({ stdout, stderr, ...(failure && { failure }) });
      });
      child.stdin?.end();
    });
    interrupted.throwIfAborted();
    if (ended.failure === undefined || !timeout.aborted) return ended;
    const seconds = Math.ceil(this.#timeoutMs / 1000);
    throw new FlakeError('BuildTimedOut', `${doing} did not end within the limit of ${seconds} s`, mayWait);
  }

  /** What Git prints, without the last line end. Undefined if it fails. */
  async git(...args: readonly string[]): Promise<string | undefined> {
    const { stdout, failure } = await this.#run('git', args, 'Git', true);
    return failure === undefined ? stdout.trimEnd() : undefined;
  }

  /**
   * Runs Nix and parses its output as JSON. Turns each kind of failure into a `FlakeError`. `what` names the flake in
   * messages, and `fetches` is true for a fetch and false for an evaluation.
   */
  async #runNixJson(args: readonly string[], what: string, fetches: boolean): Promise<unknown> {
    const all = ['--extra-experimental-features', 'nix-command flakes', ...args];
    const doing = `${fetches ? 'fetching' : 'the evaluation of'} ${what}`;
    const { stdout, stderr, failure } = await this.#run(this.#nix, all, doing, fetches);
    // An error may come from an old copy too, and then says nothing about the flake.
    const missing = NO_REPOSITORY.exec(stderr)?.[0];
    const why = failure !== undefined || args.includes('--refresh') ? (refreshProblem(stderr) ?? missing) : undefined;
    if (why !== undefined) {
      throw new FlakeError('FlakeNotFound', `cannot fetch ${what} or one of its inputs: ${withoutSecrets(why)}`, true);
    }
    if (failure === undefined) return parseJson(stdout);
    if (failure.code === 'ENOENT' || failure.code === 'EACCES') {
      throw new FlakeError('NixMissing', `cannot run ${this.#nix} (${failure.code}): install Nix`, true);
    }
    if (failure.code === 'ERR_CHILD_PROCESS_STDIO_MAXBUFFER') throw invalidFlake(`${doing} prints more than 32 MiB`);
    if (failure.signal === 'SIGKILL') {
      throw new FlakeError('BuildKilled', `${doing} was killed, probably because this machine ran out of memory`, true);
    }
    if (NO_MEMORY.test(stderr)) {
      const limit = this.#terminal.env['GC_MAXIMUM_HEAP_SIZE'] ?? HEAP_MAX;
      throw invalidFlake(`${doing} needs more memory than its limit of ${limit}: look for an infinite loop`);
    }
    if (
      /No space left on device|Disk quota exceeded|cannot connect to (?:socket|daemon)|daemon disconnected/.test(stderr)
    ) {
      throw new FlakeError('HostError', `${doing} failed: ${errorLine(stderr)}`, true);
    }
    const fetchError = fetchProblem(stderr);
    if (fetchError !== undefined) {
      throw new FlakeError(
        'FlakeNotFound',
        `cannot fetch ${what} or one of its inputs: ${withoutSecrets(fetchError)}`,
        true,
      );
    }
    if (UNLOCKED.test(stderr)) {
      throw invalidFlake(
        `the flake.lock of ${what} does not lock all inputs: run \`nix flake lock\`, and commit the file`,
      );
    }
    throw invalidFlake(
      `${what} does not evaluate: ${errorLine(stderr) || `Nix ended with ${failure.signal ?? failure.code}`}`,
    );
  }

  /** Fetches a flake, and gives the JSON of `nix flake metadata`. Rejects with `FlakeError`. */
  metadata(ref: string, ...flags: readonly string[]): Promise<unknown> {
    return this.#runNixJson(['flake', 'metadata', '--json', ...flags, '--', ref], withoutSecrets(ref), true);
  }

  /** The value of an output of the flake in `files`. `what` names it in errors. Rejects with `FlakeError`. */
  async evaluate(files: Readonly<Record<string, string>>, output: string, what: string): Promise<unknown> {
    using _ = this.#terminal.delayExit?.();
    const directory = await realpath(await mkdtemp(join(tmpdir(), 'n3x-flake-')));
    try {
      for (const [file, text] of Object.entries(files)) {
        await mkdir(dirname(join(directory, file)), { recursive: true });
        await writeFile(join(directory, file), text);
      }
      const args = [
        'eval',
        '--json',
        '--no-write-lock-file',
        '--no-eval-cache',
        `path:${encodeURI(directory)}#${output}`,
      ];
      return await this.#runNixJson(args, what, false);
    } finally {
      await rm(directory, { recursive: true, force: true });
    }
  }
}
