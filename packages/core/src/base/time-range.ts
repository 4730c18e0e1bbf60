/** Ranges of durations as text. */

/** `6 to 21 s` or `3 to 5 min`, rounded outwards. The ends are in ms. */
export function rangeText([least, most]: readonly [number, number]): string {
  const [unitMs, unit] = least >= 120_000 ? [60_000, 'min'] : [1_000, 's'];
  return `${Math.floor(least / unitMs)} to ${Math.floor(most / unitMs) + 1} ${unit}`;
}
