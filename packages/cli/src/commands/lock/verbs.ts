/**
 * Implements all `lock` verbs except `run`. A claim is one holder's request for a lock. It holds the lock, or waits in
 * its queue.
 */
import type { RouteResult } from '@n3x/core/api/routes';
import type { Context } from '../../invocation/context.ts';
import { lockDetails, lockTable } from '../../output/lock-text.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { parseWholeNumber } from '../../sdk/requests/number.ts';
import { formatSpan } from '../../sdk/texts/age.ts';
import { readingVerbs } from '../../verbs/listing.ts';
import { type ClaimFlags, claim, defaultHolder, release as giveBack, parseClaimFlags } from './claim.ts';

/** `lock list` and `lock show NAME`. */
export const { list, show } = readingVerbs({
  kind: 'lock',
  all: (client, read) => client.call('listLocks', read),
  one: (client, read) => client.call('getLock', read),
  table: lockTable,
  details: (lock, _paint, nowMs) => lockDetails(lock, nowMs),
});

/**
 * Prints a claim. One that holds the lock has a fencing `token`, and lasts for `holdMs`. One that waits has only its
 * `ticket` and its `position` in the queue.
 */
function showClaim(context: Context, name: string, answer: RouteResult<'acquireLock'>, outcome: string): Promise<void> {
  const { token, ticket, position, holdMs } = answer.claim;
  // Round down, so that the time is never overstated. Short times keep one decimal, so that they do not show as 0.
  const span = holdMs < 10_000 ? `${Math.floor(holdMs / 100) / 10}s` : formatSpan(holdMs);
  const until = `renew it within ${span} of the request`;
  const text = token === null ? `waiting, ${position} in the queue` : `${outcome}, token ${token}; ${until}`;
  return context.show(answer, {
    names: [String(token ?? ticket)],
    text: () => `lock ${name}: ${text}\n`,
  });
}

/** `lock acquire NAME`. With `--quiet`, it prints only the token. */
export async function acquire(context: Context, [name = '']: readonly string[], flags: ClaimFlags): Promise<void> {
  context.refuseStale();
  const request = parseClaimFlags(name, flags.holder ?? defaultHolder(), flags);
  const { answer } = await claim(context, request, () => performance.now(), context.terminal.interrupted);
  await showClaim(context, name, answer, `held by ${request.holder}`);
}

/** Flags of `renew` and `release`. */
export interface TokenFlags {
  readonly holder?: string;
  readonly token: string;
}

function readToken(text: string): number {
  return parseWholeNumber('--token', text, 1, Number.MAX_SAFE_INTEGER);
}

/** `lock renew NAME --token N`. */
export async function renew(context: Context, [name = '']: readonly string[], flags: TokenFlags): Promise<void> {
  context.refuseStale();
  const body = { holder: flags.holder ?? defaultHolder(), token: readToken(flags.token) };
  const answer = await context.call('renewLock', { params: { name }, body });
  await showClaim(context, name, answer, 'renewed');
}

/** `lock release NAME --token N`. */
export async function release(context: Context, [name = '']: readonly string[], flags: TokenFlags): Promise<void> {
  context.refuseStale();
  const holder = flags.holder ?? defaultHolder();
  const token = readToken(flags.token);
  await giveBack(context, name, holder, token);
  await context.show({ name, holder, token, changed: true }, { names: [name], text: () => `lock ${name}: released\n` });
}

export interface BreakFlags {
  readonly holder?: string;
  readonly token?: string;
  readonly reason: string;
}

/** `lock break NAME --reason R`. */
export async function breakLock(context: Context, [name = '']: readonly string[], flags: BreakFlags): Promise<void> {
  context.refuseStale();
  if (flags.reason.trim() === '') throw new UsageError('--reason: give a reason for the event history');
  const body = {
    reason: flags.reason,
    ...(flags.holder === undefined ? {} : { holder: flags.holder }),
    ...(flags.token === undefined ? {} : { token: readToken(flags.token) }),
  };
  const answer = await context.call('breakLock', { params: { name }, body });
  const text = () => `lock ${name}: the claim of ${answer.holder} was broken\n`;
  await context.show({ name, ...answer }, { names: [name], text });
}
