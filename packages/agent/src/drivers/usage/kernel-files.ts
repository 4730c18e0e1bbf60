/**
 * Reads many small files of the kernel outside of the event loop. A shell waits for lists of paths and runs grep on them.
 * Reading each file from Node would take too much of the loop, and so would a new child process for each list. A thread
 * would take too much memory.
 */
import { readFileSync } from 'node:fs';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { describeError, N3xError } from '@n3x/core/base/errors';
import { execPiped } from '../../base/exec.ts';
import { isDenied, isMissing } from '../../base/files.ts';

/**
 * The script reads a pattern and a list of paths, one line each. After each list it prints the exit code of grep. dd
 * joins the many small writes of grep, because each would wake n3xd. The script exits when its input ends, so it never
 * outlives n3xd.
 */
const SCRIPT = `set -f; while read -r wanted && read -r files; do
{ LC_ALL=C grep -asHE -e "$wanted" -- /dev/null $files; echo "=$?"; } | dd obs=1024k 2>/dev/null || echo "=$?"; done`;
/** Characters that are parsed in one turn of the event loop. */
const SLICE_LENGTH = 16_384;
/** Characters at the end of an answer that hold the exit code. */
const TAIL_LENGTH = 8;
/** Time limit in ms for one list. */
const READ_MS = 10_000;

/** The matching lines of each file, by path. Files that are missing or that n3xd may not read are left out. */
export type Lines = ReadonlyMap<string, string>;

/**
 * Whether a path can be passed to the shell. It splits the list at white space, and grep's output is split at the
 * colon.
 */
export function isListable(path: string): boolean {
  return !/[\s:]/.test(path);
}

/**
 * Like {@link KernelFiles.read}, but in the event loop. For a few files, that costs less than the shell's programs. Not for the
 * files of a process, which may wait for its locks. Throws `N3X_DRIVER`.
 */
export function readAtOnce(pattern: string, paths: readonly string[]): Lines {
  const wanted = new RegExp(pattern);
  const lines = new Map<string, string>();
  for (const path of paths) {
    try {
      const found = readFileSync(path, 'latin1')
        .split('\n')
        .filter((line) => wanted.test(line));
      if (found.length > 0) lines.set(path, `\n${found.join('\n')}`);
    } catch (error) {
      if (!isMissing(error) && !isDenied(error)) throw unreadable(describeError(error));
    }
  }
  return lines;
}

function unreadable(problem: string): N3xError {
  return new N3xError('N3X_DRIVER', `cannot read the counters of the kernel: ${problem}`);
}

/** Reads kernel files through one long-lived shell, which starts with the first read. */
export class KernelFiles {
  #shell: ReturnType<typeof execPiped> | undefined;

  /**
   * Reads the lines that match `pattern`, an extended regular expression. Call it only after the last call has ended.
   * Rejects with `N3X_DRIVER`.
   */
  async read(pattern: string, paths: readonly string[]): Promise<Lines> {
    const text = await this.#ask(`${pattern}\n${paths.join(' ')}\n`);
    const lines = new Map<string, string>();
    for (let at = 0; at < text.length;) {
      await nextTurn();
      at = parseSlice(text, at, lines);
    }
    return lines;
  }

  /** Sends a request to the shell, and resolves with the output of grep. */
  #ask(request: string): Promise<string> {
    const shell = this.#shell ?? this.#start();
    return new Promise((resolve, reject) => {
      let text = '';
      let tail = '\n';
      const finish = (problem?: string): void => {
        clearTimeout(timer);
        shell.stdout.off('data', onData);
        shell.off('close', onClose);
        if (problem === undefined) resolve(text.slice(0, text.lastIndexOf('=')));
        else {
          this.close();
          reject(unreadable(problem));
        }
      };
      const onData = (chunk: string): void => {
        text += chunk;
        tail = (tail + chunk.slice(-TAIL_LENGTH)).slice(-TAIL_LENGTH);
        const code = /\n=(\d+)\n$/.exec(tail)?.[1];
        if (code !== undefined) finish(problemOf(Number(code)));
      };
      const onClose = (): void => finish('the reading process has ended');
      const timer = setTimeout(finish, READ_MS, `no answer within ${READ_MS / 1000} s`);
      shell.stdout.on('data', onData);
      shell.once('close', onClose);
      shell.stdin.write(request);
    });
  }

  /** Ends the shell. The next list starts another. */
  close(): void {
    this.#shell?.kill();
    this.#shell = undefined;
  }

  #start(): ReturnType<typeof execPiped> {
    const shell = execPiped(['/bin/sh', '-c', SCRIPT, 'n3x-usage']);
    const forget = (): void => {
      if (this.#shell === shell) this.#shell = undefined;
    };
    // The shell's `close` event follows each of these, and reports the failure.
    shell.on('error', forget).on('exit', forget);
    shell.stdin.on('error', forget);
    shell.stdout.setEncoding('latin1');
    shell.stderr.resume();
    this.#shell = shell;
    return shell;
  }
}

/** Adds some lines of the form `path:text`. Returns where the next line begins. */
function parseSlice(text: string, from: number, lines: Map<string, string>): number {
  let at = from;
  while (at < text.length && at < from + SLICE_LENGTH) {
    const colon = text.indexOf(':', at);
    const end = text.indexOf('\n', at);
    const path = text.slice(at, colon);
    lines.set(path, `${lines.get(path) ?? ''}\n${text.slice(colon + 1, end)}`);
    at = end + 1;
  }
  return at;
}

/**
 * Describes a failure by grep's exit code. Code 2, for a missing file, is not a failure, because a VM may end at any
 * time.
 */
function problemOf(code: number): string | undefined {
  if (code <= 2) return undefined;
  return code === 127 ? 'grep or dd is not in the PATH of n3xd' : `grep ended with code ${code}`;
}
