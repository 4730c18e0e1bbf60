/**
 * Runs guestfish, the shell of libguestfs, and sends it commands. It reads a guest's disks in the appliance, a small VM
 * of libguestfs. Names in a guest need not be UTF-8, so all arguments and answers here are byte strings, with one
 * character per byte (latin1).
 */
import { randomUUID } from 'node:crypto';
import { EventEmitter, once } from 'node:events';
import { PassThrough } from 'node:stream';
import { N3xError } from '@n3x/core/base/errors';
import { exec, type RunOptions, type RunResult } from '../base/exec.ts';

/**
 * Limits the size of files to just above the largest one, the 4 GiB appliance. `--pdeathsig` in the command kills
 * guestfish with n3xd, and a helper of guestfish then stops QEMU.
 */
const LIMITS = ['prlimit', `--fsize=${5 * 2 ** 30}`, '--core=0'] as const;
const COMMAND = [...LIMITS, 'setpriv', '--no-new-privs', '--pdeathsig', 'KILL', 'guestfish'] as const;
/** Exit codes of setpriv for a program that it cannot start. */
const NOT_STARTED_CODES = [126, 127];
/** guestfish would take the rest of a line of over 8 KiB for the next command. */
const LINE_BYTES_MAX = 8000;
const ANSWER_BYTES_MAX = 1_048_576;
/** Maximum number of bytes that are kept from each end of a command's stderr. */
const STDERR_BYTES_MAX = 16_384;
/** Time limit in ms of the process. */
const RUN_TIMEOUT_MS = 86_400_000;

/** The name of a command, and its arguments. */
export type Words = readonly [string, ...string[]];

/** Converts text to a byte string of its UTF-8 encoding. */
export const bytesOf = (text: string): string => Buffer.from(text).toString('latin1');
/** Decodes a byte string as UTF-8. */
export const textOf = (bytes: string): string => Buffer.from(bytes, 'latin1').toString();
/** Makes a byte string fit for a message: truncated, decoded and without control characters. */
export const printable = (bytes: string): string => textOf(bytes.slice(0, 300)).replaceAll(/\p{Cc}+/gu, ' ');

/** A command has failed, but guestfish is still running. */
export class CommandFailed extends Error {
  /** Whether the command failed because a path does not resolve. */
  readonly isMissing: boolean;

  constructor(errorText: string) {
    super(printable(errorText.split('\n', 1)[0] ?? ''));
    this.isMissing = /: (?:No such file or directory|Not a directory|Too many levels of|File name too long)/.test(
      errorText,
    );
  }
}

/** Awaits `work`, and returns undefined if it rejects with `CommandFailed`. */
export async function unlessFailed<T>(work: Promise<T>): Promise<T | undefined> {
  try {
    return await work;
  } catch (error) {
    if (error instanceof CommandFailed) return undefined;
    throw error;
  }
}

/** Formats a command as one line, escaping its arguments. The leading dash makes guestfish continue after a failure. */
function lineOf([command, ...args]: Words): string {
  const escaped = (byte: string) => `\\x${Buffer.from(byte, 'latin1').toString('hex')}`;
  const line = [`-${command}`, ...args.map((word) => `"${word.replaceAll(/[^ -~\x80-\xff]|["\\]/g, escaped)}"`)].join(
    ' ',
  );
  if (line.length > LINE_BYTES_MAX || args.some((word) => word.includes('\0')))
    throw new CommandFailed(`${command}: File name too long`);
  return line;
}

function exitError(host: string, { code, signal, spawnError, stderr }: RunResult): N3xError {
  if (spawnError === 'ENOENT' || NOT_STARTED_CODES.includes(code ?? 0)) {
    const message = `host ${host} lacks guestfish, which reads single files: add pkgs.libguestfs-with-appliance to services.n3x.extraPackages, or install Debian's guestfish and libguestfs-xfs`;
    return new N3xError('N3X_DRIVER', message);
  }
  const how = spawnError ?? signal ?? printable(bytesOf(stderr.trim().split('\n').at(-1) ?? ''));
  return new N3xError('N3X_DRIVER', `guestfish has ended on host ${host} (${how}): check the host's memory`);
}

