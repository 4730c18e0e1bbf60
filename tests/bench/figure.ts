/** Results of a benchmark. */

/** One measured value. */
export interface Figure {
  readonly name: string;
  readonly value: number;
  readonly unit: string;
  /** The goal, in words. */
  readonly aim?: string;
}

/** The value with its unit. */
export function amountOf({ value, unit }: Figure): string {
  const number = value.toLocaleString('en-US', { maximumFractionDigits: Math.abs(value) < 100 ? 2 : 0 });
  return /^1?\/s$/.test(unit) ? `${number}/s` : `${number} ${unit}`.trim();
}
