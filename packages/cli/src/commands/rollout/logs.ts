/** `rollout logs`: what a rollout did on a host. Following goes on while the host, or its n3xd, restarts. */
import { ERROR_CODES, type ErrorCode, N3xError } from '@n3x/core/base/errors';
import type { Context } from '../../invocation/context.ts';
import { CommandFailure } from '../../output/error-report.ts';
import { Deadline, pause } from '../../sdk/client/deadline.ts';
import { ConnectionError } from '../../sdk/errors/connection-error.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { parseWholeNumber } from '../../sdk/requests/number.ts';
import { ControlFilter } from '../../sdk/texts/control-filter.ts';

const LINES_MAX = 100_000;
/** Time limit in ms for a read of the rollout. */
const READ_MS = 12_000;
const PAUSE_MS = 1_000;
/** Lines of the journal begin with their time. Those before are the output of Nix. */
const TIMED = /^(\d{4}-\d\d-\d\dT[\d:.]+Z) /;

/** Flags of `rollout logs`. */
export interface LogsOptions {
  readonly follow?: true;
  readonly lines: string;
}

/** The last rollout with this host. Throws `UsageError` if no rollout had it. */
async function lastWith(context: Context, host: string): Promise<string> {
  const read = { deadline: context.requestDeadline(), query: context.consistency };
  const { items } = await context.call('listRollouts', read);
  for (const { name } of items.toReversed()) {
    const { hosts } = await context.call('getRollout', { ...read, params: { name } });
    if (hosts.some((one) => one.host === host)) return name;
  }
  throw new UsageError(`no rollout had host ${host}`, '`n3xctl rollout list` lists the rollouts');
}

/** `rollout logs [ROLLOUT] HOST`. */
export async function logs(context: Context, args: readonly string[], options: LogsOptions): Promise<void> {
  const lines = parseWholeNumber('--lines', options.lines, 0, LINES_MAX);
  const host = args.at(-1) ?? '';
  const name = args.length > 1 ? (args[0] ?? '') : await lastWith(context, host);
  const follow = options.follow === true;
  const { interrupted } = context.terminal;
  const limitMs = context.timeoutMs ?? (follow ? undefined : context.requestDeadline().spanMs);
  const limit = limitMs === undefined ? undefined : new Deadline(limitMs).signal();
  const signal = limit === undefined ? interrupted : AbortSignal.any([interrupted, limit.signal]);
  try {
    await new LogReader(context, { name, host }, signal).run(lines, follow);
  } finally {
    limit?.stop();
  }
  if (limit?.signal.aborted !== true || interrupted.aborted) return;
  throw new CommandFailure(ERROR_CODES.timeout, `stopped reading the log of ${host} after ${(limitMs ?? 0) / 1000} s`);
}

/** Errors that pass while a host or its n3xd restarts. */
const PASSING: ReadonlySet<ErrorCode> = new Set([
  ERROR_CODES.unreachable,
  ERROR_CODES.timeout,
  ERROR_CODES.noQuorum,
  ERROR_CODES.overloaded,
]);

function mayPass(error: unknown): boolean {
  return error instanceof ConnectionError || (error instanceof N3xError && PASSING.has(error.code));
}

class LogReader {
  readonly #context: Context;
  readonly #params: { readonly name: string; readonly host: string };
  readonly #signal: AbortSignal;
  readonly #filter: ControlFilter | undefined;
  /** Time of the last line from the journal, and the lines with this time. They are not shown again. */
  #lastTime = '';
  #lastLines = new Set<string>();
  #wasOpened = false;
  #isLost = false;

  constructor(context: Context, params: { readonly name: string; readonly host: string }, signal: AbortSignal) {
    this.#context = context;
    this.#params = params;
    this.#signal = signal;
    this.#filter = context.terminal.stdout.isTTY === true ? new ControlFilter() : undefined;
  }

  async run(lines: number, follow: boolean): Promise<void> {
    while (!this.#signal.aborted) {
      try {
        // After a loss, the whole log shows what happened meanwhile.
        return await this.#read(this.#wasOpened ? LINES_MAX : lines, follow);
      } catch (error) {
        if (this.#signal.aborted) return;
        if (!follow || !this.#wasOpened || !mayPass(error) || (await this.#isOver())) throw error;
        if (!this.#isLost) this.#context.note(`n3xctl: lost ${this.#params.host}, waiting for it`);
        this.#isLost = true;
      }
      await pause(PAUSE_MS, this.#signal);
    }
  }

  /** Whether the host's part is over, so that nothing more will come. False while nobody can tell. */
  async #isOver(): Promise<boolean> {
    const { name, host } = this.#params;
    try {
      const read = { deadline: this.#context.deadline(READ_MS), query: { consistency: 'stale' as const } };
      const { hosts, state } = await this.#context.call('getRollout', { ...read, params: { name } });
      return (state === 'done' || state === 'aborted') && hosts.some((one) => one.host === host && !one.reachable);
    } catch (error) {
      if (mayPass(error)) return false;
      throw error;
    }
  }

  async #read(lines: number, follow: boolean): Promise<void> {
    const answer = await this.#context.client.stream('getRolloutLog', {
      params: this.#params,
      query: { lines, follow },
      signal: this.#signal,
    });
    if (this.#isLost) this.#context.note('n3xctl: connected again');
    this.#isLost = false;
    this.#wasOpened = true;
    let rest = '';
    const decoder = new TextDecoder();
    try {
      for await (const chunk of answer.body) {
        const parts = (rest + decoder.decode(chunk, { stream: true })).split('\n');
        rest = parts.pop() ?? '';
        await this.#write(parts.filter((line) => this.#isNew(line)).map((line) => `${line}\n`));
      }
    } catch (cause) {
      throw new ConnectionError('the connection broke while reading the log', { connected: true, cause });
    }
    if (rest !== '') await this.#write([rest]);
  }

  #isNew(line: string): boolean {
    const [, time] = TIMED.exec(line) ?? [];
    if (time === undefined) return this.#lastTime === '';
    if (time < this.#lastTime || (time === this.#lastTime && this.#lastLines.has(line))) return false;
    if (time !== this.#lastTime) this.#lastLines = new Set();
    this.#lastTime = time;
    this.#lastLines.add(line);
    return true;
  }

  async #write(lines: readonly string[]): Promise<void> {
    if (lines.length === 0) return;
    const { stdout } = this.#context.terminal;
    const bytes = Buffer.from(lines.join(''));
    if (stdout.write(this.#filter?.push(bytes) ?? bytes)) return;
    await new Promise((resolve) => stdout.once('drain', resolve));
  }
}