/** One process. It takes one command at a time. Methods reject with `CommandFailed`, or with the reason of its end. */
export class Guestfish {
  /** Resolves when the process has gone. */
  readonly ended: Promise<void>;
  readonly #host: string;
  readonly #lifetime: AbortController;
  readonly #input = new PassThrough();
  readonly #output = new PassThrough();
  readonly #chunks: AsyncIterator<Buffer> = this.#output[Symbol.asyncIterator]();
  readonly #events = new EventEmitter();
  /**
   * A random line that is echoed to stdout and stderr after each command, to show where its answer ends. The appliance
   * never sees it.
   */
  readonly #endMark = randomUUID();
  #stderr = '';

  /** Aborting the controller ends the process, and the end of the process aborts the controller. */
  constructor(host: string, lifetime: AbortController, options: Pick<RunOptions, 'cwd' | 'env' | 'user'>) {
    this.#host = host;
    this.#lifetime = lifetime;
    lifetime.signal.throwIfAborted();
    lifetime.signal.addEventListener('abort', () => this.#output.destroy());
    this.ended = exec(COMMAND, {
      ...options,
      timeoutMs: RUN_TIMEOUT_MS,
      keepBytes: STDERR_BYTES_MAX,
      input: this.#input,
      output: this.#output,
      isExpendable: true,
      onOutput: (chunk) => {
        const all = this.#stderr + Buffer.from(chunk).toString('latin1');
        this.#stderr =
          all.length > 2 * STDERR_BYTES_MAX ? all.slice(0, STDERR_BYTES_MAX) + all.slice(-STDERR_BYTES_MAX) : all;
        this.#events.emit('said');
      },
    }).then((result) => lifetime.abort(exitError(host, result)));
  }

  /** The output of a command. A command cannot be interrupted, so the process ends if its reader leaves early. */
  async *stream(words: Words): AsyncGenerator<Buffer> {
    const { signal } = this.#lifetime;
    const end = `${this.#endMark}\n`;
    signal.throwIfAborted();
    this.#stderr = '';
    this.#input.write(`${lineOf(words)}\n!echo ${this.#endMark} >&2; echo ${this.#endMark}\n`, 'latin1');
    let isComplete = false;
    try {
      // Hold back the last bytes of the output, because they may be the end mark.
      for (let held = Buffer.alloc(0); held.toString('latin1') !== end;) {
        const next = await this.#chunks.next();
        signal.throwIfAborted();
        const all = Buffer.concat([held, next.value]);
        held = all.subarray(-end.length);
        if (all.length > end.length) yield all.subarray(0, -end.length);
      }
      while (!this.#stderr.includes(end)) await once(this.#events, 'said', { signal });
      isComplete = true;
    } catch (error) {
      throw signal.aborted ? signal.reason : error;
    } finally {
      if (!isComplete)
        this.#lifetime.abort(new N3xError('N3X_OVERLOADED', 'another request was interrupted: try again'));
    }
    const errorText = /libguestfs: error: (.*)/s.exec(this.#stderr)?.[1];
    if (errorText === undefined) return;
    if (/^(?:appliance closed the connection|\w+: call launch before)/.test(errorText)) {
      const message = `the guest that reads files has crashed on host ${this.#host}: check the host's memory and its free space in /tmp`;
      this.#lifetime.abort(new N3xError('N3X_DRIVER', message));
    }
    signal.throwIfAborted();
    throw new CommandFailed(errorText);
  }

  /** The whole output of a command, without its last line break. */
  async ask(words: Words, bytesMax = ANSWER_BYTES_MAX): Promise<string> {
    let answer = '';
    for await (const chunk of this.stream(words)) {
      answer += chunk.toString('latin1');
      if (answer.length > bytesMax)
        throw new N3xError('N3X_REFUSED', 'there is too much to list: get a file or a directory by its path');
    }
    return answer.endsWith('\n') ? answer.slice(0, -1) : answer;
  }
}

/** The `NAME: VALUE` lines of an answer. */
export function fieldsOf(answer: string): Map<string, string> {
  return new Map([...answer.matchAll(/^ *(\w+): (.*)$/gm)].map(([, name = '', value = '']) => [name, value]));
}
