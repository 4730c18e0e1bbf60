/** Retention: which snapshots or backups of a schedule are kept. */
import { z } from 'zod';

const count = z.int().min(1).max(1000).optional();

/**
 * How many to keep. `last` keeps the newest ones. Each of the others keeps the newest one of that many hours, days,
 * weeks, months or years, in UTC. Periods without any do not count, so a long outage deletes nothing.
 */
export const retentionSchema = z
  .strictObject({ last: count, hours: count, days: count, weeks: count, months: count, years: count })
  .refine((rule) => Object.values(rule).some((number) => number !== undefined), 'a retention must keep something');
/** How many to keep. */
export type Retention = z.infer<typeof retentionSchema>;

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;

/**
 * Returns the month of a time, counted from March of the year 0. In a year that starts in March the leap day comes
 * last, so the months repeat in a regular pattern of 153 days for every five.
 */
function monthOf(atMs: number): number {
  // 719,468 is the number of days from 1 March of the year 0 to 1970.
  const days = Math.floor(atMs / DAY_MS) + 719_468;
  const leapDays = (year: number): number => Math.floor(year / 4) - Math.floor(year / 100) + Math.floor(year / 400);
  let year = Math.floor(days / 365);
  while (year * 365 + leapDays(year) > days) year -= 1;
  return year * 12 + Math.floor((5 * (days - year * 365 - leapDays(year)) + 2) / 153);
}

/** The number of the period that a time is in. Weeks begin on Monday. */
const PERIODS: Readonly<Record<Exclude<keyof Retention, 'last'>, (atMs: number) => number>> = {
  hours: (atMs) => Math.floor(atMs / HOUR_MS),
  days: (atMs) => Math.floor(atMs / DAY_MS),
  /** 1970 began on a Thursday, three days after a Monday. */
  weeks: (atMs) => Math.floor((Math.floor(atMs / DAY_MS) + 3) / 7),
  months: monthOf,
  /** The months count from March, and a year begins two months earlier. */
  years: (atMs) => Math.floor((monthOf(atMs) + 2) / 12),
};

/** The items that a retention keeps. `items` must have the newest first. The newest is always kept. */
export function retained<T extends { readonly atMs: number }>(retention: Retention, items: readonly T[]): Set<T> {
  const kept = new Set(items.slice(0, retention.last ?? 0));
  for (const unit of ['hours', 'days', 'weeks', 'months', 'years'] as const) {
    const seen = new Set<number>();
    for (const item of items) {
      if (seen.size >= (retention[unit] ?? 0)) break;
      const period = PERIODS[unit](item.atMs);
      if (!seen.has(period)) kept.add(item);
      seen.add(period);
    }
  }
  return kept;
}

/** Returns the maximum number of items that a retention keeps. */
export function maxRetained(retention: Retention): number {
  return Object.values(retention).reduce((sum: number, count) => sum + (count ?? 0), 0);
}

/** Whether `next` may drop an item that `before` keeps. */
export function keepsLess(next: Retention, before: Retention): boolean {
  return Object.values(UNITS).some((unit) => (next[unit] ?? 0) < (before[unit] ?? 0));
}

const UNITS = { '': 'last', h: 'hours', d: 'days', w: 'weeks', m: 'months', y: 'years' } as const;
const SUFFIXES = ['', 'h', 'd', 'w', 'm', 'y'] as const;

/** The result of parsing a retention. */
export type RetentionResult =
  { readonly ok: true; readonly retention: Retention } | { readonly ok: false; readonly reason: string };

/** Parses a string like `3,24h,7d,4w,12m`. A number without a unit keeps that many of the newest items. */
export function parseRetention(text: string): RetentionResult {
  const example = 'as in 7d,4w,12m for one each of the last 7 days, 4 weeks and 12 months';
  const retention: Retention = {};
  for (const part of text.split(',').map((one) => one.trim())) {
    const [, digits, letter] = /^(\d{1,9})([a-z]?)$/.exec(part) ?? [];
    const suffix = SUFFIXES.find((one) => one === letter);
    if (digits === undefined || suffix === undefined) {
      return { ok: false, reason: `each part is a number, alone or with h, d, w, m or y, ${example}` };
    }
    const unit = UNITS[suffix];
    const number = Number(digits);
    if (retention[unit] !== undefined) return { ok: false, reason: `${part} repeats a unit: name each one once` };
    if (number > 1000) return { ok: false, reason: `${part} is too many: the limit is 1000` };
    if (number > 0) retention[unit] = number;
  }
  if (Object.keys(retention).length > 0) return { ok: true, retention };
  return { ok: false, reason: `it keeps nothing: keep at least one, ${example}` };
}

/** The text that {@link parseRetention} reads. */
export function formatRetention(retention: Retention): string {
  const parts = SUFFIXES.map((suffix) => [retention[UNITS[suffix]], suffix] as const);
  return parts.flatMap(([number, suffix]) => (number === undefined ? [] : `${number}${suffix}`)).join(',');
}
