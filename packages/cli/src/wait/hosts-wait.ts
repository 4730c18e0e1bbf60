/** Waits until the hosts have applied a change. Each host is asked for its own progress. */

import type { HostProgress, ProgressSubject } from '@n3x/core/api/progress-routes';
import { ERROR_CODES } from '@n3x/core/base/errors';
import { type Context, REQUEST_TIMEOUT_MS, WAIT_TIMEOUT_MS } from '../invocation/context.ts';
import { CommandFailure } from '../output/error-report.ts';
import { Deadline } from '../sdk/client/deadline.ts';
import { eachHost } from '../sdk/client/each-host.ts';
import { printable } from '../sdk/texts/printable.ts';
import { isTransient, pollWithProgress } from './poll.ts';

/** The flag of the verbs that wait for hosts. */
export interface WaitFlag {
  readonly wait?: boolean;
}

/** Maximum number of hosts that one line names. */
const NAMED_MAX = 8;

/**
 * Asks one host for its progress. Returns undefined if the wait itself has ended meanwhile, so that the caller keeps
 * the host's previous answer.
 */
async function askProgress(
  context: Context,
  waitDeadline: Deadline,
  name: string,
  query: ProgressSubject,
): Promise<HostProgress | undefined> {
  const deadline = waitDeadline.remainingMs() < REQUEST_TIMEOUT_MS ? waitDeadline : new Deadline(REQUEST_TIMEOUT_MS);
  const signal = context.terminal.interrupted;
  if (waitDeadline.passed || signal.aborted) return undefined;
  try {
    return await context.call('getHostProgress', { deadline, signal, params: { name }, query });
  } catch (error) {
    if (isTransient(error)) return deadline === waitDeadline ? undefined : { state: 'working', message: error.message };
    throw error;
  }
}

/**
 * Waits for the named hosts, or for all. Rejects with `CommandFailure` when time is up. If a host is down or fails, it
 * rejects once the others are done.
 */
export async function waitForHosts(
  context: Context,
  subject: ProgressSubject,
  names?: readonly string[],
): Promise<void> {
  const deadline = context.deadline(WAIT_TIMEOUT_MS);
  const allHostNames = async () => (await context.call('listHosts', { deadline })).items.map(({ name }) => name);
  const unfinished = new Map<string, HostProgress>(
    (names ?? (await allHostNames())).map((name) => [name, { state: 'working', message: 'it has not answered' }]),
  );
  const title = `${subject.kind === 'backup' ? 'job' : subject.kind} ${subject.object}`;
  const waitStatus = () => {
    const named = [...unfinished].slice(0, NAMED_MAX).map(([name, { message }]) => `${name} (${printable(message)})`);
    const more = unfinished.size > NAMED_MAX ? ` and ${unfinished.size - NAMED_MAX} more` : '';
    const details = { hosts: Object.fromEntries(unfinished) };
    return { what: `${title} on ${named.join(', ')}${more}`, show: 'n3xctl host list', details };
  };
  await pollWithProgress(context, deadline, waitStatus, async () => {
    await eachHost([...unfinished.keys()], async (name) => {
      const progress = await askProgress(context, deadline, name, subject);
      if (progress?.state === 'done') unfinished.delete(name);
      else if (progress !== undefined) unfinished.set(name, progress);
    });
    return [...unfinished.values()].some(({ state }) => state === 'working') ? undefined : true;
  });
  if (unfinished.size === 0) return;
  const { what, details } = waitStatus();
  throw new CommandFailure(ERROR_CODES.driver, `the change is accepted, but not confirmed for ${what}`, {
    hint: 'each host applies it as soon as it can',
    details,
  });
}
