/**
 * Decides when a host samples its usage, and when it writes the samples to disk. The wall clock only determines which
 * step a sample belongs to.
 */
import { MINUTE_MS, startOf } from './steps.ts';

/** Time in ms between two samples. A peak is the highest average over one such interval. */
export const SAMPLE_MS = 10_000;
/** Samples between two writes to the disk: ten minutes. A power cut loses these. */
export const SAMPLES_PER_SAVE = 60;

/**
 * Time in ms until the next sample. Samples lie in the middle of each ten seconds, so a timer that is a little early
 * or late stays in its minute. Whatever the clock says, the result is between a half and one and a half intervals.
 */
export function untilSampleMs(wallMs: number): number {
  return startOf(wallMs, SAMPLE_MS) + 1.5 * SAMPLE_MS - wallMs;
}

/**
 * Whether a rate measured over this many ms describes the present. After a longer stall, the rate would put all usage
 * of that gap into one step.
 */
export function isRecent(intervalMs: number): boolean {
  return intervalMs > 0 && intervalMs <= MINUTE_MS;
}

/** Whether pools are measured with the sample at `wallMs`. That may start programs, so it happens once in each minute. */
export function arePoolsDue(lastWallMs: number | undefined, wallMs: number): boolean {
  return lastWallMs === undefined || startOf(lastWallMs, MINUTE_MS) !== startOf(wallMs, MINUTE_MS);
}
