/**
 * Schedules the batched writes of audit lines, retries after a failure, and reports a failing disk. Also formats the
 * lines.
 */
import { describeError } from '@n3x/core/base/errors';
import type { AuditedChange, AuditLine } from '@n3x/core/model/user/audit';
import type { JournalPort } from '@n3x/core/ports/journal';

/** Maximum number of lines of one series that wait in memory. */
export const WAITING_MAX = 20_000;
/** Time in ms for which a line waits to be batched with others. */
const BATCH_DELAY_MS = 200;
/** Time in ms before a failed write is retried. */
const RETRY_MS = 2_000;
/** Time limit in ms for waiting on a write. After it, callers continue and the write is reported as failed. */
const WRITE_TIMEOUT_MS = 5_000;
/** Minimum time in ms between two journal messages about a failing write. */
const FAILURE_LOG_INTERVAL_MS = 60_000;
/**
 * Event loop utilisation above which a late write is blamed on the load, not on the disk. Each step of a write needs a
 * turn of the loop.
 */
const OVERLOAD_UTILISATION = 0.9;

/** The text of a line. It is printable ASCII, whatever users have written. */
export function lineText(line: AuditLine | AuditedChange): string {
  const text = JSON.stringify(line);
  // JSON has escaped the characters below a space. These two checks are much faster than a pattern.
  return Buffer.byteLength(text) === text.length && !text.includes('\x7f')
    ? text
    : text.replace(/[^ -~]/g, (one) => `\\u${one.charCodeAt(0).toString(16).padStart(4, '0')}`);
}

/** Caches the last formatted time, because all proposals of one tick share their time. */
let lastTime = { atMs: Number.NaN, text: '' };

/**
 * Formats a time for an audit line. It may come from another host, so any number is accepted: one outside the range of
 * `Date` counts as 0.
 */
export function timeText(atMs: number): string {
  if (atMs !== lastTime.atMs) lastTime = { atMs, text: new Date(Math.abs(atMs) <= 8.64e15 ? atMs : 0).toISOString() };
  return lastTime.text;
}

/** Batches the writes of one series of audit lines, and runs one write at a time. */
export class Batches {
  readonly #write: () => Promise<void>;
  readonly #journal: Pick<JournalPort, 'log'>;
  #running: Promise<void> = Promise.resolve();
  /** The write that has not begun yet. All callers share it until it begins. */
  #next: Promise<void> | undefined;
  #timer: NodeJS.Timeout | undefined;
  #failure: string | undefined;
  #failureLoggedAtMs = Number.NEGATIVE_INFINITY;
  #isClosed = false;

  /** `write` writes everything that waits. If it rejects, the lines must still be waiting. */
  constructor(write: () => Promise<void>, journal: Pick<JournalPort, 'log'>) {
    this.#write = write;
    this.#journal = journal;
  }

  /** Why the last write failed; undefined if it succeeded. */
  get failure(): string | undefined {
    return this.#failure;
  }

  /** Schedules a write after `delayMs`, unless a write is already scheduled. */
  soon(delayMs = BATCH_DELAY_MS): void {
    this.#timer ??= setTimeout(() => void this.now(), delayMs).unref();
  }

  /** Writes now, and waits for a limited time. Never rejects. */
  now(): Promise<void> {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    if (this.#isClosed) return Promise.resolve();
    this.#next ??= new Promise((resolve) => {
      const utilisationAtStart = performance.eventLoopUtilization();
      const timeout = setTimeout(() => {
        this.#timedOut(performance.eventLoopUtilization(utilisationAtStart).utilization);
        resolve();
      }, WRITE_TIMEOUT_MS);
      this.#running = this.#running.then(async () => {
        this.#next = undefined;
        await this.#attempt();
        clearTimeout(timeout);
        resolve();
      });
    });
    return this.#next;
  }

  /** Writes for the last time. */
  close(): Promise<void> {
    const last = this.now();
    this.#isClosed = true;
    return last;
  }

  async #attempt(): Promise<void> {
    try {
      await this.#write();
      if (this.#failure !== undefined) this.#journal.log('info', 'audit.writable', {});
      this.#failure = undefined;
    } catch (error) {
      this.#recordFailure(describeError(error), 'free some space or repair the disk');
      this.soon(RETRY_MS);
    }
  }

  #timedOut(utilization: number): void {
    if (utilization > OVERLOAD_UTILISATION)
      this.#recordFailure('n3xd gets too little processor time', 'reduce the load on this host');
    else
      this.#recordFailure(
        `the disk did not answer within ${WRITE_TIMEOUT_MS / 1000} s`,
        'reduce the load on the disk, or repair it',
      );
  }

  #recordFailure(why: string, advice: string): void {
    this.#failure = `cannot write its audit log (${why.slice(0, 300)}): ${advice}`;
    if (performance.now() - this.#failureLoggedAtMs < FAILURE_LOG_INTERVAL_MS) return;
    this.#failureLoggedAtMs = performance.now();
    this.#journal.log('error', 'audit.unwritable', { message: `this host ${this.#failure}` });
  }
}
