/** Converts between moments and the local times of a time zone. */

const DAY_MS = 86_400_000;
/** Maximum number of time zones whose formats are kept. */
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

/** Returns an error message if this host does not know the time zone. */
export function timeZoneProblem(timeZone: string): string | undefined {
  return isTimeZone(timeZone) ? undefined : `${timeZone} is not a time zone: name one like UTC or Europe/Berlin`;
}

/** The local day of a moment, in days since 1970. */
export function localDay(timeZone: string, atMs: number): number {
  return Math.floor((atMs + offsetMs(timeZone, atMs)) / DAY_MS);
}

/**
 * Returns the timestamp of a time like `02:30` or `23:15:30` on a local day. It returns one even if the clocks skip or
 * repeat that time.
 */
export function momentOf(timeZone: string, day: number, time: string): number {
  const [hours = 0, minutes = 0, seconds = 0] = time.split(':').map(Number);
  const localMs = day * DAY_MS + ((hours * 60 + minutes) * 60 + seconds) * 1000;
  // The offset depends on the moment that is being computed. So estimate that moment first, and then use the offset
  // there.
  return localMs - offsetMs(timeZone, localMs - offsetMs(timeZone, localMs));
}
