/**
 * A sequential model of a lock as its clients see it, for the linearizability check. A *claim* is a client's hold on
 * the lock, or its place in the queue. Claims may end at any moment, so the state is not the set of holders, but the
 * set of claims that may still exist. Each answer narrows that set. A claim that was ruled out must not reappear: two
 * holders of one slot have no valid order.
 *
 * Each `after…` function returns the states that may follow an answer, or none if the answer is impossible.
 */

import type { Command } from '@n3x/core/machine/command';
import type { CommandResult } from '@n3x/core/machine/command-result';
import type { RecordedOperation } from '../workloads/history.ts';
import type { ObjectModel } from './object-models.ts';

/** A claim that may still exist. */
interface Claim {
  readonly holder: string;
  /** The log index of its request, which orders the queue. Null until an answer has named it. */
  readonly ticket: number | null;
  /** Its fencing token. Null until it is known to hold the lock. */
  readonly token: number | null;
}

/** Claims that may still exist, in ascending order of their tickets. */
export type LockState = readonly Claim[];

/** A lock for which every acquisition has the same number of slots. */
export const LOCK_MODEL: ObjectModel<LockState> = {
  initial: [],
  key: (claims) => claims.map(({ holder, ticket, token }) => `${holder}.${ticket}.${token}`).join(' '),
  step: (claims, recorded) => stepLock(claims, recorded),
  saysNothing,
};

/**
 * Whether an operation may be ignored because it has no answer and is not an acquisition. It could only have ended a
 * claim, which may happen at any moment anyway.
 */
function saysNothing({ operation, answer }: RecordedOperation): boolean {
  return answer === undefined && operation.type === 'write' && operation.command.type !== 'lockAcquire';
}

function without(claims: LockState, holder: string): LockState {
  return claims.filter((claim) => claim.holder !== holder);
}

function withClaim(claims: LockState, claim: Claim): LockState {
  const order = ({ ticket }: Claim): number => ticket ?? Number.POSITIVE_INFINITY;
  return [...without(claims, claim.holder), claim].sort((a, b) => order(a) - order(b));
}

/** Whether a claim is known to be earlier than `ticket`. */
function isEarlier(claim: Claim, ticket: number): boolean {
  return claim.ticket !== null && claim.ticket < ticket;
}

/** Returns every combination of `count` claims, or just `claims` if it has no more than that. */
function combinations(claims: LockState, count: number): LockState[] {
  if (claims.length <= count) return [claims];
  const [first, ...rest] = claims;
  if (count === 0 || first === undefined) return [[]];
  return [...combinations(rest, count - 1).map((chosen) => [first, ...chosen]), ...combinations(rest, count)];
}

/**
 * `holder` was told that it holds the lock. So each earlier claim also holds it or has ended, within the number of
 * slots.
 */
function afterHeld(
  claims: LockState,
  holder: string,
  result: CommandResult & { ok: true },
  slots: number,
): LockState[] {
  const ticket = Number(result.values?.['ticket']);
  const token = Number(result.values?.['token']);
  const own = claims.find((claim) => claim.holder === holder && claim.ticket === ticket);
  // A claim that already has a token cannot get another one.
  if (own?.token !== undefined && own.token !== null && own.token !== token) return [];
  const others = without(claims, holder);
  const earlier = others.filter((claim) => isEarlier(claim, ticket));
  const later = others.filter((claim) => !isEarlier(claim, ticket));
  return combinations(earlier, slots - 1).map((survivors) =>
    withClaim([...survivors, ...later], { holder, ticket, token }),
  );
}

/** `holder` was told that it waits. So all slots and all earlier places are taken. */
function afterWaiting(
  claims: LockState,
  holder: string,
  result: CommandResult & { ok: true },
  slots: number,
): LockState[] {
  const ticket = Number(result.values?.['ticket']);
  const own = claims.find((claim) => claim.holder === holder && claim.ticket === ticket);
  if (own !== undefined && own.token !== null) return [];
  const before = without(claims, holder).filter((claim) => claim.ticket === null || isEarlier(claim, ticket));
  if (before.length < slots + Number(result.values?.['position']) - 1) return [];
  return [withClaim(claims, { holder, ticket, token: null })];
}

function afterClaim(
  claims: LockState,
  holder: string,
  result: CommandResult & { ok: true },
  slots: number,
): LockState[] {
  const after = result.values?.['state'] === 'held' ? afterHeld : afterWaiting;
  return after(claims, holder, result, slots);
}

type CommandOf<Type extends Command['type']> = Extract<Command, { type: Type }>;

function afterAcquire(
  claims: LockState,
  command: CommandOf<'lockAcquire'>,
  result: CommandResult | undefined,
): LockState[] {
  const { holder, slots = 1 } = command;
  const others = without(claims, holder);
  if (result === undefined) return [withClaim(claims, { holder, ticket: null, token: null })];
  if (result.ok) return afterClaim(claims, holder, result, slots);
  // A refusal is possible only for a client that does not wait, and only if others may hold all slots.
  return result.error.code === 'N3X_LOCKED' && !command.wait && others.length >= slots ? [others] : [];
}

function afterRenewOrRelease(
  claims: LockState,
  command: CommandOf<'lockRenew' | 'lockRelease'>,
  result: CommandResult | undefined,
): LockState[] {
  const { holder, token } = command;
  const own = claims.find((claim) => claim.holder === holder);
  if (result === undefined) return [claims];
  if (!result.ok) return result.error.code === 'N3X_LOCK_LOST' ? [without(claims, holder)] : [];
  // Success needs a claim of this holder, which the command names by its token or by its ticket.
  if (own === undefined || (own.token !== token && own.ticket !== token)) return [];
  return command.type === 'lockRelease' ? [without(claims, holder)] : [claims];
}

function afterBreak(
  claims: LockState,
  command: CommandOf<'lockBreak'>,
  result: CommandResult | undefined,
): LockState[] {
  const { holder = '' } = command;
  if (result === undefined) return [claims];
  if (result.ok) return claims.some((claim) => claim.holder === holder) ? [without(claims, holder)] : [];
  if (result.error.code === 'N3X_NOT_FOUND') return [[]];
  return result.error.code === 'N3X_CONFLICT' ? [without(claims, holder)] : [];
}

function stepLock(claims: LockState, { operation, answer }: RecordedOperation): readonly LockState[] {
  if (operation.type === 'read') return [claims];
  const result = answer?.type === 'written' ? answer.result : undefined;
  const { command } = operation;
  switch (command.type) {
    case 'lockAcquire':
      return afterAcquire(claims, command, result);
    case 'lockRenew':
    case 'lockRelease':
      return afterRenewOrRelease(claims, command, result);
    case 'lockBreak':
      return afterBreak(claims, command, result);
    default:
      return [];
  }
}
