/**
 * Confines the work on folders. A guest decides every name in its folder, and can replace a directory by a link between
 * any two system calls of a program that runs as root. So programs reach a folder only through a mount on which the
 * kernel follows no link. `confine.sh` makes these mounts, and does the other work that n3xd's unit may not.
 */

import { join, relative } from 'node:path';
import { PassThrough } from 'node:stream';
import { assert } from '@n3x/core/base/assert';
import { isBelow } from '@n3x/core/model/volume/data-place';
import { realpath } from '../../../base/disk.ts';
import type { RunOptions, RunResult } from '../../../base/exec.ts';
import { toolEnvironment } from '../../../base/exec.ts';
import { DriverFailure } from '../../../base/failure.ts';
import { inlineScript } from '../../../base/inline-script.ts';
import { execPrivileged } from '../../../base/privileged.ts';
import type { FolderSource } from '../pools/readable-folder.ts';
import { TOOL_MS } from './tools.ts';

const SCRIPT = inlineScript(new URL('./confine.sh', import.meta.url));

/** A run of the script that waits for its input. Disposing of it ends that input, and so does the end of n3xd. */
export class Helper implements AsyncDisposable {
  readonly #input = new PassThrough();
  readonly #what: string;
  readonly #ended: Promise<RunResult>;
  #output = '';
  #onOutput = (): void => undefined;

  /** `what` is its work, as it follows "cannot" in a message. */
  constructor(what: string, args: readonly string[]) {
    this.#what = what;
    const onOutput: RunOptions['onOutput'] = (chunk, stream) => {
      if (stream === 'stdout') this.#output += Buffer.from(chunk).toString();
      this.#onOutput();
    };
    const options = { env: toolEnvironment(), timeoutMs: TOOL_MS, input: this.#input, onOutput };
    this.#ended = execPrivileged(['unshare', '--mount', '--propagation=slave', ...SCRIPT, ...args], options);
  }

  /** Its next line. Rejects with a `DriverFailure` if it ends instead. */
  async line(): Promise<string> {
    for (let result: RunResult | undefined; !this.#output.includes('\n');) {
      if (result !== undefined) {
        const why = result.spawnError ?? (result.stderr.trim().split('\n')[0] || 'the work was interrupted');
        throw new DriverFailure('HostError', `cannot ${this.#what}: ${why}`, true);
      }
      const printed = new Promise<undefined>((resolve) => (this.#onOutput = () => resolve(undefined)));
      result = await Promise.race([printed, this.#ended]);
    }
    const [line = '', ...rest] = this.#output.split('\n');
    this.#output = rest.join('\n');
    return line;
  }

  /** Lets it go on, and waits for its answer. */
  ask(): Promise<string> {
    this.#input.write('\n');
    return this.line();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#input.end();
    await this.#ended;
  }
}

/** Runs the script to its end, and returns the lines that it has printed. Rejects with a `DriverFailure`. */
export async function runHelper(what: string, args: readonly string[]): Promise<string[]> {
  await using helper = new Helper(what, args);
  const lines: string[] = [];
  for (let line = await helper.line(); line !== 'done'; line = await helper.line()) lines.push(line);
  return lines;
}

/** The paths through which confined folders are reached. They work until this is disposed of. */
export interface Confined extends AsyncDisposable {
  /** The directory that contains `source`, under its name. */
  readonly root: string;
  /** The folder to read. It cannot be written. */
  readonly source: string;
  /** Translates a path below the writable directory. */
  writable(path: string): string;
}

/** What to confine. Hard links need one mount, so `writable` is the directory above all trees of a copy. */
export interface Confinement {
  readonly source?: FolderSource | undefined;
  readonly name?: string;
  readonly writable?: string;
}

/** Rejects with a `DriverFailure`. */
export async function confine({ source, name = 'source', writable }: Confinement): Promise<Confined> {
  const helper = new Helper(`open the folder ${source?.path ?? writable}`, [
    'show',
    ...(source === undefined ? [] : [name, 'ro', source.zfs ?? '-', source.path]),
    ...(writable === undefined ? [] : ['pool', 'rw', '-', await realpath(writable)]),
  ]);
  const root = `/proc/${await helper.line()}/cwd`;
  return {
    root,
    source: join(root, name),
    writable(path) {
      assert(writable !== undefined && isBelow(path, writable), 'only a path in the writable directory is confined');
      return join(root, 'pool', relative(writable, path));
    },
    [Symbol.asyncDispose]: () => helper[Symbol.asyncDispose](),
  };
}
