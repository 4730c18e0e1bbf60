/**
 * Applies the commands about locks: acquire, renew, release, break and expire. A claim either holds a slot of a lock or
 * waits in its queue. Its ticket is the log index of its request, and its fencing token is the index at which it got
 * the slot. Each command frees at most one slot, so no two holders get the same token.
 */
import { ERROR_CODES } from '../../base/errors.ts';
import { type HeldClaim, LOCK_WAITERS_MAX, type Lock, type LockWaiter } from '../../model/lock/lock.ts';
import { whyNeeded } from '../rollout/guard.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, notFound, type Verdict } from '../verdict.ts';
import type { LockCommand } from './commands.ts';
import { aboutLock, holdersText, newLock, reasonSuffix, whyNoNewLock, whyOtherSlots, withdraw } from './slots.ts';

/** The answer to a claim that holds a slot. */
function heldVerdict({ token, ticket }: HeldClaim): Verdict {
  return done({ state: 'held', token, ticket });
}

/** The answer to a claim that waits. The first in the queue has position 1. */
function waitingVerdict(lock: Lock, { ticket }: LockWaiter): Verdict {
  return done({ state: 'waiting', ticket, position: lock.waiters.findIndex((one) => one.ticket === ticket) + 1 });
}

/** Refuses a change to a claim that belongs to a rollout. Undefined for all other claims. */
function rolloutClaimRefusal(name: string, claim: HeldClaim | LockWaiter): Verdict | undefined {
  if (!('rollout' in claim) || claim.rollout === undefined) return undefined;
  const { rollout, holder } = claim;
  const message =
    `lock ${name}: rollout ${rollout} has the slot of ${holder} until the host is updated. ` +
    `\`n3xctl rollout status ${rollout}\` shows its progress; if the host is lost, remove it from the cluster`;
  return no(ERROR_CODES.refused, message, { kind: 'lock', name, holder, rollout });
}

/** The claim of `holder` with this `token`, which is a fencing token or a ticket. */
function claimOf(lock: Lock | undefined, holder: string, token: number): HeldClaim | LockWaiter | undefined {
  return (
    lock?.holders.find((one) => one.holder === holder && (one.token === token || one.ticket === token)) ??
    lock?.waiters.find((one) => one.holder === holder && one.ticket === token)
  );
}

/** Refuses a change to a claim that `holder` does not have. */
function lostClaimRefusal(
  lock: Lock | undefined,
  { name, holder, token }: LockCommand<'lockRelease' | 'lockRenew'>,
): Verdict {
  const other = [...(lock?.holders ?? []), ...(lock?.waiters ?? [])].find(
    (one) => one.ticket === token || ('token' in one && one.token === token),
  );
  if (other !== undefined) {
    const message = `token ${token} of lock ${name} belongs to ${other.holder}, not to ${holder}: \`n3xctl lock break\` ends the claim of somebody else`;
    return no(ERROR_CODES.lockLost, message, { kind: 'lock', name, holder, token });
  }
  return no(
    ERROR_CODES.lockLost,
    `lock ${name} is not held by ${holder} with token ${token} any more: it expired, was broken or released. ` +
      'Stop what it protects, then acquire it again',
    { kind: 'lock', name, holder, token },
  );
}

function withRenewed<T extends LockWaiter>(tx: Transaction, claims: readonly T[], ticket: number, ttlMs?: number): T[] {
  return claims.map((one) =>
    one.ticket === ticket ? { ...one, ttlMs: ttlMs ?? one.ttlMs, renewedIndex: tx.index, renewedAtMs: tx.atMs } : one,
  );
}

/** Renews a claim, so that its time to live begins again. */
function renew(tx: Transaction, lock: Lock, claim: HeldClaim | LockWaiter, ttlMs?: number): Verdict {
  const { ticket } = claim;
  const next = tx.put({
    ...lock,
    holders: withRenewed(tx, lock.holders, ticket, ttlMs),
    waiters: withRenewed(tx, lock.waiters, ticket, ttlMs),
  });
  return 'token' in claim ? heldVerdict(claim) : waitingVerdict(next, claim);
}

