/** Times of the wall clock as text, for messages that are made without a user's time zone. */

const DAY_SECONDS = 86_400;

function daysOfYear(year: number): number {
  return year % 4 === 0 && (year % 100 !== 0 || year % 400 === 0) ? 366 : 365;
}

/** `2027-01-04 12:03:10` in UTC, for a time in ms since 1970. Times before 1970 count as its beginning. */
export function utcText(atMs: number): string {
  const seconds = Math.max(0, Math.floor(atMs / 1000));
  let day = Math.floor(seconds / DAY_SECONDS);
  let year = 1970;
  while (day >= daysOfYear(year)) day -= daysOfYear(year++);
  let month = 1;
  // January to November. February has what the other months, with 337 days together, leave of the year.
  for (const days of [31, daysOfYear(year) - 337, 31, 30, 31, 30, 31, 31, 30, 31, 30]) {
    if (day < days) break;
    day -= days;
    month += 1;
  }
  const twoDigits = (value: number): string => String(Math.floor(value)).padStart(2, '0');
  const time = [(seconds % DAY_SECONDS) / 3600, (seconds % 3600) / 60, seconds % 60].map(twoDigits).join(':');
  return `${year}-${twoDigits(month)}-${twoDigits(day + 1)} ${time}`;
}
