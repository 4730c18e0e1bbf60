/** Durations as users write them: `500ms`, `90s`, `1h30m`, `7d`. */

/** Result of reading a duration. */
export type DurationResult =
  | { readonly ok: true; readonly ms: number }
  | { readonly ok: false; readonly reason: string };

const UNIT_MS: Readonly<Record<string, number>> = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };

/** Reads a duration into whole ms. The reason of a refusal says what would be right. */
export function parseDurationMs(text: string): DurationResult {
  const written = text.trim();
  if (!/^(\d{1,15}(\.\d+)?(ms|s|m|h|d))+$/.test(written)) {
    return { ok: false, reason: `"${text}" is not a duration: write for example 90s, 30m, 1h30m or 7d` };
  }
  let ms = 0;
  for (const [, amount, unit] of written.matchAll(/(\d+(?:\.\d+)?)(ms|s|m|h|d)/g)) {
    ms += Number(amount) * (UNIT_MS[unit ?? ''] ?? 0);
  }
  return { ok: true, ms: Math.round(ms) };
}

/** A duration for people, in its largest unit and rounded up: `40s`, `15m`, `3h`, `12d`. */
export function roughDuration(ms: number): string {
  const unit = ['d', 'h', 'm'].find((one) => ms >= 2 * (UNIT_MS[one] ?? 0)) ?? 's';
  return `${Math.ceil(ms / (UNIT_MS[unit] ?? 1))}${unit}`;
}
