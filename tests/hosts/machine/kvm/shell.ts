/** A guest's shell that stays open, on its serial port or through ssh. A new one for each question would take seconds. */
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { EventEmitter, once } from 'node:events';
import type { Command } from '../../made-of.ts';

/** The limit of each wait in ms. */
export const SLOW_MS = 600_000;

/** The standard streams of a command that leads to a shell. */
export class Shell {
  readonly #child: ChildProcessWithoutNullStreams;
  readonly #changes = new EventEmitter();
  readonly #closed: Promise<unknown>;
  #isClosed = false;
  #output = '';
  #questions = 0;

  constructor([program, ...args]: Command) {
    this.#child = spawn(program, args);
    const add = (text: string) => {
      this.#output += text.replaceAll('\r', '');
      this.#changes.emit('change');
    };
    for (const stream of [this.#child.stdout, this.#child.stderr]) stream.setEncoding('utf8').on('data', add);
    this.#child.stdin.on('error', (error) => add(error.message));
    this.#closed = once(this.#child, 'close').then(() => {
      this.#isClosed = true;
      this.#changes.emit('change');
    });
  }

  /** All that it has printed, including errors. */
  get output(): string {
    return this.#output;
  }

  /** Drops the output so far. A console begins with old lines, which may look like answers. */
  forget(): void {
    this.#output = '';
  }

  /** Waits for a text. Rejects with the last output if the command ends first, or after {@link SLOW_MS}. */
  async prints(pattern: RegExp): Promise<RegExpExecArray> {
    const signal = AbortSignal.timeout(SLOW_MS);
    try {
      for (;;) {
        const found = pattern.exec(this.#output);
        if (found !== null) return found;
        if (this.#isClosed) throw new Error('it has ended');
        await once(this.#changes, 'change', { signal });
      }
    } catch (cause) {
      throw new Error(`no ${pattern} after: ${this.#output.slice(-1_500)}`, { cause });
    }
  }

  /** Sends a line. */
  type(line: string): void {
    this.#child.stdin.write(`${line}\n`);
  }

  /** Runs a line that must succeed, and returns its trimmed output. */
  async ask(line: string): Promise<string> {
    const number = ++this.#questions;
    this.type(`echo @${number}; (${line}) 2>&1; echo @${number}:$?`);
    const [, output = '', code] = await this.prints(new RegExp(`@${number}\n(.*)@${number}:(\\d+)\n`, 's'));
    if (code !== '0') throw new Error(`${line}: exit ${code}: ${output}`);
    return output.trim();
  }

  /** Ends the command. */
  async close(): Promise<void> {
    this.#child.kill();
    await this.#closed;
  }
}
