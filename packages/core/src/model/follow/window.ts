/** A maintenance window: the hours of the week in which hosts may reboot and guests may restart. */
import { z } from 'zod';
import { isTimeZone, localDay, momentOf } from '../time-zones.ts';

/** The days of the week, as users write them. */
export const WEEKDAYS = ['Mon', 'Tue', 'Wed', 'Thu', 'Fri', 'Sat', 'Sun'] as const;
/** The position in `WEEKDAYS` of the first day of 1970, a Thursday. */
const FIRST_WEEKDAY = 3;

const timeSchema = z.string().regex(/^(?:[01]\d|2[0-3]):[0-5]\d$/, 'a time of the day is like 03:00');

/**
 * A window opens at `from` on each of its days, and closes at `until`. If `until` is not later than `from`, it closes
 * on the next day.
 */
export const windowSchema = z.strictObject({
  days: z.array(z.enum(WEEKDAYS)).min(1).max(WEEKDAYS.length),
  from: timeSchema,
  until: timeSchema,
  timeZone: z.string().regex(/^[\w/+-]{1,64}$/, 'a time zone is like UTC or Europe/Berlin'),
});
/** A maintenance window. */
export type Window = z.infer<typeof windowSchema>;

/**
 * One opening of a window, in ms since 1970. The log stores these moments, because hosts with different time zone data
 * might compute different ones.
 */
export const openingSchema = z.strictObject({ fromMs: z.number(), untilMs: z.number() });
/** One opening of a window. */
export type Opening = z.infer<typeof openingSchema>;

/** Whether a moment is within an opening. */
export function isWithin(opening: Opening | undefined, atMs: number): boolean {
  return opening !== undefined && opening.fromMs <= atMs && atMs < opening.untilMs;
}

/** The opening at `nowMs`, or else the next one. Undefined if this host does not know the time zone. */
export function nextOpening({ days, from, until, timeZone }: Window, nowMs: number): Opening | undefined {
  if (!isTimeZone(timeZone)) return undefined;
  const today = localDay(timeZone, nowMs);
  // A change to summer time may skip all of one opening, so this looks two weeks ahead.
  for (let day = today - 1; day <= today + 14; day++) {
    if (!days.some((name) => name === WEEKDAYS.at((day + FIRST_WEEKDAY) % WEEKDAYS.length))) continue;
    const fromMs = momentOf(timeZone, day, from);
    const untilMs = momentOf(timeZone, until > from ? day : day + 1, until);
    if (untilMs > Math.max(nowMs, fromMs)) return { fromMs, untilMs };
  }
  return undefined;
}

/** For example `Sat,Sun 03:00-05:00 Europe/Berlin`. */
export function windowText({ days, from, until, timeZone }: Window): string {
  const named = WEEKDAYS.filter((day) => days.includes(day));
  return `${named.length === WEEKDAYS.length ? '' : `${named.join(',')} `}${from}-${until} ${timeZone}`;
}
