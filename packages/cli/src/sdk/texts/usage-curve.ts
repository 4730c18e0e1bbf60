/**
 * Extracts one metric from a usage history, with its summary and its gaps. n3xctl and the web UI share it, so they show
 * the same numbers.
 */
import type { Point, Series } from '@n3x/core/api/usage-history-routes';
import type { Metric } from '@n3x/core/model/usage-history';

/** One metric in each step. Its values are null in a gap. */
export type Curve = readonly {
  readonly atMs: number;
  readonly samples: number;
  readonly average: number | null;
  readonly peak: number | null;
}[];

/** The curve of a metric, or of its share of the metric `per`. */
export function curveOf(points: readonly Point[], metric: Metric, per?: Metric): Curve {
  return points.map(({ atMs, samples, average, peak }) => {
    const denominator = per === undefined ? 1 : average[per];
    const share = (value: number | undefined) => (value === undefined || !denominator ? null : value / denominator);
    return { atMs, samples, average: share(average[metric]), peak: share(peak[metric]) };
  });
}

/** The average of all samples, and the first step with the highest peak. Undefined if all of it is a gap. */
export function summaryOf(curve: Curve): { average: number; peak: number; peakAtMs: number } | undefined {
  let sum = 0;
  let count = 0;
  let highest = { peak: -1, peakAtMs: 0 };
  for (const { atMs, samples, average, peak } of curve) {
    if (average === null || peak === null) continue;
    sum += average * samples;
    count += samples;
    if (peak > highest.peak) highest = { peak, peakAtMs: atMs };
  }
  return count === 0 ? undefined : { average: sum / count, ...highest };
}

/**
 * Returns the time spans without samples. A gap without `toMs` lasts until now. An empty last step alone is not a gap,
 * because that step has just begun.
 */
export function gapsOf({ points }: Series): { fromMs: number; toMs?: number }[] {
  const gaps: { fromMs: number; toMs?: number }[] = [];
  let fromMs: number | undefined;
  for (const { atMs, samples } of points) {
    if (samples > 0 && fromMs !== undefined) gaps.push({ fromMs, toMs: atMs });
    fromMs = samples > 0 ? undefined : (fromMs ?? atMs);
  }
  return fromMs === undefined || fromMs === points.at(-1)?.atMs ? gaps : [...gaps, { fromMs }];
}
