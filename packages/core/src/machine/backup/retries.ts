/**
 * Decides whether and when a backup job is retried after a failure or a restart of n3xd. Every limit counts only the
 * attempts that made no new progress.
 */
import { type BackoffLimits, backoffDelay } from '../../base/backoff.ts';
import type { BackupJob, Retries } from '../../model/backup/backup-job.ts';
import { clip, type Transaction } from '../state/transaction.ts';

/** The delays after failures in a row. */
export const RETRY_BACKOFF: BackoffLimits = [5_000, 15 * 60_000];
/** A job ends with this many failures in a row, after about six hours. */
const FAILURES_MAX = 30;
/**
 * The limit of failures in a row for a job that has never moved any data. The cause is likely to persist, and a user
 * may be waiting.
 */
const EARLY_FAILURES_MAX = 3;
/** A job fails when n3xd has stopped this many times during it, because the job may be what crashes n3xd. */
export const RESTARTS_MAX = 3;

const NONE: Retries = { failures: 0, restarts: 0, snapshots: 0, bytes: 0, percent: 0 };

/**
 * Whether jobs of this type are retried. Copies and prunes are queued again as new jobs instead. The client of an
 * export or import does not reconnect.
 */
export function isRetried({ type }: BackupJob): boolean {
  return type === 'backup' || type === 'restore' || type === 'test' || type === 'verify';
}

/**
 * Returns the retry counters of a job whose attempt is over. Failures and restarts are reset if the attempt got further
 * than all earlier attempts.
 */
export function retriesOf({ retries = NONE, bytes, progress }: BackupJob): Retries {
  // An attempt that builds on an earlier one may count fewer bytes.
  const furthest = {
    bytes: Math.max(retries.bytes, bytes),
    percent: Math.max(retries.percent, progress?.percent ?? 0),
  };
  const isFurther = furthest.bytes > retries.bytes || furthest.percent > retries.percent;
  const { isUnreadable: _, ...rest } = retries;
  return isFurther ? { ...rest, ...furthest, failures: 0, restarts: 0 } : retries;
}

/**
 * Whether a job may be tried again after one more failure. `hasAnswered` says that the target has answered, which
 * allows more failures.
 */
export function hasRetryLeft(job: BackupJob, hasAnswered = false): boolean {
  const { failures, bytes } = retriesOf(job);
  const hasProgressed = bytes > 0 || (job.slices?.done ?? 0) > 0;
  return failures + 1 < (hasProgressed || hasAnswered ? FAILURES_MAX : EARLY_FAILURES_MAX);
}

/** Puts a job back to waiting for its next attempt. Only the first of several failures in a row emits an event. */
export function pause(tx: Transaction, job: BackupJob, why: string, isUnreadable?: true): void {
  const { isUnreadable: _, ...before } = retriesOf(job);
  const retries = { ...before, failures: before.failures + 1, ...(isUnreadable && { isUnreadable }) };
  const { leftMs: _leftMs, ...reached } = job.progress ?? { percent: 0 };
  tx.put({
    ...job,
    ...(job.progress && { progress: reached }),
    state: 'waiting',
    retries,
    paused: { atMs: tx.atMs, message: clip(why, 512) },
  });
  if (before.failures > 0) return;
  const about =
    job.vm === undefined
      ? { kind: 'backuptarget' as const, name: job.target ?? '' }
      : { kind: 'vm' as const, name: job.creates?.name ?? job.vm };
  tx.event(about, 'BackupJobInterrupted', `job ${job.name} (${job.type}) will try again: ${why}`, 'warning');
}

/** Whether the delay after a job's failure is over at the wall-clock time `nowMs`. A clock that jumps ends it. */
export function isBackoffOver({ paused, retries = NONE }: BackupJob, nowMs: number): boolean {
  return paused === undefined || Math.abs(nowMs - paused.atMs) >= backoffDelay(retries.failures, RETRY_BACKOFF);
}
