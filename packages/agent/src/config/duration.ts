/** Durations in the configuration: whole seconds. */
import { parseDurationMs } from '@n3x/core/model/duration';

/** Result of reading a duration. */
export type DurationResult =
  { readonly ok: true; readonly seconds: number } | { readonly ok: false; readonly reason: string };

/** Longest duration of most keys, in hours. */
const HOURS_MAX = 24;

/**
 * Reads a duration into whole seconds, 1 s to `hoursMax` hours. The reason of a refusal says what to write instead.
 */
export function parseDurationSeconds(text: string, hoursMax = HOURS_MAX): DurationResult {
  const parsed = parseDurationMs(text);
  if (!parsed.ok) return parsed;
  const seconds = parsed.ms / 1000;
  if (!Number.isInteger(seconds)) return { ok: false, reason: `"${text}" is not a whole number of seconds` };
  if (seconds < 1 || seconds > hoursMax * 3600) {
    return { ok: false, reason: `"${text}" is out of range: 1s to ${hoursMax}h` };
  }
  return { ok: true, seconds };
}
