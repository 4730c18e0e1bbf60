/**
 * Sends requests to a test guest over its serial console, which needs no network. `guest-init.sh` defines the requests.
 */
import { randomBytes } from 'node:crypto';
import type { Duplex } from 'node:stream';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import type { Context } from '../../invocation/context.ts';
import { type Deadline, pause } from '../../sdk/client/deadline.ts';
import { CONSOLE_UPGRADE } from '../../sdk/operations/operations.ts';
import { isClusterError } from './results.ts';

/** Time in ms until a request is repeated. A console loses input while it connects. */
const REPEAT_MS = 2_000;
/** Repeats without any output after which the connection counts as dead, as it is when the VM's host is lost. */
const SILENT_REPEATS = 5;
/** Characters of output that are kept. */
const KEPT_LENGTH = 4_096;

/** The console of one VM. It connects again after a restart or a move. */
export class GuestConsole {
  readonly #context: Context;
  readonly #name: string;
  #stream: Duplex | undefined;
  #output = '';
  #silentRepeats = 0;
  #onOutput: () => void = () => undefined;

  constructor(context: Context, name: string) {
    this.#context = context;
    this.#name = name;
  }

  /**
   * Sends a request, repeats it until the guest answers, and returns the answer split into words. Rejects with
   * `N3xError` if the request fails in the guest, or gets no answer in time. `onSilence` runs before each repeat, and
   * may end the wait by rejecting.
   */
  async ask(request: string, deadline: Deadline, onSilence?: () => Promise<void>): Promise<string[]> {
    const { interrupted } = this.#context.terminal;
    const id = randomBytes(4).toString('hex');
    const answer = new RegExp(`n3x-test ${id} (ok|failed) (.*) ;`);
    const answered = new AbortController();
    let match: string[] = [];
    this.#onOutput = () => {
      match = answer.exec(this.#output) ?? match;
      if (match.length > 0) answered.abort();
    };
    let problem = '';
    while (match.length === 0 && !deadline.passed && !interrupted.aborted) {
      problem = await this.#send(`${id} ${request}\n`);
      await pause(Math.min(REPEAT_MS, deadline.remainingMs()), AbortSignal.any([answered.signal, interrupted]));
      if (match.length === 0 && !deadline.passed && !interrupted.aborted) await onSilence?.();
    }
    const [, result, text = ''] = match;
    const [verb] = request.split(' ');
    if (result === 'ok') return text.split(' ').filter((word) => word !== '');
    if (result === 'failed') throw new N3xError(ERROR_CODES.driver, `"${verb}" failed in the guest: ${text.trim()}`);
    throw new N3xError(ERROR_CODES.timeout, `the guest did not answer "${verb}" on its console in time${problem}`);
  }

  /** Ends the connection. The next request opens another. */
  close(): void {
    this.#stream?.destroy();
    this.#stream = undefined;
  }

  /**
   * Sends a line, and opens the console first if necessary. Returns an empty string on success, or else `: REASON` to
   * append to an error message.
   */
  async #send(line: string): Promise<string> {
    if (this.#silentRepeats >= SILENT_REPEATS) this.close();
    try {
      if (this.#stream === undefined || this.#stream.destroyed) this.#stream = await this.#open();
    } catch (error) {
      if (!isClusterError(error)) throw error;
      if (error instanceof N3xError && error.code === ERROR_CODES.forbidden) throw error;
      return `: ${error.message}`;
    }
    this.#silentRepeats += 1;
    this.#stream.write(line);
    return '';
  }

  async #open(): Promise<Duplex> {
    const { client, terminal } = this.#context;
    const options = { params: { name: this.#name }, signal: terminal.interrupted, openMs: SILENT_REPEATS * REPEAT_MS };
    const { stream } = await client.upgrade('openVmConsole', CONSOLE_UPGRADE, options);
    this.#silentRepeats = 0;
    for (const event of ['end', 'error']) stream.on(event, () => stream.destroy());
    stream.on('data', (bytes: Buffer) => {
      this.#silentRepeats = 0;
      this.#output = (this.#output + bytes.toString('latin1')).slice(-KEPT_LENGTH);
      this.#onOutput();
    });
    return stream.resume();
  }
}
