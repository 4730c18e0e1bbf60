/** Converts views of usage archives to the series that clients receive. */
import type { Point, Series } from '../api/usage-history-routes.ts';
import type { View } from './archive.ts';
import { type Figure, GAP } from './steps.ts';

/** Rounds off noise: an archive's 32-bit floats have only about seven significant digits. */
const rounded = (value: number): number => (value >= 1000 ? Math.round(value) : Math.round(value * 1000) / 1000);

/**
 * Converts a view to a series whose values are keyed by metric name. `metrics` lists the names in the archive's order.
 */
export function seriesOf({ stepSeconds, steps }: View, metrics: readonly string[]): Series {
  const points = steps.map(({ atMs, figures }): Point => {
    const valuesOf = (name: keyof Figure) => {
      const values: Record<string, number> = {};
      metrics.forEach((metric, at) => {
        const figure = figures[at] ?? GAP;
        if (figure.samples > 0) values[metric] = rounded(figure[name]);
      });
      return values;
    };
    const samples = Math.max(0, ...figures.map((one) => one.samples));
    return { atMs, samples, average: valuesOf('average'), peak: valuesOf('peak') };
  });
  return { stepSeconds, points };
}

/**
 * Merges series. For each step of the first one, it keeps the point with the most samples. Series with another step
 * length are ignored.
 */
export function mergedSeries(frame: Series, others: readonly Series[]): Series {
  const best = new Map(frame.points.map((point) => [point.atMs, point]));
  for (const { stepSeconds, points } of others) {
    if (stepSeconds !== frame.stepSeconds) continue;
    for (const point of points) {
      const kept = best.get(point.atMs);
      if (kept !== undefined && point.samples > kept.samples) best.set(point.atMs, point);
    }
  }
  return { stepSeconds: frame.stepSeconds, points: [...best.values()] };
}
