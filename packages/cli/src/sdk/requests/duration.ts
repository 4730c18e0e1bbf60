/** Durations and times as users write them. */
import { parseDurationMs } from '@n3x/core/model/duration';
import { UsageError } from '../errors/usage-error.ts';

/** The shortest and the longest allowed duration, as users write them. A refusal shows them so. */
type Range = readonly [min: string, max: string];

function readMs(flag: string, text: string): number {
  const parsed = parseDurationMs(/^\d+(\.\d+)?$/.test(text) ? `${text}s` : text);
  if (!parsed.ok) throw new UsageError(`${flag}: ${parsed.reason}`);
  return parsed.ms;
}

/** Reads a duration into whole ms; a plain number is seconds. Throws `UsageError`; `flag` is named in it. */
export function parseDuration(flag: string, text: string, [min, max]: Range = ['1ms', '366d']): number {
  const ms = readMs(flag, text);
  if (ms >= readMs(flag, min) && ms <= readMs(flag, max)) return ms;
  throw new UsageError(`${flag}: "${text}" is out of range: ${min} to ${max}`);
}

/**
 * Reads a time in the past into ms since 1970: a span before `nowMs`, like `2h`, or a date with or without a time, like
 * `2026-05-01T12:00`, in the user's time zone unless it names one. Throws `UsageError`.
 */
export function parseSince(flag: string, text: string, nowMs: number): number {
  const [, date, time] = /^(\d{4}-\d{2}-\d{2})(?:[T ](\d{2}:\d{2}\S*))?$/.exec(text.trim()) ?? [];
  if (date === undefined) return nowMs - parseDuration(flag, text);
  const atMs = Date.parse(`${date}T${time ?? '00:00'}`);
  if (!Number.isNaN(atMs)) return atMs;
  throw new UsageError(`${flag}: "${text}" is not a time, for example 2026-05-01T12:00`);
}

/** Reads a span that the API counts in whole seconds. Throws `UsageError`. */
export function parseSeconds(flag: string, text: string, range?: Range): number {
  if (readMs(flag, text) % 1000 !== 0) throw new UsageError(`${flag}: "${text}" is not a whole number of seconds`);
  return parseDuration(flag, text, range) / 1000;
}

/** Reads the `--ttl` of a key into seconds. It needs a unit, because a plain 90 would mean days to most people. */
export function parseLifetime(text: string, daysMax: number): number {
  const parsed = parseDurationMs(text);
  if (!parsed.ok) throw new UsageError(`--ttl: ${parsed.reason}`);
  const seconds = Math.floor(parsed.ms / 1000);
  if (seconds >= 1 && seconds <= daysMax * 86_400) return seconds;
  throw new UsageError(`--ttl: "${text}" is out of range: 1s to ${daysMax}d`);
}
