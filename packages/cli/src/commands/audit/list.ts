/** `audit`: prints or follows the audit log. */
import type { RouteResult } from '@n3x/core/api/routes';
import { ERROR_CODES } from '@n3x/core/base/errors';
import type { AuditLine } from '@n3x/core/model/user/audit';
import type { Context } from '../../invocation/context.ts';
import { auditText } from '../../output/audit-text.ts';
import { CommandFailure } from '../../output/error-report.ts';
import { readLines } from '../../sdk/client/watch.ts';
import { ConnectionError } from '../../sdk/errors/connection-error.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import type { QueryValues } from '../../sdk/operations/operations.ts';
import { parseSince } from '../../sdk/requests/duration.ts';
import { parseWholeNumber } from '../../sdk/requests/number.ts';
import { parseSanitised } from '../../sdk/texts/audit-lines.ts';

/** The default and the maximum for `--lines`. */
const LINES = 100;
const LINES_MAX = 5_000;
/** Time limit in ms between two lines of the stream, including keep-alives. */
const SILENCE_MS = 25_000;

export interface AuditOptions {
  readonly principal?: string;
  readonly action?: string;
  readonly host?: string;
  readonly search?: string;
  readonly refused?: true;
  readonly since?: string;
  readonly until?: string;
  readonly lines?: string;
  readonly follow?: true;
}

function queryOf(context: Context, { since, until, lines, ...filter }: AuditOptions): QueryValues {
  if (until !== undefined && filter.follow)
    throw new UsageError('--until and --follow exclude each other: leave one out');
  const parseTime = (flag: string, text: string): number => Math.max(0, parseSince(flag, text, Date.now()));
  const sinceMs = since === undefined ? 0 : parseTime('--since', since);
  const untilMs = until === undefined ? undefined : parseTime('--until', until);
  if (untilMs !== undefined && untilMs < sinceMs) throw new UsageError('--until is before --since: swap them');
  const defaultLimit = since === undefined ? LINES : LINES_MAX;
  return {
    ...filter,
    ...(context.options.project === undefined ? {} : { project: context.project }),
    ...(untilMs === undefined ? {} : { untilMs }),
    sinceMs,
    limit: lines === undefined ? defaultLimit : parseWholeNumber('--lines', lines, 0, LINES_MAX),
  };
}

/**
 * Prints the lines of the stream as they arrive. Structured output without `--follow` is collected into one document.
 */
async function print(context: Context, texts: AsyncIterable<string>, isFollowed: boolean): Promise<void> {
  const isDocument = context.structured && !isFollowed;
  const items: AuditLine[] = [];
  const warnings: { host: string; message: string }[] = [];
  let more = false;
  for await (const text of texts) {
    const line = parseSanitised<RouteResult<'getAudit'>>(text);
    if (line.type === 'alive') continue;
    if (line.type === 'more') more = true;
    else if (line.type === 'warning') {
      if (isDocument) warnings.push({ host: line.host, message: line.message });
      context.note(`n3xctl: ${line.message}`);
    } else if (isDocument) items.push(line);
    else await context.showItem(line, () => auditText(line, context.paint, context.options.output === 'wide'));
  }
  if (isDocument) await context.showStructured({ items, more, warnings });
  else if (more && !context.quiet) context.note('note: there are earlier lines: use --lines or --until');
}

export async function list(context: Context, _args: readonly string[], options: AuditOptions): Promise<void> {
  const query = queryOf(context, options);
  const { interrupted } = context.terminal;
  const timeLimit = context.timeoutMs === undefined ? undefined : context.requestDeadline().signal();
  const signal = timeLimit === undefined ? interrupted : AbortSignal.any([interrupted, timeLimit.signal]);
  try {
    const { body } = await context.client.stream('getAudit', { query, signal });
    await print(context, readLines(body, SILENCE_MS), options.follow === true);
  } catch (error) {
    if (timeLimit?.signal.aborted === true) {
      throw new CommandFailure(ERROR_CODES.timeout, `stopped reading after ${context.options.timeout} (--timeout)`);
    }
    // n3xd cuts the stream when the caller loses permission. Send another request, which then fails with the real
    // reason.
    if (error instanceof ConnectionError && error.connected && !signal.aborted) {
      const { follow: _, ...filter } = query;
      (await context.client.stream('getLocalAudit', { query: { ...filter, limit: 0 }, signal })).body.destroy();
    }
    throw error;
  } finally {
    timeLimit?.stop();
  }
}
