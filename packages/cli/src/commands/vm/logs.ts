/** `vm logs`: prints or follows a VM's console log or build log. */
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import type { Context } from '../../invocation/context.ts';
import { pause } from '../../sdk/client/deadline.ts';
import { throwIfRevoked } from '../../sdk/client/revocation.ts';
import { RECONNECT_MS } from '../../sdk/client/watch.ts';
import { ConnectionError } from '../../sdk/errors/connection-error.ts';
import { parseWholeNumber } from '../../sdk/requests/number.ts';
import { LINES_MAX, type LogReader, readLog, TRANSIENT } from '../../verbs/log-reader.ts';

const PAUSE_MS = 500;

export interface LogsOptions {
  readonly follow?: true;
  readonly lines: string;
  readonly build?: true;
}

/**
 * `vm logs NAME`. Prints the log byte for byte, whatever `-o` says. On a terminal, only text and colours are let
 * through.
 */
export async function logs(context: Context, [name = '']: readonly string[], options: LogsOptions): Promise<void> {
  const lines = parseWholeNumber('--lines', options.lines, 0, LINES_MAX);
  const kind = options.build === true ? 'build' : 'console';
  await readLog(context, `vm ${name}`, options.follow === true, (reader) =>
    new VmLog(reader, name, kind, lines).print(),
  );
}

/** Whether the VM exists, but its log is on another host or nowhere yet. */
function isElsewhere({ code, details }: N3xError): boolean {
  if (code === ERROR_CODES.conflict) return true;
  return code === ERROR_CODES.notFound && (details?.phase !== undefined || details?.kind === 'log');
}

/** Whether the VM itself does not exist. */
function isGone({ code, details }: N3xError): boolean {
  return code === ERROR_CODES.notFound && details?.kind === 'vm' && details.phase === undefined;
}

/** Prints a VM's log. When following, it reconnects after an outage, and continues on the new host if the VM moves. */
class VmLog {
  readonly #reader: LogReader;
  readonly #name: string;
  readonly #kind: string;
  /** The number of past lines to request when the log is next opened. */
  #lines: number;
  /** Whether the VM is known to have existed. From then on, its deletion and a lost connection are not errors. */
  #isKnown = false;
  /** Whether the note about waiting for a host has been printed since the log was last opened. */
  #isWaiting = false;

  constructor(reader: LogReader, name: string, kind: string, lines: number) {
    this.#reader = reader;
    this.#name = name;
    this.#kind = kind;
    this.#lines = lines;
  }

  async print(): Promise<void> {
    const { follows, signal } = this.#reader;
    if (!follows) return this.#read();
    while (!signal.aborted) {
      const openedAt = performance.now();
      try {
        await this.#read();
        // The stream has ended, because the VM has left its host. Ask again at once, so that no line from its next host
        // is missed. Pause only if the stream ended right away.
        if (performance.now() - openedAt > PAUSE_MS) continue;
      } catch (error) {
        if (signal.aborted) return;
        if (error instanceof N3xError && isElsewhere(error)) this.#expectNewHost(error);
        else if (error instanceof N3xError && this.#isKnown && isGone(error))
          return this.#note(`vm ${this.#name} was deleted`);
        else this.#reportOutageOrThrow(error);
      }
      await pause(PAUSE_MS, signal);
    }
  }

  async #read(): Promise<void> {
    const reader = this.#reader;
    const name = this.#name;
    const query = { kind: this.#kind, follow: reader.follows, lines: this.#lines };
    const body = await reader.open('getVmLogs', { params: { name }, query });
    this.#isWaiting = false;
    this.#isKnown = true;
    // A reconnect asks only for new lines. So some may be missing, but none is shown twice.
    this.#lines = 0;
    try {
      await reader.print(body);
    } catch (error) {
      if (!reader.signal.aborted)
        await throwIfRevoked(reader.context.client, {
          action: this.#kind === 'build' ? 'vm.logs' : 'vm.console',
          name,
        });
      throw error;
    }
  }

  /** Notes that the VM has no host or is not on its host yet, and prepares to read its next log from the start. */
  #expectNewHost(error: N3xError): void {
    if (!this.#isWaiting) this.#note(`waiting: ${error.message}`);
    this.#isWaiting = true;
    // On its next host the VM gets a new log, none of which has been printed.
    this.#lines = LINES_MAX;
    this.#isKnown = true;
  }

  /**
   * Reports an outage so that the caller can retry. Rethrows `error` if it is not transient, or the outage has lasted
   * too long.
   */
  #reportOutageOrThrow(error: unknown): void {
    // Retry a remote connection even if it cannot be opened: a laptop loses its network now and then.
    const mayReturn = this.#isKnown && this.#reader.context.client.via !== 'socket';
    const isRetryableDisconnect = error instanceof ConnectionError && (error.connected || mayReturn);
    const isTransient = error instanceof N3xError && this.#isKnown && TRANSIENT.has(error.code);
    if (!isRetryableDisconnect && !isTransient) throw error;
    const outageMs = this.#reader.reportOutage('connection lost, lines may be missing');
    if (outageMs > RECONNECT_MS) throw error;
  }

  #note(text: string): void {
    const { context } = this.#reader;
    if (!context.quiet) context.note(`n3xctl: ${text}`);
  }
}
