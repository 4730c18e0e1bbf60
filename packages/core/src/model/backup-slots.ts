/** The moments at which a schedule wants a backup. */
import type { ScheduleSettings } from './backup-schedule.ts';

const DAY_MS = 86_400_000;
/** Most time zones whose formats are kept. */
const FORMATS_MAX = 64;
const formats = new Map<string, Intl.DateTimeFormat>();

/** By how many ms the clocks of a zone are ahead of UTC at a moment. Throws `RangeError` for an unknown zone. */
function offsetMs(timeZone: string, atMs: number): number {
  if (timeZone === 'UTC') return 0;
  if (formats.size > FORMATS_MAX) formats.clear();
  const format = formats.get(timeZone) ?? new Intl.DateTimeFormat('en-US', { timeZone, timeZoneName: 'longOffset' });
  formats.set(timeZone, format);
  const [, sign = '+', hours = 0, minutes = 0] = /GMT([+-])(\d\d):(\d\d)/.exec(format.format(atMs)) ?? [];
  return (sign === '-' ? -1 : 1) * (Number(hours) * 60 + Number(minutes)) * 60_000;
}

/** Whether this host knows a time zone. */
export function isTimeZone(timeZone: string): boolean {
  try {
    return Number.isFinite(offsetMs(timeZone, 0));
  } catch {
    return false;
  }
}

/**
 * The latest moment of a schedule up to `nowMs`, and the next one. Each time of the day has exactly one moment per day,
 * also when the clocks skip or repeat it. A host that does not know the zone takes UTC, so that backups go on.
 */
export function slotsAround(
  { at, timeZone: wanted }: Pick<ScheduleSettings, 'at' | 'timeZone'>,
  nowMs: number,
): { readonly lastMs: number; readonly nextMs: number } {
  const timeZone = isTimeZone(wanted) ? wanted : 'UTC';
  const today = Math.floor((nowMs + offsetMs(timeZone, nowMs)) / DAY_MS);
  const slots = [-2, -1, 0, 1, 2].flatMap((days) =>
    at.map((time) => {
      const [hours = 0, minutes = 0, seconds = 0] = time.split(':').map(Number);
      const localMs = (today + days) * DAY_MS + ((hours * 60 + minutes) * 60 + seconds) * 1000;
      return localMs - offsetMs(timeZone, localMs - offsetMs(timeZone, localMs));
    }),
  );
  return {
    lastMs: Math.max(...slots.filter((slotMs) => slotMs <= nowMs)),
    nextMs: Math.min(...slots.filter((slotMs) => slotMs > nowMs)),
  };
}
