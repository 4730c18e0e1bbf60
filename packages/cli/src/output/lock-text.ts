/**
 * Formats locks as text for people. A claim is one holder's request for a lock. It has a ticket from the start, and a
 * fencing token once it holds the lock.
 */

import type { LockView } from '@n3x/core/api/lock-schemas';
import { firstFew } from '@n3x/core/base/first-few';
import { formatAge, formatPast, formatSpan } from '../sdk/texts/age.ts';
import { printable } from '../sdk/texts/printable.ts';
import type { Paint } from '../terminal/terminal.ts';
import { type Column, renderFields, renderTable } from './table.ts';

/** The maximum number of holders that a table cell names. */
const NAMED_MAX = 3;

type Claim = LockView['waiters'][number];
type Holder = LockView['holders'][number];

function holdersText(claims: readonly Claim[]): string {
  const names = claims.map((claim) => claim.holder);
  return firstFew(names, NAMED_MAX);
}

function reasonsText(lock: LockView): string {
  return printable([...new Set(lock.holders.map((hold) => hold.reason))].filter((text) => text !== '').join('; '));
}

function columns(paint: Paint, nowMs: number): Column<LockView>[] {
  const oldest = (lock: LockView): number => Math.min(...lock.holders.map((hold) => hold.acquiredAtMs));
  return [
    { head: 'NAME', cell: (lock) => lock.name },
    {
      head: 'HELD',
      cell: (lock) => paint(lock.free === 0 ? 'busy' : 'good', `${lock.holders.length}/${lock.slots}`),
    },
    { head: 'HOLDER', cell: (lock) => holdersText(lock.holders) },
    { head: 'SINCE', cell: (lock) => formatAge(oldest(lock), nowMs) },
    { head: 'WAITING', cell: (lock) => String(lock.waiters.length) },
    { head: 'REASON', cell: (lock) => reasonsText(lock) || '-' },
    { head: 'TOKEN', wide: true, cell: (lock) => lock.holders.map((hold) => hold.token).join(', ') },
    {
      head: 'RENEWED',
      wide: true,
      cell: (lock) => lock.holders.map((hold) => renewedText(hold, nowMs)).join(', '),
    },
    { head: 'TTL', wide: true, cell: (lock) => lock.holders.map(ttlText).join(', ') },
    { head: 'NEXT', wide: true, cell: (lock) => lock.waiters[0]?.holder ?? '-' },
  ];
}

/** The list of locks as a table. */
export function lockTable(locks: readonly LockView[], paint: Paint, nowMs: number, wide: boolean): string {
  return renderTable(columns(paint, nowMs), locks, wide);
}

/** Whether the holder must renew the claim. A rollout need not. */
function needsRenewal(claim: Claim | Holder): boolean {
  return !('rollout' in claim) || claim.rollout === undefined;
}

function renewedText(claim: Claim, nowMs: number): string {
  return needsRenewal(claim) ? formatAge(claim.renewedAtMs, nowMs) : '-';
}

function ttlText(claim: Claim): string {
  return needsRenewal(claim) ? formatSpan(claim.ttlMs) : '-';
}

function claimColumns(nowMs: number): Column<Claim>[] {
  return [
    { head: 'HOLDER', cell: (claim) => claim.holder },
    { head: 'TOKEN', cell: (claim) => ('token' in claim ? String((claim as Holder).token) : '-') },
    { head: 'TICKET', cell: (claim) => String(claim.ticket) },
    { head: 'ASKED', cell: (claim) => `${formatAge(claim.requestedAtMs, nowMs)} ago` },
    { head: 'RENEWED', cell: (claim) => (needsRenewal(claim) ? `${renewedText(claim, nowMs)} ago` : '-') },
    { head: 'TTL', cell: ttlText },
    { head: 'REASON', cell: (claim) => printable(claim.reason) || '-' },
  ];
}

/** Everything about one lock. */
export function lockDetails(lock: LockView, nowMs: number): string {
  const fields = renderFields([
    ['Name', lock.name],
    ['Slots', `${lock.slots}, ${lock.free} free`],
    ['In use', `since ${formatPast(lock.createdAtMs, nowMs)}`],
    ['Modified', `index ${lock.modifiedIndex}`],
  ]);
  const holders = `\nHeld by:\n${renderTable(claimColumns(nowMs), lock.holders, true)}`;
  const waiters =
    lock.waiters.length === 0 ? '' : `\nWaiting:\n${renderTable(claimColumns(nowMs), lock.waiters, true)}`;
  return `${fields}${holders}${waiters}`;
}
