/**
 * `api METHOD PATH [BODY]`: sends one request to the HTTP API, like curl, but keeps the API key out of the command
 * line.
 */
import { once } from 'node:events';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { parseJson } from '@n3x/core/base/json';
import type { Context } from '../../invocation/context.ts';
import { Deadline } from '../../sdk/client/deadline.ts';
import type { HttpAnswer } from '../../sdk/client/http.ts';
import { readLines, SILENCE_MS, type WatchLine, watchError } from '../../sdk/client/watch.ts';
import { ConnectionError } from '../../sdk/errors/connection-error.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { parseChoice } from '../../sdk/requests/choices.ts';
import { readInput } from '../../terminal/text-input.ts';

const METHODS = ['GET', 'POST', 'PUT', 'DELETE'] as const;

async function readBody({ terminal }: Context, bodyArgument: string): Promise<string> {
  const text =
    bodyArgument === '-' || bodyArgument.startsWith('@')
      ? await readInput(terminal, bodyArgument.replace(/^@/, ''))
      : bodyArgument;
  if (parseJson(text) === undefined)
    throw new UsageError('the body is not JSON: give JSON, @FILE, or - for standard input');
  return text;
}

/** The lines of a watch. It throws after a line with an error. */
async function* watchLines({ body }: HttpAnswer): AsyncGenerator<string> {
  for await (const text of readLines(body, SILENCE_MS)) {
    yield `${text}\n`;
    const line = parseJson(text) as WatchLine | undefined;
    if (line?.type === 'error') throw watchError(line.error);
  }
}

/** Prints the answer as it arrives. A stream has no time limit, unless `--timeout` sets one. */
export async function request(
  context: Context,
  [methodName = '', path = '', bodyArgument]: readonly string[],
): Promise<void> {
  const method = parseChoice('method', methodName.toUpperCase(), METHODS);
  if (!/^\/[!-~]*$/.test(path))
    throw new UsageError('the path starts with / and is percent-encoded, for example /v1/vms');
  if (method === 'GET' && bodyArgument !== undefined)
    throw new UsageError('GET takes no body: put a query into the path');
  if (context.options.stale === true) throw new UsageError('--stale does not change the path: add ?consistency=stale');
  const body = bodyArgument === undefined ? {} : { body: await readBody(context, bodyArgument) };
  const { stdout, interrupted } = context.terminal;
  const { client, timeoutMs } = context;
  const answer = await client.request(
    { method, path, ...body },
    { deadline: context.requestDeadline(), signal: interrupted },
  );
  const timeLimit = timeoutMs === undefined ? undefined : new Deadline(timeoutMs).signal();
  timeLimit?.signal.addEventListener('abort', () => answer.body.destroy(new Error('the time is up')));
  try {
    for await (const chunk of /^\/v1\/watch(\?|$)/.test(path) ? watchLines(answer) : answer.body) {
      if (!stdout.write(chunk)) await once(stdout, 'drain');
    }
    if (answer.headers['content-type']?.startsWith('application/json')) context.write('\n');
  } catch (cause) {
    if (cause instanceof N3xError) throw cause;
    if (timeLimit?.signal.aborted)
      throw new N3xError(ERROR_CODES.timeout, `stopped reading after ${context.options.timeout}`);
    throw new ConnectionError('the answer broke off: the connection was lost, or your access has ended', {
      connected: true,
      cause,
    });
  } finally {
    timeLimit?.stop();
  }
}
