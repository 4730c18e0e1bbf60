/** Durations as users write them: `500ms`, `90s`, `1h30m`, `7d`, and systemd's `5min` and `1 hour 30 min`. */

/** Result of reading a duration. */
export type DurationResult =
  { readonly ok: true; readonly ms: number } | { readonly ok: false; readonly reason: string };

const UNIT_MS: Readonly<Record<string, number>> = { s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };

/** The units of systemd.time(7) from ms on, without `M`: that is a month there, and a typo for a minute here. */
const SPELLINGS: readonly (readonly [RegExp, number])[] = [
  [/^(?:ms|msec)$/, 1],
  [/^(?:s|sec|seconds?)$/, 1000],
  [/^(?:m|min|minutes?)$/, 60_000],
  [/^(?:h|hr|hours?)$/, 3_600_000],
  [/^(?:d|days?)$/, 86_400_000],
  [/^(?:w|weeks?)$/, 604_800_000],
  [/^months?$/, 2_629_800_000],
  [/^(?:y|years?)$/, 31_557_600_000],
];
const AMOUNT_AND_UNIT = /(\d{1,15}(?:\.\d+)?) *([a-z]+) */gy;

/** Parses a duration into whole ms. For invalid input, the reason gives valid examples. */
export function parseDurationMs(text: string): DurationResult {
  const written = text.trim();
  let ms = 0;
  for (const [, amount, unit = ''] of written.matchAll(AMOUNT_AND_UNIT)) {
    ms += Number(amount) * (SPELLINGS.find(([spelling]) => spelling.test(unit))?.[1] ?? Number.NaN);
  }
  if (written === '' || written.replace(AMOUNT_AND_UNIT, '') !== '' || Number.isNaN(ms))
    return { ok: false, reason: `"${text}" is not a duration: write for example 90s, 30m, 1h30m or 7d` };
  return { ok: true, ms: Math.round(ms) };
}

/** A duration for people, rounded up, in the largest unit of which it has at least two: `40s`, `15m`, `3h`, `12d`. */
export function roughDuration(ms: number): string {
  const unit = ['d', 'h', 'm'].find((one) => ms >= 2 * (UNIT_MS[one] ?? 0)) ?? 's';
  return `${Math.ceil(ms / (UNIT_MS[unit] ?? 1))}${unit}`;
}
