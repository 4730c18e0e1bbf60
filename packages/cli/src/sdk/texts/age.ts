/** Spans and times for people. */

/** A span in ms in its largest fitting units: `45s`, `3m`, `2h`, `4d`. Negative ones read as `0s`. */
export function formatSpan(ms: number): string {
  const seconds = Math.max(0, Math.floor(ms / 1000));
  if (seconds < 120) return `${seconds}s`;
  const minutes = Math.floor(seconds / 60);
  if (minutes < 120) return `${minutes}m`;
  const hours = Math.floor(minutes / 60);
  if (hours < 48) return `${hours}h`;
  return `${Math.floor(hours / 24)}d`;
}

/** How long ago a wall-clock time in ms was. */
export function formatAge(atMs: number, nowMs: number): string {
  return formatSpan(nowMs - atMs);
}

/** A wall-clock time in ms, to the second, in the user's time zone with its offset: `2026-05-01T14:00:00+02:00`. */
export function formatTime(atMs: number): string {
  const offset = -new Date(atMs).getTimezoneOffset();
  const local = new Date(atMs + offset * 60_000).toISOString().slice(0, 19);
  if (offset === 0) return `${local}Z`;
  const hours = Math.floor(Math.abs(offset) / 60);
  const minutes = Math.abs(offset) % 60;
  const twoDigits = (part: number) => String(part).padStart(2, '0');
  return `${local}${offset < 0 ? '-' : '+'}${twoDigits(hours)}:${twoDigits(minutes)}`;
}

/** A past time with its age: `2026-05-01T14:00:00+02:00 (3h ago)`. */
export function formatPast(atMs: number, nowMs: number): string {
  return `${formatTime(atMs)} (${formatAge(atMs, nowMs)} ago)`;
}
