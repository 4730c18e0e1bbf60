/**
 * Chooses the size of a backup's steps. A step is one run of restic that stores a part of the data. It limits what a
 * failure loses, but costs a start of restic and a walk over all files.
 */
import { PIECE_BYTES } from './piece-list.ts';

const STEP_BYTES_MIN = 128 * 1_048_576;
/** A step has this share of the data, unless it would then be shorter or longer than these times in ms. */
const SHARE = 1 / 8;
const STEP_MS_MIN = 30_000;
const STEP_MS_MAX = 3_600_000;

/** The duration and the transferred bytes of the last step. */
export interface Pace {
  readonly ms: number;
  readonly readBytes: number;
  readonly addedBytes: number;
}

/** The bytes that the next run should read. Infinite for the last run. */
export function stepBytes(totalBytes: number, leftBytes: number, pace: Pace | undefined): number {
  if (totalBytes <= STEP_BYTES_MIN) return Number.POSITIVE_INFINITY;
  const share = totalBytes * SHARE;
  // The minimum uses only added bytes. Data that the repository already has is processed quickly, and says nothing
  // about the speed for new data.
  const shortest = pace === undefined ? 0 : (pace.addedBytes / pace.ms) * STEP_MS_MIN;
  const longest = pace === undefined ? share : (pace.readBytes / pace.ms) * STEP_MS_MAX;
  const bytes = Math.max(STEP_BYTES_MIN, shortest, Math.min(share, longest));
  // One step always ends before the last share, so that a failure near the end loses little.
  const beforeLast = leftBytes - share;
  if (beforeLast > PIECE_BYTES) return beforeLast < 1.5 * bytes ? beforeLast : bytes;
  return leftBytes < 1.5 * bytes ? Number.POSITIVE_INFINITY : bytes;
}
