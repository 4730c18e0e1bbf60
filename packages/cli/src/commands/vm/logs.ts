import { ERROR_CODES, type ErrorCode, N3xError } from '@n3x/core/base/errors';
import type { Context } from '../../invocation/context.ts';
import { CommandFailure } from '../../output/error-report.ts';
import { Deadline, pause } from '../../sdk/client/deadline.ts';
import { throwIfRevoked } from '../../sdk/client/revocation.ts';
import { FOLLOW_PATIENCE_MS } from '../../sdk/client/watch.ts';
import { ConnectionError } from '../../sdk/errors/connection-error.ts';
import { parseWholeNumber } from '../../sdk/requests/number.ts';
import { ControlFilter } from '../../sdk/texts/control-filter.ts';

const LINES_MAX = 100_000;
const PAUSE_MS = 500;

/** Flags of `vm logs`. */
export interface LogsOptions {
  readonly follow?: true;
  readonly lines: string;
  readonly build?: true;
}

/** `vm logs NAME`. Output is the log itself, byte for byte, whatever `-o` says; on a terminal only text and colours of it. */
export async function logs(context: Context, [name = '']: readonly string[], options: LogsOptions): Promise<void> {
  const lines = parseWholeNumber('--lines', options.lines, 0, LINES_MAX);
  const follow = options.follow === true;
  const { interrupted } = context.terminal;
  const limitMs = context.timeoutMs ?? (follow ? undefined : context.requestDeadline().spanMs);
  const limit = limitMs === undefined ? undefined : new Deadline(limitMs).signal();
  const signal = limit === undefined ? interrupted : AbortSignal.any([interrupted, limit.signal]);
  const query = { kind: options.build === true ? 'build' : 'console', follow };
  try {
    await new LogReader(context, name, query, signal).run(lines);
  } finally {
    limit?.stop();
  }
  if (limit?.signal.aborted === true && !interrupted.aborted) {
    throw new CommandFailure(
      ERROR_CODES.timeout,
      `stopped reading the log of vm ${name} after ${(limitMs ?? 0) / 1000} s`,
    );
  }
}

/** Errors that pass while another host takes over. */
const PASSING: ReadonlySet<ErrorCode> = new Set([
  ERROR_CODES.unreachable,
  ERROR_CODES.timeout,
  ERROR_CODES.noQuorum,
  ERROR_CODES.overloaded,
]);

/** Whether the VM exists, but its log is on another host or nowhere yet. */
function isElsewhere({ code, details }: N3xError): boolean {
  if (code === ERROR_CODES.conflict) return true;
  return code === ERROR_CODES.notFound && (details?.phase !== undefined || details?.kind === 'log');
}

function isGone({ code, details }: N3xError): boolean {
  return code === ERROR_CODES.notFound && details?.kind === 'vm' && details.phase === undefined;
}

class LogReader {
  readonly #context: Context;
  readonly #name: string;
  readonly #query: { readonly kind: string; readonly follow: boolean };
  readonly #signal: AbortSignal;
  /** Lines to begin with when the log is opened next. */
  #wanted = 0;
  /** Whether the VM was seen: from then on its end, and a lost connection, are nothing unexpected. */
  #isKnown = false;
  #isWaiting = false;
  #lostAt: number | undefined;

  constructor(context: Context, name: string, query: { kind: string; follow: boolean }, signal: AbortSignal) {
    this.#context = context;
    this.#name = name;
    this.#query = query;
    this.#signal = signal;
  }

  async run(lines: number): Promise<void> {
    if (!this.#query.follow) return this.#read(lines, () => undefined);
    this.#wanted = lines;
    while (!this.#signal.aborted) {
      const openedAt = performance.now();
      try {
        await this.#read(this.#wanted, () => this.#opened());
        // The VM has left its host. Ask again without a pause, so that no line from its next host is missed.
        if (performance.now() - openedAt > PAUSE_MS) continue;
      } catch (error) {
        if (this.#signal.aborted) return;
        if (error instanceof N3xError && isElsewhere(error)) this.#waits(error);
        else if (error instanceof N3xError && this.#isKnown && isGone(error))
          return this.#tell(`vm ${this.#name} was deleted`);
        else this.#lost(error);
      }
      await pause(PAUSE_MS, this.#signal);
    }
  }

  #opened(): void {
    if (this.#lostAt !== undefined) this.#context.note('n3xctl: connected again');
    this.#lostAt = undefined;
    this.#isWaiting = false;
    this.#isKnown = true;
    // After a loss only what is new is asked for: lines printed meanwhile may be missing, none is shown twice.
    this.#wanted = 0;
  }

  /** The VM has no host, or is not on its host yet. */
  #waits(error: N3xError): void {
    if (!this.#isWaiting) this.#tell(`waiting: ${error.message}`);
    this.#isWaiting = true;
    // On its next host the VM gets a new log, and nothing of that was printed yet.
    this.#wanted = LINES_MAX;
    this.#isKnown = true;
  }

  /** Throws `error` if another attempt is pointless. */
  #lost(error: unknown): void {
    // A laptop loses its network now and then.
    const mayReturn = this.#isKnown && this.#context.client.via !== 'socket';
    const isBroken = error instanceof ConnectionError && (error.connected || mayReturn);
    const isPassing = error instanceof N3xError && this.#isKnown && PASSING.has(error.code);
    if (!isBroken && !isPassing) throw error;
    if (this.#lostAt === undefined) this.#context.note('n3xctl: connection lost, lines may be missing');
    this.#lostAt ??= performance.now();
    if (performance.now() - this.#lostAt > FOLLOW_PATIENCE_MS) throw error;
  }

  #tell(text: string): void {
    if (!this.#context.quiet) this.#context.note(`n3xctl: ${text}`);
  }

  async #read(lines: number, opened: () => void): Promise<void> {
    const answer = await this.#context.client.stream('getVmLogs', {
      params: { name: this.#name },
      query: { ...this.#query, lines },
      signal: this.#signal,
    });
    opened();
    const { stdout } = this.#context.terminal;
    const filter = stdout.isTTY === true ? new ControlFilter() : null;
    try {
      for await (const chunk of answer.body) {
        if (!stdout.write(filter === null ? chunk : filter.push(chunk)))
          await new Promise((resolve) => stdout.once('drain', resolve));
      }
    } catch (cause) {
      if (!this.#signal.aborted) await throwIfRevoked(this.#context.client, { action: 'vm.logs', name: this.#name });
      throw new ConnectionError('the connection broke while reading the log', { connected: true, cause });
    }
  }
}
