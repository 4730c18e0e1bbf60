/**
 * Manages the slots of locks: their holders, the queue, and the slots that rollouts take for their hosts. A "claim"
 * holds a slot or waits for one. Its `ticket`, the log index of its request, identifies it.
 */
import { firstFew } from '../../base/first-few.ts';
import { type HeldClaim, LOCK_LIMIT, type Lock } from '../../model/lock/lock.ts';
import { LOCK_TTL_MS_RANGE } from '../../model/lock/lock-timing.ts';
import type { Rollout } from '../../model/rollout/rollout.ts';
import type { RolloutHost } from '../../model/rollout/rollout-host.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';

/** Maximum number of holders named in a message. */
const SHOWN_HOLDERS = 4;

/** The lock as the subject of an event. */
export function aboutLock(name: string): { kind: 'lock'; name: string } {
  return { kind: 'lock', name };
}

/** Formats the reason of a claim as a suffix for the holder's name. */
export function reasonSuffix(reason: string): string {
  return reason === '' ? '' : ` (${reason})`;
}

/** The holders of a lock with their reasons, the first few of them. */
export function holdersText(lock: Lock): string {
  const holders = lock.holders.map(({ holder, reason }) => `${holder}${reasonSuffix(reason)}`);
  return firstFew(holders, SHOWN_HOLDERS);
}

/** Why no further lock can be used, in one line; undefined when one can. */
export function whyNoNewLock(state: ClusterState, name: string): string | undefined {
  if (state.table('lock').size < LOCK_LIMIT) return undefined;
  return `lock ${name} cannot be acquired: ${LOCK_LIMIT} locks are in use, which is the limit`;
}

/** Returns a one-line message if the lock's number of slots differs from `slots`, and otherwise undefined. */
export function whyOtherSlots(lock: Lock | undefined, slots: number | undefined): string | undefined {
  if (lock === undefined || slots === undefined || slots === lock.slots) return undefined;
  return `lock ${lock.name} has a slot count of ${lock.slots}, not ${slots}. Ask for the same count or for none, or wait until the lock is free`;
}

/** A new lock without holders. */
export function newLock(tx: Transaction, name: string, slots = 1): Lock {
  return {
    kind: 'lock',
    name,
    modifiedIndex: tx.index,
    createdAtMs: tx.atMs,
    slots,
    holders: [],
    waiters: [],
  };
}

/** Removes a claim and gives its slot to the first claim in the queue. A lock without claims is deleted. */
export function withdraw(tx: Transaction, lock: Lock, ticket: number): void {
  const holders = lock.holders.filter((one) => one.ticket !== ticket);
  const waiters = lock.waiters.filter((one) => one.ticket !== ticket);
  const next = holders.length < lock.slots ? waiters.shift() : undefined;
  if (next !== undefined) {
    // Its time to live begins again, because its holder does not know yet that it has the lock.
    holders.push({ ...next, renewedIndex: tx.index, token: tx.index, acquiredAtMs: tx.atMs });
    const text = `passed on to ${next.holder}${reasonSuffix(next.reason)}, token ${tx.index}`;
    tx.event(aboutLock(lock.name), 'LockAcquired', text);
  }
  if (holders.length === 0 && waiters.length === 0) tx.delete(lock);
  else tx.put({ ...lock, holders, waiters });
}

/** The name under which a rollout holds a slot for one of its hosts. */
function holderFor({ rollout, host }: Pick<RolloutHost, 'rollout' | 'host'>): string {
  return `${rollout}/${host}`;
}

/** Why a host of the rollout gets no slot of the rollout's lock now, in one line; undefined when it does. */
export function whyNoSlot(state: ClusterState, { name, spec }: Rollout, host: string): string | undefined {
  if (spec.lock === undefined) return undefined;
  const lock = state.table('lock').get(spec.lock);
  if (lock === undefined) return whyNoNewLock(state, spec.lock);
  if (lock.holders.length >= lock.slots) return `lock ${lock.name} is held by ${holdersText(lock)}`;
  const holder = holderFor({ rollout: name, host });
  // Any client may have chosen the same holder name.
  if (lock.holders.some((one) => one.holder === holder)) return `lock ${lock.name} is held by another ${holder}`;
  return whyOtherSlots(lock, spec.lockSlots);
}

/** Gives a host of a rollout a slot of the rollout's lock. `whyNoSlot` must have found nothing in the way. */
export function takeSlot(tx: Transaction, { spec }: Rollout, { rollout, hostId, host }: RolloutHost): void {
  if (spec.lock === undefined) return;
  const { index, atMs } = tx;
  const lock = tx.state.table('lock').get(spec.lock) ?? newLock(tx, spec.lock, spec.lockSlots);
  const claimed: HeldClaim = {
    holder: holderFor({ rollout, host }),
    reason: 'rollout',
    rollout,
    hostId,
    ticket: index,
    token: index,
    // This claim never expires. The slot is freed when the rollout has finished with the host.
    ttlMs: LOCK_TTL_MS_RANGE[1],
    renewedIndex: index,
    requestedAtMs: atMs,
    renewedAtMs: atMs,
    acquiredAtMs: atMs,
  };
  tx.put({ ...lock, holders: [...lock.holders, claimed] });
  tx.event(aboutLock(lock.name), 'LockAcquired', `by rollout ${rollout} for ${host}, token ${index}`);
}

/** Frees the slot that a rollout has for one of its hosts. */
export function freeSlot(tx: Transaction, { spec }: Rollout, { rollout, hostId, host }: RolloutHost): void {
  const lock = spec.lock === undefined ? undefined : tx.state.table('lock').get(spec.lock);
  const claimed = lock?.holders.find((one) => one.rollout === rollout && one.hostId === hostId);
  if (lock === undefined || claimed === undefined) return;
  tx.event(aboutLock(lock.name), 'LockReleased', `by rollout ${rollout}: ${host} is done, token ${claimed.token}`);
  withdraw(tx, lock, claimed.ticket);
}
