/**
 * Chooses the size of a backup's steps. A step is one run of restic that stores a part of the data. It limits what a
 * failure loses, but costs a start of restic and a walk over all files.
 */
import { PIECE_BYTES } from './piece-list.ts';

const STEP_BYTES_MIN = 128 * 1_048_576;
/** A step has this share of the data, unless it would then be shorter or longer than these times in ms. */
const STEP_SHARE = 1 / 8;
const STEP_MS_MIN = 30_000;
const STEP_MS_MAX = 3_600_000;

/** The duration and the transferred bytes of the last step. */
export interface LastStep {
  readonly ms: number;
  readonly readBytes: number;
  /** The bytes that were new to the repository. */
  readonly addedBytes: number;
}

/** The bytes that the next run should read. Infinite for the last run. */
export function stepBytes(totalBytes: number, leftBytes: number, pace: LastStep | undefined): number {
  if (totalBytes <= STEP_BYTES_MIN) return Number.POSITIVE_INFINITY;
  const shareBytes = totalBytes * STEP_SHARE;
  // The minimum uses only added bytes. Data that the repository already has is processed quickly, and says nothing
  // about the speed for new data.
  const minBytes = pace === undefined ? 0 : (pace.addedBytes / pace.ms) * STEP_MS_MIN;
  const maxBytes = pace === undefined ? shareBytes : (pace.readBytes / pace.ms) * STEP_MS_MAX;
  const bytes = Math.max(STEP_BYTES_MIN, minBytes, Math.min(shareBytes, maxBytes));
  // One step always ends where a share of the data is left, so that a failure near the end loses little. A step may
  // grow by half to avoid a small remainder.
  const beforeLast = leftBytes - shareBytes;
  if (beforeLast > PIECE_BYTES) return beforeLast < 1.5 * bytes ? beforeLast : bytes;
  return leftBytes < 1.5 * bytes ? Number.POSITIVE_INFINITY : bytes;
}
