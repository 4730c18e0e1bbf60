/**
 * Invariants of locks. They are written from the rules, independently of `apply`. A claim's `ticket` is the log index
 * of its request, and its fencing `token` is the index at which it got its slot.
 */
import { LOCK_LIMIT, LOCK_WAITERS_MAX, type Lock } from '../../model/lock/lock.ts';
import type { ObjectChange } from '../../model/object.ts';
import type { ClusterState } from '../state/state.ts';

/** Checks one lock as of `index`. */
function checkLock(lock: Lock, index: number, found: string[]): void {
  const { name, slots, holders, waiters } = lock;
  if (holders.length > slots) found.push(`lock ${name} has ${holders.length} holders but ${slots} slots`);
  if (waiters.length > LOCK_WAITERS_MAX) found.push(`lock ${name} has ${waiters.length} waiting`);
  if (holders.length === 0) found.push(`lock ${name} exists but nobody holds it`);
  if (waiters.length > 0 && holders.length < slots) found.push(`lock ${name} has a free slot and a queue`);
  let token = 0;
  let ticket = 0;
  const names = new Set<string>();
  const tickets = new Set<number>();
  for (const hold of holders) {
    if (hold.token <= token) found.push(`lock ${name}: token ${hold.token} follows ${token}`);
    if (hold.ticket > hold.token) found.push(`lock ${name}: token ${hold.token} is older than ticket ${hold.ticket}`);
    token = hold.token;
  }
  for (const waiter of waiters) {
    if (waiter.ticket <= ticket) found.push(`lock ${name}: ticket ${waiter.ticket} follows ${ticket}`);
    ticket = waiter.ticket;
  }
  for (const claim of [...holders, ...waiters]) {
    if (names.has(claim.holder)) found.push(`lock ${name}: ${claim.holder} has two claims`);
    if (tickets.has(claim.ticket)) found.push(`lock ${name}: two claims have ticket ${claim.ticket}`);
    if (claim.renewedIndex < claim.ticket) found.push(`lock ${name}: ${claim.holder} was renewed before it asked`);
    names.add(claim.holder);
    tickets.add(claim.ticket);
    token = Math.max(token, claim.renewedIndex);
  }
  // By now `token` also covers all renewals, so this is the highest index that the lock names.
  if (Math.max(token, ticket) > index) found.push(`lock ${name} refers to future index ${Math.max(token, ticket)}`);
}

/** Checks the locks that one entry changed. */
export function checkLockStep(_state: ClusterState, changes: readonly ObjectChange[], found: string[]): void {
  for (const { object, index } of changes) if (object?.kind === 'lock') checkLock(object, index, found);
}

export function checkLocks(state: ClusterState, found: string[]): void {
  let previousName = '';
  let count = 0;
  for (const lock of state.table('lock').all()) {
    checkLock(lock, state.index, found);
    if (lock.name <= previousName) found.push(`lock ${lock.name} is listed after ${previousName}`);
    previousName = lock.name;
    count += 1;
  }
  if (count !== state.table('lock').size)
    found.push(`${count} locks are listed, but the table has ${state.table('lock').size}`);
  if (count > LOCK_LIMIT) found.push(`${count} locks are in use`);
}