/** Applies `lockAcquire`: renews the holder's claim, or else takes a free slot, or queues. */
export function applyLockAcquire(tx: Transaction, command: LockCommand<'lockAcquire'>): Verdict {
  const { name, holder, reason, ttlMs, slots, wait, hostId } = command;
  const existing = tx.state.table('lock').get(name);
  const limit = existing === undefined ? whyNoNewLock(tx.state, name) : undefined;
  if (limit !== undefined) return no(ERROR_CODES.refused, limit, { kind: 'lock', name });
  const lock = existing ?? newLock(tx, name, slots);
  const slotsProblem = whyOtherSlots(lock, slots);
  if (slotsProblem !== undefined) {
    return no(ERROR_CODES.conflict, slotsProblem, { kind: 'lock', name, slots: lock.slots, asked: slots });
  }
  const own = lock.holders.find((one) => one.holder === holder) ?? lock.waiters.find((one) => one.holder === holder);
  if (own !== undefined) return rolloutClaimRefusal(name, own) ?? renew(tx, lock, own, ttlMs);
  const { index, atMs } = tx;
  const claim: LockWaiter = {
    holder,
    reason,
    ticket: index,
    ttlMs,
    renewedIndex: index,
    requestedAtMs: atMs,
    renewedAtMs: atMs,
  };
  if (lock.holders.length < lock.slots) {
    // A claim for a host takes that host out of service, so the quorum must not need it.
    const host = hostId === undefined ? undefined : tx.state.host(hostId);
    const why = host === undefined ? undefined : whyNeeded(tx.state, host, []);
    if (why !== undefined) return no(ERROR_CODES.refused, why, { kind: 'lock', name, host: host?.name });
    const hostField = host === undefined ? {} : { hostId: host.id };
    const claimed: HeldClaim = { ...claim, token: index, acquiredAtMs: atMs, ...hostField };
    tx.put({ ...lock, holders: [...lock.holders, claimed] });
    tx.event(aboutLock(name), 'LockAcquired', `by ${holder}${reasonSuffix(reason)}, token ${index}`);
    return heldVerdict(claimed);
  }
  const details = { kind: 'lock', name, holders: lock.holders.map((one) => one.holder), waiters: lock.waiters.length };
  // A claim for a host cannot queue, because the quorum is not checked again when a queued claim gets its slot.
  if (!wait || hostId !== undefined) {
    const canBreak = lock.holders.some(({ rollout }) => rollout === undefined);
    const advice = canBreak ? 'wait for it, or break it if its holder is known to be gone' : 'wait for it';
    return no(ERROR_CODES.locked, `lock ${name} is held by ${holdersText(lock)}: ${advice}`, details);
  }
  if (lock.waiters.length >= LOCK_WAITERS_MAX) {
    return no(
      ERROR_CODES.refused,
      `lock ${name} has ${LOCK_WAITERS_MAX} waiters, which is the limit: try again later`,
      details,
    );
  }
  const next = tx.put({ ...lock, waiters: [...lock.waiters, claim] });
  tx.event(
    aboutLock(name),
    'LockQueued',
    `${holder}${reasonSuffix(reason)} waits, ${next.waiters.length} in the queue`,
  );
  return waitingVerdict(next, claim);
}

export function applyLockRenew(tx: Transaction, command: LockCommand<'lockRenew'>): Verdict {
  const { name, holder, token } = command;
  const lock = tx.state.table('lock').get(name);
  const claim = claimOf(lock, holder, token);
  if (lock === undefined || claim === undefined) return lostClaimRefusal(lock, command);
  return rolloutClaimRefusal(name, claim) ?? renew(tx, lock, claim);
}

