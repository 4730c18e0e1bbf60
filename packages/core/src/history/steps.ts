/**
 * Defines steps: intervals of time with the average and the peak of each metric. Steps can be consolidated into a
 * longer step, and two records of the same step can be merged.
 */

/** One metric during one step. */
export interface Figure {
  /** The number of measurements in it. 0 is a gap. */
  readonly samples: number;
  readonly average: number;
  readonly peak: number;
}

/** All metrics during one step. A missing figure is a gap. */
export interface Step {
  /** Its start on the wall clock, in ms since 1970. */
  readonly atMs: number;
  readonly figures: readonly Figure[];
}

/** One value for each metric. Null marks a missing value. */
export type Values = readonly (number | null)[];

/** The shortest step, in ms. */
export const MINUTE_MS = 60_000;
/** Maximum number of samples that a minute counts. It has six, unless the clock goes back. */
export const MINUTE_SAMPLES_MAX = 8;
/** Maximum number of minutes that wait in memory for the disk. */
export const UNSAVED_MAX = 60;
/** The figure of a gap. */
export const GAP: Figure = { samples: 0, average: 0, peak: 0 };

/** The start of the step that contains a time. */
export function startOf(wallMs: number, stepMs: number): number {
  return Math.floor(wallMs / stepMs) * stepMs;
}

function pairwise(a: readonly Figure[], b: readonly Figure[], join: (a: Figure, b: Figure) => Figure): Figure[] {
  return Array.from({ length: Math.max(a.length, b.length) }, (_, at) => join(a[at] ?? GAP, b[at] ?? GAP));
}

/** Combines two figures whose samples are disjoint: a weighted average, and the higher peak. */
function pooled(a: Figure, b: Figure): Figure {
  if (a.samples === 0 || b.samples === 0) return a.samples === 0 ? b : a;
  const samples = a.samples + b.samples;
  const peak = Math.max(a.peak, b.peak);
  return { samples, average: Math.min(peak, (a.average * a.samples + b.average * b.samples) / samples), peak };
}

/** Combines shorter steps into the step that contains them. Each sample has the same weight, and gaps have none. */
export function consolidated(atMs: number, parts: readonly Step[]): Step {
  return { atMs, figures: parts.reduce<Figure[]>((sum, { figures }) => pairwise(sum, figures, pooled), []) };
}

/**
 * Merges two records of the same step, which may contain the same samples. It keeps the average of the record with more
 * samples, and the higher peak, so a repeated merge changes nothing.
 */
export function merged(kept: Step, other: Step): Step {
  const withMoreSamples = (a: Figure, b: Figure): Figure => ({
    ...(b.samples > a.samples ? b : a),
    peak: Math.max(a.peak, b.peak),
  });
  return { atMs: kept.atMs, figures: pairwise(kept.figures, other.figures, withMoreSamples) };
}

/**
 * Adds a sample to a list of minutes. The sample's minute becomes the last, and the first minutes are dropped if there
 * are too many.
 */
export function withSample(minutes: readonly Step[], wallMs: number, values: Values): Step[] {
  const atMs = startOf(wallMs, MINUTE_MS);
  const sample = values.map((value) =>
    value !== null && value >= 0 && Number.isFinite(value) ? { samples: 1, average: value, peak: value } : GAP,
  );
  const before = minutes.find((one) => one.atMs === atMs);
  const figures = pairwise(before?.figures ?? [], sample, pooled).map((figure) =>
    figure.samples > MINUTE_SAMPLES_MAX ? { ...figure, samples: MINUTE_SAMPLES_MAX } : figure,
  );
  return [...minutes.filter((one) => one !== before), { atMs, figures }].slice(-UNSAVED_MAX);
}
