/**
 * Reads many small files of the kernel outside of the event loop. A shell waits for lists of paths and runs grep on them.
 * Reading each file from Node would take too much of the loop, and so would a new child process for each list. A thread
 * would take too much memory.
 */
import { N3xError } from '@n3x/core/base/errors';
import { execPiped } from '../drivers/exec.ts';

/** After each list it prints the exit code of grep. It ends with its input, so it never outlives n3xd. */
const SCRIPT = 'set -f; while read -r files; do LC_ALL=C grep -asHE -e "$1" -- /dev/null $files; echo "=$?"; done';
/** Time limit in ms for one list. */
const READ_MS = 10_000;

/** The matching lines of each file, by path. Files that are missing or closed to n3xd are left out. */
export type Lines = ReadonlyMap<string, string>;

/** Whether a path can be in a list. */
export function isListable(path: string): boolean {
  return !/[\s:]/.test(path);
}

/** One reading shell. It starts with the first list. */
export class KernelFiles {
  readonly #pattern: string;
  #shell: ReturnType<typeof execPiped> | undefined;

  /** `pattern` is an extended regular expression for the wanted lines. */
  constructor(pattern: string) {
    this.#pattern = pattern;
  }

  /** Reads the files. Call it only after the last call has ended. Rejects with `N3X_DRIVER`. */
  read(paths: readonly string[]): Promise<Lines> {
    const shell = this.#shell ?? this.#start();
    return new Promise((resolve, reject) => {
      const lines = new Map<string, string>();
      let rest = '';
      const finish = (problem?: string): void => {
        clearTimeout(timer);
        shell.stdout.off('data', take);
        shell.off('close', ended);
        if (problem === undefined) resolve(lines);
        else {
          this.close();
          reject(new N3xError('N3X_DRIVER', `cannot read the counters of the kernel: ${problem}`));
        }
      };
      const take = (chunk: string): void => {
        const whole = (rest + chunk).split('\n');
        rest = whole.pop() ?? '';
        for (const line of whole) {
          if (line.startsWith('=')) finish(problemOf(Number(line.slice(1))));
          else add(lines, line);
        }
      };
      const ended = (): void => finish('the reading process has ended');
      const timer = setTimeout(finish, READ_MS, `no answer within ${READ_MS / 1000} s`);
      shell.stdout.on('data', take);
      shell.once('close', ended);
      shell.stdin.write(`${paths.join(' ')}\n`);
    });
  }

  /** Ends the shell. The next list starts another. */
  close(): void {
    this.#shell?.kill();
    this.#shell = undefined;
  }

  #start(): ReturnType<typeof execPiped> {
    const shell = execPiped(['/bin/sh', '-c', SCRIPT, 'n3x-usage', this.#pattern]);
    const forget = (): void => {
      if (this.#shell === shell) this.#shell = undefined;
    };
    // `close` follows each of these, and reports the failure.
    shell.on('error', forget).on('exit', forget);
    shell.stdin.on('error', forget);
    shell.stdout.setEncoding('latin1');
    shell.stderr.resume();
    this.#shell = shell;
    return shell;
  }
}

function add(lines: Map<string, string>, line: string): void {
  const colon = line.indexOf(':');
  const path = line.slice(0, colon);
  lines.set(path, `${lines.get(path) ?? ''}\n${line.slice(colon + 1)}`);
}

/** grep exits with 2 when a file is missing. That is normal, because a VM may end at any time. */
function problemOf(code: number): string | undefined {
  if (code <= 2) return undefined;
  return code === 127 ? 'grep is not in the PATH of n3xd' : `grep ended with code ${code}`;
}
