/** Copies a log from n3xd to standard output. Each verb decides where its log resumes after a lost connection. */
import { ControlFilter } from '@n3x/core/base/control-filter';
import { ERROR_CODES, type ErrorCode } from '@n3x/core/base/errors';
import type { Context } from '../invocation/context.ts';
import { CommandFailure } from '../output/error-report.ts';
import type { StreamOptions } from '../sdk/client/api-client.ts';
import { Deadline } from '../sdk/client/deadline.ts';
import { ConnectionError } from '../sdk/errors/connection-error.ts';

/** Maximum number of past lines that the API returns. */
export const LINES_MAX = 100_000;

/** Errors that end by themselves, once a host has restarted or another has taken over. */
export const TRANSIENT: ReadonlySet<ErrorCode> = new Set([
  ERROR_CODES.unreachable,
  ERROR_CODES.timeout,
  ERROR_CODES.noQuorum,
  ERROR_CODES.overloaded,
]);

/** Reads one log, over any number of connections. */
export class LogReader {
  readonly context: Context;
  /** Whether it keeps reading new lines, as with `--follow`. */
  readonly follows: boolean;
  /** Aborts at Ctrl-C or at the time limit. */
  readonly signal: AbortSignal;
  #lostAtMs: number | undefined;

  constructor(context: Context, follows: boolean, signal: AbortSignal) {
    this.context = context;
    this.follows = follows;
    this.signal = signal;
  }

  /** Opens the log, and prints a note if this is a reconnect. Rejects with `N3xError` or `ConnectionError`. */
  async open(
    operation: 'getVmLogs' | 'getRolloutLog',
    request: Pick<StreamOptions, 'params' | 'query'>,
  ): Promise<AsyncIterable<Buffer>> {
    const { body } = await this.context.client.stream(operation, { ...request, signal: this.signal });
    if (this.#lostAtMs !== undefined) this.context.note('n3xctl: connected again');
    this.#lostAtMs = undefined;
    return body;
  }

  /** Prints all chunks. A terminal gets only their text and colours. Rejects with `ConnectionError` if they break off. */
  async print(chunks: AsyncIterable<Buffer>): Promise<void> {
    const { stdout } = this.context.terminal;
    const filter = stdout.isTTY === true ? new ControlFilter() : undefined;
    try {
      for await (const chunk of chunks) {
        if (!stdout.write(filter?.push(chunk) ?? chunk)) await new Promise((resolve) => stdout.once('drain', resolve));
      }
    } catch (cause) {
      throw new ConnectionError('the connection broke while reading the log', { connected: true, cause });
    }
  }

  /** Prints `note` once for each outage. Gives the length of the outage so far, in ms. */
  reportOutage(note: string): number {
    if (this.#lostAtMs === undefined) this.context.note(`n3xctl: ${note}`);
    this.#lostAtMs ??= performance.now();
    return performance.now() - this.#lostAtMs;
  }
}

/**
 * Runs `read` within the command's time limit. With `--follow` there is no limit by default. `owner` names the log's
 * object in the message. Rejects with `CommandFailure` when time is up.
 */
export async function readLog(
  context: Context,
  owner: string,
  follows: boolean,
  read: (reader: LogReader) => Promise<void>,
): Promise<void> {
  const { interrupted } = context.terminal;
  const limitMs = context.timeoutMs ?? (follows ? undefined : context.requestDeadline().spanMs);
  if (limitMs === undefined) return await read(new LogReader(context, follows, interrupted));
  const limit = new Deadline(limitMs).signal();
  await read(new LogReader(context, follows, AbortSignal.any([interrupted, limit.signal]))).finally(limit.stop);
  if (!limit.signal.aborted || interrupted.aborted) return;
  throw new CommandFailure(ERROR_CODES.timeout, `stopped reading the log of ${owner} after ${limitMs / 1000} s`);
}
