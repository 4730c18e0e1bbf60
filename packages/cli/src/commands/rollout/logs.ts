/**
 * `rollout logs`: prints what a rollout did on a host. With `--follow`, it reconnects when the host or its n3xd
 * restarts.
 */
import { N3xError } from '@n3x/core/base/errors';
import type { Context } from '../../invocation/context.ts';
import { pause } from '../../sdk/client/deadline.ts';
import { ConnectionError } from '../../sdk/errors/connection-error.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { parseWholeNumber } from '../../sdk/requests/number.ts';
import { LINES_MAX, type LogReader, readLog, TRANSIENT } from '../../verbs/log-reader.ts';

/** Time limit in ms for a read of the rollout. */
const READ_MS = 12_000;
const PAUSE_MS = 1_000;
/** Matches the timestamp that starts a journal line. The lines before the first timestamp are the output of Nix. */
const TIMESTAMP = /^(\d{4}-\d\d-\d\dT[\d:.]+Z) /;

export interface LogsOptions {
  readonly follow?: true;
  readonly lines: string;
}

/** The last rollout with this host. Throws `UsageError` if no rollout had it. */
async function lastRolloutWith(context: Context, host: string): Promise<string> {
  const read = { deadline: context.requestDeadline(), query: context.consistency };
  const { items } = await context.call('listRollouts', read);
  for (const { name } of items.toReversed()) {
    const { hosts } = await context.call('getRollout', { ...read, params: { name } });
    if (hosts.some((one) => one.host === host)) return name;
  }
  throw new UsageError(`no rollout has included host ${host}`, '`n3xctl rollout list` lists the rollouts');
}

/** `rollout logs [ROLLOUT] HOST`. */
export async function logs(context: Context, args: readonly string[], options: LogsOptions): Promise<void> {
  const lines = parseWholeNumber('--lines', options.lines, 0, LINES_MAX);
  const host = args.at(-1) ?? '';
  const name = args.length > 1 ? (args[0] ?? '') : await lastRolloutWith(context, host);
  await readLog(context, host, options.follow === true, (reader) => printLog(reader, name, host, lines));
}

function mayRetry(error: unknown): boolean {
  return error instanceof ConnectionError || (error instanceof N3xError && TRANSIENT.has(error.code));
}

async function printLog(reader: LogReader, name: string, host: string, lines: number): Promise<void> {
  const { context, signal } = reader;
  const isNew = unseenLineFilter();
  let wasOpened = false;
  while (!signal.aborted) {
    try {
      // After a lost connection, fetch the whole log so that nothing is missed. The filter drops the lines that were
      // already printed.
      const body = await reader.open('getRolloutLog', {
        params: { name, host },
        query: { lines: wasOpened ? LINES_MAX : lines, follow: reader.follows },
      });
      wasOpened = true;
      return await reader.print(filterLines(body, isNew));
    } catch (error) {
      if (signal.aborted) return;
      if (!reader.follows || !wasOpened || !mayRetry(error) || (await hasLogEnded(context, name, host))) throw error;
      reader.reportOutage(`lost ${host}, waiting for it`);
    }
    await pause(PAUSE_MS, signal);
  }
}

/**
 * Whether the rollout has ended and the host is unreachable, so that no more lines will come. False while no n3xd
 * answers.
 */
async function hasLogEnded(context: Context, name: string, host: string): Promise<boolean> {
  try {
    const read = { deadline: context.deadline(READ_MS), query: { consistency: 'stale' as const } };
    const { hosts, state } = await context.call('getRollout', { ...read, params: { name } });
    return (state === 'done' || state === 'aborted') && hosts.some((one) => one.host === host && !one.reachable);
  } catch (error) {
    if (mayRetry(error)) return false;
    throw error;
  }
}

async function* filterLines(body: AsyncIterable<Buffer>, keep: (line: string) => boolean): AsyncGenerator<Buffer> {
  const decoder = new TextDecoder();
  let rest = '';
  for await (const chunk of body) {
    const lines = (rest + decoder.decode(chunk, { stream: true })).split('\n');
    rest = lines.pop() ?? '';
    const kept = lines.filter(keep);
    if (kept.length > 0) yield Buffer.from(`${kept.join('\n')}\n`);
  }
  if (rest !== '') yield Buffer.from(rest);
}

/**
 * Creates a filter that passes each journal line only once. It remembers the latest timestamp, and the lines with that
 * timestamp.
 */
function unseenLineFilter(): (line: string) => boolean {
  let lastTime = '';
  const lastLines = new Set<string>();
  return (line) => {
    const [, time] = TIMESTAMP.exec(line) ?? [];
    // Nix's output has no timestamps, so it passes only until the first journal line has been seen.
    if (time === undefined) return lastTime === '';
    if (time < lastTime || lastLines.has(line)) return false;
    if (time !== lastTime) lastLines.clear();
    lastTime = time;
    lastLines.add(line);
    return true;
  };
}
