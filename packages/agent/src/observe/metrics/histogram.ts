/** Counts durations in fixed buckets. */

/** Upper bounds in seconds for requests, writes and messages. The alert for slow disks needs 0.1. */
const SHORT_BOUNDS = [0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 10];
/** Upper bounds in seconds for builds. */
export const LONG_BOUNDS = [1, 2.5, 5, 10, 30, 60, 120, 300, 600, 1800, 3600];

/** A histogram of durations. */
export class Histogram {
  /** In seconds, rising. */
  readonly bounds: readonly number[];
  /** Not cumulative. The last bucket has no bound. */
  readonly counts: number[];
  sumSeconds = 0;

  constructor(bounds: readonly number[] = SHORT_BOUNDS) {
    this.bounds = bounds;
    this.counts = new Array<number>(bounds.length + 1).fill(0);
  }

  /** Counts one duration. */
  add(ms: number): void {
    const seconds = ms / 1000;
    let at = 0;
    while (seconds > (this.bounds[at] ?? Number.POSITIVE_INFINITY)) at++;
    this.counts[at] = (this.counts[at] ?? 0) + 1;
    this.sumSeconds += seconds;
  }
}
