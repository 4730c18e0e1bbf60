/** Ranges of durations as text. */

/** Formats a range in ms as `6 to 21 s` or `3 to 5 min`, rounded outwards. */
export function rangeText([minMs, maxMs]: readonly [number, number]): string {
  const [unitMs, unit] = minMs >= 120_000 ? [60_000, 'min'] : [1_000, 's'];
  return `${Math.floor(minMs / unitMs)} to ${Math.floor(maxMs / unitMs) + 1} ${unit}`;
}
