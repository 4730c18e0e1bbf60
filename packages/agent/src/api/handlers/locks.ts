/**
 * Handlers for locks. A claim is a client's request for a lock: it either waits in the queue or holds the lock. Its
 * ticket is the log index at which it was made. Once it holds the lock, it also has a fencing token.
 */

import type { RouteResult } from '@n3x/core/api/routes';
import { N3xError } from '@n3x/core/base/errors';
import type { Command } from '@n3x/core/machine/command';
import type { CommandResult } from '@n3x/core/machine/command-result';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { HeldClaim, LockWaiter } from '@n3x/core/model/lock/lock';
import { holderLimitMs } from '@n3x/core/model/lock/lock-timing';
import { lockView } from '../../views/views.ts';
import type { Call } from '../calls/call.ts';
import { knownObject } from '../calls/unknown-object.ts';

/** Part of a request's time limit reserved for its answer, in ms. */
const ANSWER_MARGIN_MS = 500;

/** `GET /v1/locks` */
function listLocks(call: Call<'listLocks'>): Promise<RouteResult<'listLocks'>> {
  return call.list(call.query, (state) => [...state.table('lock').all()].map(lockView));
}

/** `GET /v1/locks/:name` */
async function getLock(call: Call<'getLock'>): Promise<RouteResult<'getLock'>> {
  const state = await call.stateFor(call.query.consistency);
  const lock = knownObject(state, 'lock', call.params.name);
  return lockView(lock);
}

/** `POST /v1/locks/:name/acquire` */
async function acquireLock(call: Call<'acquireLock'>): Promise<RouteResult<'acquireLock'>> {
  const startMs = performance.now();
  const { name } = call.params;
  const { holder, reason, ttlMs, slots, wait } = call.body;
  const base = { type: 'lockAcquire', name, holder, reason, ttlMs, wait } as const;
  const result = await call.command(slots === undefined ? base : { ...base, slots });
  const ticket = Number(result.values?.['ticket']);
  const state = await call.stateAt(result.index);
  // Return the ticket of a new claim immediately, because the client needs it to withdraw the claim.
  if (ticket === result.index) return claimAnswer(call, state, ticket, result.index);
  // Wait at most a third of the claim's time to live, so that a client that repeats the request can fail twice before
  // it loses its place.
  const endMs = startMs + Math.max(0, Math.min(ttlMs / 3, call.timeoutMs - ANSWER_MARGIN_MS));
  await untilDecided(call, name, ticket, endMs - performance.now());
  return claimAnswer(call, call.stateNow(), ticket, result.index);
}

/** `POST /v1/locks/:name/renew` */
async function renewLock(call: Call<'renewLock'>): Promise<RouteResult<'renewLock'>> {
  const result = await tokenCommand(call, 'lockRenew');
  return claimAnswer(call, await call.stateAt(result.index), Number(result.values?.['ticket']), result.index);
}

/** `POST /v1/locks/:name/release` */
async function releaseLock(call: Call<'releaseLock'>): Promise<RouteResult<'releaseLock'>> {
  const { changed, index } = await tokenCommand(call, 'lockRelease');
  return { changed, index };
}

/** `POST /v1/locks/:name/break` */
async function breakLock(call: Call<'breakLock'>): Promise<RouteResult<'breakLock'>> {
  const { holder, token, reason } = call.body;
  const command: Command = {
    type: 'lockBreak',
    name: call.params.name,
    reason,
    ...(holder === undefined ? {} : { holder }),
    ...(token === undefined ? {} : { token }),
  };
  const { changed, index, values } = await call.command(command);
  return { holder: String(values?.['holder']), token: Number(values?.['token']), changed, index };
}

/** Proposes a command in which a holder identifies itself by its fencing token. */
function tokenCommand(
  call: Call<'renewLock'> | Call<'releaseLock'>,
  type: 'lockRenew' | 'lockRelease',
): Promise<CommandResult & { ok: true }> {
  const { holder, token } = call.body;
  return call.command({ type, name: call.params.name, holder, token });
}

function claimOf(state: ClusterState | null, name: string, ticket: number): HeldClaim | LockWaiter | undefined {
  const lock = state?.table('lock').get(name);
  return lock?.holders.find((one) => one.ticket === ticket) ?? lock?.waiters.find((one) => one.ticket === ticket);
}

/** Waits until the claim gets the lock or ends, its client disconnects, or time is up. */
async function untilDecided(call: Call<'acquireLock'>, name: string, ticket: number, waitMs: number): Promise<void> {
  const { backend, signal } = call;
  const isWaiting = (): boolean => {
    const claim = claimOf(backend.state(), name, ticket);
    return claim !== undefined && !('token' in claim);
  };
  if (!isWaiting()) return;
  await new Promise<void>((resolve) => {
    const end = (): void => {
      clearTimeout(timer);
      unsubscribe();
      signal.removeEventListener('abort', end);
      resolve();
    };
    const timer = setTimeout(end, Math.max(0, waitMs));
    const unsubscribe = backend.subscribe({
      changed: (changes) => {
        if (changes.some((change) => change.kind === 'lock' && change.name === name) && !isWaiting()) end();
      },
      // The state was replaced, or n3xd is stopping.
      reset: end,
    });
    signal.addEventListener('abort', end);
    if (signal.aborted) end();
  });
}

/** Returns the current state and queue position of a claim. Throws `N3X_LOCK_LOST` if the claim has ended since. */
function claimAnswer(
  call: Call<'acquireLock'> | Call<'renewLock'>,
  state: ClusterState,
  ticket: number,
  index: number,
): RouteResult<'acquireLock'> {
  const { name } = call.params;
  const lock = state.table('lock').get(name);
  const claim = claimOf(state, name, ticket);
  if (lock === undefined || claim === undefined) {
    throw new N3xError(
      'N3X_LOCK_LOST',
      `the claim of ${call.body.holder} on lock ${name} has ended: it expired, was broken or was released. Acquire the lock again`,
      { details: { kind: 'lock', name, holder: call.body.holder, token: ticket } },
    );
  }
  const token = 'token' in claim ? claim.token : null;
  const position = token === null ? lock.waiters.findIndex((one) => one.ticket === ticket) + 1 : null;
  return {
    claim: { state: token === null ? 'waiting' : 'held', ticket, token, position, holdMs: holderLimitMs(claim.ttlMs) },
    lock: lockView(lock),
    index,
  };
}

/** Handlers for locks, by operation id. */
export const LOCK_HANDLERS = { listLocks, getLock, acquireLock, renewLock, releaseLock, breakLock };
