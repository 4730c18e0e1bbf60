/**
 * Acquires and releases claims on locks. A claim is one holder's request for a slot of a lock. It either holds the slot
 * or waits in the queue.
 */
import { hostname, userInfo } from 'node:os';
import type { RouteResult } from '@n3x/core/api/routes';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { LOCK_TTL_MS_RANGE } from '@n3x/core/model/lock/lock-timing';
import { type Context, REQUEST_TIMEOUT_MS } from '../../invocation/context.ts';
import { Deadline, pause } from '../../sdk/client/deadline.ts';
import { ConnectionError } from '../../sdk/errors/connection-error.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { parseDuration } from '../../sdk/requests/duration.ts';
import { parseWholeNumber } from '../../sdk/requests/number.ts';

/** Maximum number of slots of a lock. The API has the same limit. */
const SLOTS_MAX = 128;
/** Minimum time, in ms, between two requests of a waiting client. */
const RETRY_INTERVAL_MS = 200;
/** Minimum timeout, in ms, of a waiting client's request, so that the last one can still finish. */
const REQUEST_MS_MIN = 1_000;
/** Timeout, in ms, of the request that leaves the queue. */
const WITHDRAW_MS = 2_000;

export interface ClaimFlags {
  readonly slots?: string;
  readonly ttl: string;
  readonly wait?: string | false;
  readonly reason?: string;
  readonly holder?: string;
}

/** A request for a slot of the lock `name`. */
export interface ClaimRequest {
  readonly name: string;
  readonly holder: string;
  readonly reason: string;
  /** The claim ends if it is not renewed for this long. */
  readonly ttlMs: number;
  readonly slots: number | undefined;
  /** How long, in ms, to wait for a slot; 0 not to queue at all. */
  readonly waitMs: number;
}

/** A claim that holds a slot. */
export interface HeldClaim {
  readonly answer: RouteResult<'acquireLock'>;
  /** The fencing token. */
  readonly token: number;
  /** When the successful request was first sent, according to the caller's clock. */
  readonly sentAtMs: number;
}

/** Replaces the characters that a holder's name must not contain. */
function sanitise(text: string): string {
  return text.replaceAll(/[^A-Za-z0-9._-]+/g, '-').replaceAll(/^[^A-Za-z0-9]+|[^A-Za-z0-9]+$/g, '') || 'unknown';
}

/** Returns `user@host`, the default for `--holder`. All commands of this user on this machine share it. */
export function defaultHolder(): string {
  return `${sanitise(userInfo().username).slice(0, 40)}@${sanitise(hostname()).slice(0, 63)}`;
}

/** Reads the flags of a claim. Throws `UsageError`. */
export function parseClaimFlags(name: string, holder: string, flags: ClaimFlags): ClaimRequest {
  const ttlMs = parseDuration('--ttl', flags.ttl);
  if (ttlMs < LOCK_TTL_MS_RANGE[0] || ttlMs > LOCK_TTL_MS_RANGE[1]) {
    throw new UsageError(`--ttl: "${flags.ttl}" is out of range: 1s to 7d`);
  }
  return {
    name,
    holder,
    reason: flags.reason ?? '',
    ttlMs,
    slots: flags.slots === undefined ? undefined : parseWholeNumber('--slots', flags.slots, 1, SLOTS_MAX),
    waitMs: flags.wait === undefined || flags.wait === false ? 0 : parseDuration('--wait', flags.wait),
  };
}

/**
 * Claims a slot, and waits up to `request.waitMs` for it. `clock` returns ms, and should keep counting while the host
 * is suspended. Rejects with `N3X_LOCKED` if others still hold the lock after the wait. It leaves the queue in that
 * case, and when `signal` aborts.
 */
export async function claim(
  context: Context,
  request: ClaimRequest,
  clock: () => number,
  signal: AbortSignal,
): Promise<HeldClaim> {
  const { name, holder, reason, ttlMs, slots, waitMs } = request;
  const wait = waitMs > 0;
  const waitDeadline = new Deadline(waitMs);
  const body = { holder, reason, ttlMs, wait, ...(slots === undefined ? {} : { slots }) };
  // The number that identifies the claim. Undefined until the claim is queued.
  let ticket: number | undefined;
  try {
    for (;;) {
      const sentAtMs = clock();
      const deadline =
        ticket === undefined
          ? context.requestDeadline()
          : new Deadline(Math.max(waitDeadline.remainingMs(), REQUEST_MS_MIN));
      // Each attempt of a waiting client must renew its place in the queue, or take a new one if the place has expired.
      // So the cluster must run the request again, and not replay an earlier answer.
      const repeats = ticket !== undefined;
      const call = context.call('acquireLock', { deadline, params: { name }, body, repeats });
      const answer = await unlessAborted(call, signal);
      if (answer === undefined) break;
      if (answer.claim.token !== null) return { answer, token: answer.claim.token, sentAtMs };
      if (ticket === undefined && !context.quiet) {
        const others = answer.lock.holders.map((one) => one.holder).join(', ');
        context.note(
          `n3xctl: lock ${name} is held by ${others}; waiting at position ${answer.claim.position} of the queue`,
        );
      }
      ticket = answer.claim.ticket;
      if (waitDeadline.passed) {
        const holders = answer.lock.holders.map((one) => one.holder);
        const text = `timed out after ${waitMs / 1000} s: lock ${name} is still held by ${holders.join(', ')}; break the claim if its holder is gone`;
        throw new N3xError(ERROR_CODES.locked, text, { details: { kind: 'lock', name, holders } });
      }
      const spent = clock() - sentAtMs;
      if (spent < RETRY_INTERVAL_MS)
        await pause(Math.min(RETRY_INTERVAL_MS - spent, waitDeadline.remainingMs()), signal);
    }
  } catch (error) {
    if (ticket !== undefined) await withdraw(context, name, holder, ticket);
    throw error;
  }
  // The loop ends here only when `signal` has aborted.
  if (ticket !== undefined) await withdraw(context, name, holder, ticket);
  throw new N3xError(ERROR_CODES.timeout, `stopped waiting for lock ${name}`);
}

/** The result of `work`, or undefined when `signal` aborts first. */
async function unlessAborted<T>(work: Promise<T>, signal: AbortSignal): Promise<T | undefined> {
  if (signal.aborted) {
    // The result is no longer needed, so ignore a rejection.
    work.catch(() => undefined);
    return undefined;
  }
  let stop: () => void = () => undefined;
  const aborted = new Promise<undefined>((resolve) => {
    stop = () => resolve(undefined);
    signal.addEventListener('abort', stop);
  });
  try {
    return await Promise.race([work, aborted]);
  } finally {
    signal.removeEventListener('abort', stop);
    work.catch(() => undefined);
  }
}

/** Leaves the queue. If the request fails, the queue entry expires by itself. */
async function withdraw(context: Context, name: string, holder: string, ticket: number): Promise<void> {
  try {
    const options = { deadline: new Deadline(WITHDRAW_MS), params: { name }, body: { holder, token: ticket } };
    await context.call('releaseLock', options);
  } catch (error) {
    if (!(error instanceof N3xError) && !(error instanceof ConnectionError)) throw error;
  }
}

/** Releases a claim. Rejects with the API's error. */
export async function release(context: Context, name: string, holder: string, token: number): Promise<void> {
  const deadline = context.deadline(REQUEST_TIMEOUT_MS);
  await context.call('releaseLock', { deadline, params: { name }, body: { holder, token } });
}
