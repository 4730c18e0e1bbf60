/**
 * Tracks attempts and their back-off, so that a worker knows when it may retry an action. A lane is the key under which
 * a worker tracks one line of work, such as one object. The records are lost with the process. That is harmless,
 * because the next attempt is then made immediately.
 */
import { BACKOFF, type BackoffLimits, backoffDelay } from '../base/backoff.ts';
import type { DriverOutcome } from '../ports/driver.ts';

/** Why an action failed. */
export type ActionFailure = Extract<DriverOutcome, { ok: false }>;

/** A failure as one line for the log. */
export function failureText({ reason, message }: ActionFailure): string {
  return `${reason}: ${message}`.slice(0, 256);
}

/** The latest attempt of a lane. */
export interface Attempt {
  /** What the attempt was for. An attempt with a different purpose starts a new back-off. */
  readonly purpose: string;
  /** Number of attempts in a row. */
  readonly attempts: number;
  /** Monotonic time before which there is no other attempt; infinity when a retry is pointless. */
  readonly notBeforeMs: number;
}

/** The facts about an attempt that affect its back-off. */
interface BackoffHints {
  /** `false`: there is no further attempt for this purpose. */
  readonly retriable?: boolean;
  /** A copy that makes progress, even if only a little per attempt, starts again with the first delay. */
  readonly copiedBytes?: number;
}

/** The latest attempt of each lane, with the worker's own `Note` about it. */
export class Attempts<Note extends object> extends Map<string, Attempt & BackoffHints & Note> {
  readonly #limits: BackoffLimits;

  constructor(limits: BackoffLimits = BACKOFF) {
    super();
    this.#limits = limits;
  }

  /** The latest attempt of the lane, if it had this purpose. */
  of(lane: string, purpose: string): (Attempt & BackoffHints & Note) | undefined {
    const attempt = this.get(lane);
    return attempt?.purpose === purpose ? attempt : undefined;
  }

  /** Records an attempt that has just ended. */
  record(lane: string, purpose: string, nowMs: number, note: BackoffHints & Note): void {
    const before = this.of(lane, purpose);
    const madeNoProgress = before !== undefined && (note.copiedBytes ?? 0) <= (before.copiedBytes ?? 0);
    const attempts = madeNoProgress ? before.attempts + 1 : 1;
    const delayMs = note.retriable === false ? Number.POSITIVE_INFINITY : backoffDelay(attempts, this.#limits);
    this.set(lane, { ...note, purpose, attempts, notBeforeMs: nowMs + delayMs });
  }

  /** Whether the next attempt for this purpose must still wait. */
  isWaiting(lane: string, purpose: string, nowMs: number): boolean {
    return nowMs < (this.of(lane, purpose)?.notBeforeMs ?? nowMs);
  }

  /** Forgets the lanes for which `isGone` returns true. Every worker must do this, so that the memory stays limited. */
  forget(isGone: (lane: string, attempt: Attempt & Note) => boolean): void {
    for (const [lane, attempt] of this) if (isGone(lane, attempt)) this.delete(lane);
  }
}