/** Applies `lockRelease`: frees a slot, or leaves the queue. */
export function applyLockRelease(tx: Transaction, command: LockCommand<'lockRelease'>): Verdict {
  const { name, holder, token } = command;
  const lock = tx.state.table('lock').get(name);
  const claim = claimOf(lock, holder, token);
  if (lock === undefined || claim === undefined) return lostClaimRefusal(lock, command);
  const refusal = rolloutClaimRefusal(name, claim);
  if (refusal !== undefined) return refusal;
  if ('token' in claim) tx.event(aboutLock(name), 'LockReleased', `by ${holder}, token ${claim.token}`);
  else tx.event(aboutLock(name), 'LockGivenUp', `${holder} no longer waits`);
  withdraw(tx, lock, claim.ticket);
  return done();
}

/** The claim to break, or the reason why there is none. */
function claimToBreak(lock: Lock, command: LockCommand<'lockBreak'>): HeldClaim | LockWaiter | Verdict {
  const { name, holder, token } = command;
  const all: (HeldClaim | LockWaiter)[] = [...lock.holders, ...lock.waiters];
  const named = all.filter(
    (one) =>
      (holder === undefined || one.holder === holder) &&
      (token === undefined || one.ticket === token || ('token' in one && one.token === token)),
  );
  const found = holder === undefined && token === undefined ? lock.holders : named;
  const [first] = found;
  if (found.length === 1 && first !== undefined) return first;
  const details = { kind: 'lock', name, holders: lock.holders.map((one) => one.holder) };
  if (first === undefined) {
    const who = holder ?? `token ${token}`;
    return no(
      ERROR_CODES.conflict,
      `lock ${name} is not held by ${who} but by ${holdersText(lock)}: look again`,
      details,
    );
  }
  return no(
    ERROR_CODES.refused,
    `lock ${name} is held by ${holdersText(lock)}: name the holder whose claim to break`,
    details,
  );
}

/** Applies `lockBreak`: ends the claim of another holder. */
export function applyLockBreak(tx: Transaction, command: LockCommand<'lockBreak'>): Verdict {
  const { name, reason } = command;
  const lock = tx.state.table('lock').get(name);
  if (lock === undefined) return notFound('lock', name);
  const claim = claimToBreak(lock, command);
  if ('ok' in claim) return claim;
  const refusal = rolloutClaimRefusal(name, claim);
  if (refusal !== undefined) return refusal;
  const what =
    'token' in claim ? `the claim of ${claim.holder}, token ${claim.token}` : `the queued claim of ${claim.holder}`;
  tx.event(aboutLock(name), 'LockBroken', `${what}, was broken: ${reason}`, 'warning');
  withdraw(tx, lock, claim.ticket);
  return done({ holder: claim.holder, token: 'token' in claim ? claim.token : claim.ticket });
}

/**
 * Applies `lockExpire`. Refused if the claim was renewed or got its slot after the leader began to count, and for the
 * claim of a rollout.
 */
export function applyLockExpire(tx: Transaction, command: LockCommand<'lockExpire'>): Verdict {
  const { name, ticket, renewedIndex } = command;
  const lock = tx.state.table('lock').get(name);
  const all: (HeldClaim | LockWaiter)[] = lock === undefined ? [] : [...lock.holders, ...lock.waiters];
  const claim = all.find((one) => one.ticket === ticket);
  const canExpire = claim !== undefined && rolloutClaimRefusal(name, claim) === undefined;
  if (lock === undefined || !canExpire || claim?.renewedIndex !== renewedIndex) {
    return no(
      ERROR_CODES.conflict,
      `lock ${name}: the claim with ticket ${ticket} has changed since index ${renewedIndex}`,
      {
        kind: 'lock',
        name,
      },
    );
  }
  const expiryText = `${claim.holder}${reasonSuffix(claim.reason)} has not renewed it for ${claim.ttlMs} ms`;
  if ('token' in claim) tx.event(aboutLock(name), 'LockExpired', `token ${claim.token}: ${expiryText}`, 'warning');
  else tx.event(aboutLock(name), 'LockGivenUp', `ticket ${ticket}: ${expiryText}`);
  withdraw(tx, lock, ticket);
  return done();
}
