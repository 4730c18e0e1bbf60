/** Parses `--window`: the days and hours in which a follow may reboot hosts and restart guests. */

import { WEEKDAYS, type Window, windowSchema } from '@n3x/core/model/follow/window';
import { normaliseTime } from '@n3x/core/model/spellings';
import { UsageError } from '../../sdk/errors/usage-error.ts';

const FULL_NAMES = ['monday', 'tuesday', 'wednesday', 'thursday', 'friday', 'saturday', 'sunday'];
/** Matches the days, two times and an optional time zone, as `follow show` prints them. */
const WINDOW_PATTERN = /^(\D*?)\s*(\d+:\d+)\s*(?:[-\u2013]|\.\.)\s*(\d+:\d+)(?:\s+(\S+))?$/;
const WINDOW_HINT = 'write it like "Sun 03:00-05:00", "Mon..Fri 22:00-02:00", or "03:00-05:00" for every day';

/** Returns the index of a weekday, with 0 for Monday. Three letters of its name are enough. */
function dayOf(word: string): number {
  const day = word.length < 3 ? -1 : FULL_NAMES.findIndex((name) => name.startsWith(word.toLowerCase()));
  if (day < 0) throw new UsageError(`--window: "${word}" is not one of ${WEEKDAYS.join(', ')}`, WINDOW_HINT);
  return day;
}

/** Parses a list of days and ranges. A range may wrap around the end of the week, as `Fri..Mon` does. */
function daysOf(text: string): Window['days'] {
  if (text === '') return [...WEEKDAYS];
  const ranges = text
    .replace(/\s*(?:[-\u2013]|\.\.)\s*/g, '-')
    .split(/[\s,]+/)
    .map((range) => {
      const [first = '', last = first] = range.split(/-(.*)/);
      return { first: dayOf(first), last: dayOf(last) };
    });
  const daysAfter = (first: number, day: number) => (day - first + WEEKDAYS.length) % WEEKDAYS.length;
  return WEEKDAYS.filter((_, day) => ranges.some(({ first, last }) => daysAfter(first, day) <= daysAfter(first, last)));
}

function timeOf(text: string): string {
  const time = normaliseTime(text);
  if (windowSchema.shape.from.safeParse(time).success) return time;
  throw new UsageError(`--window: "${text}" is not a time of day: write one from 00:00 to 23:59`);
}

/** Reads a window, with its zone only if the text names one. Throws `UsageError`. */
export function parseWindow(text: string): Omit<Window, 'timeZone'> & { readonly timeZone?: string } {
  const [, days = '', first, last = '', timeZone] = WINDOW_PATTERN.exec(text.trim()) ?? [];
  // `pm` or `am` would match as a time zone, so refuse it here.
  if (first === undefined || /^[ap]m$/i.test(timeZone ?? ''))
    throw new UsageError(`--window: "${text}" is not a valid window: ${WINDOW_HINT}`);
  const from = timeOf(first);
  const until = last === '24:00' ? '00:00' : timeOf(last);
  if (normaliseTime(last) === from)
    throw new UsageError(`--window: it opens and closes at ${from}: for whole days, write 00:00-24:00`);
  return { days: daysOf(days), from, until, ...(timeZone !== undefined && { timeZone }) };
}
