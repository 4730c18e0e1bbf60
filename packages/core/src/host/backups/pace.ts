/** Tracks the progress of a backup job, and estimates its remaining time. */
import type { Cursor, Progress } from '../../model/backup/backup-job.ts';
import type { BackupAction } from '../../ports/backups.ts';

/**
 * The speed is averaged over the last one to two windows of this many ms. Older progress would mislead, because an
 * attempt first skips quickly over work that is already done.
 */
const WINDOW_MS = 10 * 60_000;
/** Minimum measuring time in ms for an estimate. */
const MEASURED_MS = 3_000;

/** The completed fraction of the job at one time. */
interface Sample {
  readonly atMs: number;
  readonly share: number;
}

/**
 * Converts the completed fraction of an action to that of its whole job. Both are from 0 to 1. Only a copy needs
 * converting, because it works in batches. A check already counts all its slices.
 */
export function shareOfJob(action: BackupAction, share: number): number {
  if (action.type !== 'copy') return share;
  const { before = 0, after = 0, ids } = action;
  return (before + share * ids.length) / Math.max(1, before + ids.length + after);
}

/** The progress of one attempt. Times are monotonic. */
export class Pace {
  /** The samples at the starts of the previous and the current window. The speed is measured from the previous one. */
  #older: Sample | undefined;
  #newer: Sample | undefined;
  #share = 0;
  #totalBytes: number | undefined;
  /** The position up to which a check has read its backup. */
  cursor: Cursor | undefined;

  /** `before` is the progress of earlier attempts. */
  constructor(before?: Progress) {
    this.#totalBytes = before?.totalBytes;
    this.cursor = before?.cursor;
  }

  /**
   * Records that this attempt has done `bytes` of its `totalBytes`. If an earlier attempt had a larger total, the
   * difference counts as done.
   */
  noteBytes(bytes: number, totalBytes: number, atMs: number): void {
    this.#totalBytes = Math.max(totalBytes, this.#totalBytes ?? 0);
    this.note(1 - (totalBytes - bytes) / Math.max(1, this.#totalBytes), atMs);
  }

  /** Records that this fraction of the job is done. */
  note(share: number, atMs: number): void {
    this.#share = Math.min(1, Math.max(this.#share, share));
    if (this.#newer !== undefined && atMs - this.#newer.atMs < WINDOW_MS) return;
    const sample = { atMs, share: this.#share };
    this.#older = this.#newer ?? sample;
    this.#newer = sample;
  }

  /**
   * Returns the progress, or undefined before the first record. It includes `leftMs` once the job has measurably
   * advanced.
   */
  at(nowMs: number): Progress | undefined {
    if (this.#older === undefined) return undefined;
    const { cursor } = this;
    const totalBytes = this.#totalBytes;
    const reached = {
      percent: Math.floor(this.#share * 1000) / 10,
      ...(totalBytes !== undefined && { totalBytes }),
      ...(cursor && { cursor }),
    };
    const gained = this.#share - this.#older.share;
    const tookMs = nowMs - this.#older.atMs;
    if (gained < 1e-6 || tookMs < MEASURED_MS) return reached;
    return { ...reached, leftMs: Math.round(((1 - this.#share) * tookMs) / gained) };
  }
}
