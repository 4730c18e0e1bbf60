/**
 * Schedules the batched writes of audit lines, retries after a failure, and reports a failing disk. Also formats the
 * lines.
 */
import { describeError } from '@n3x/core/base/errors';
import type { AuditedChange, AuditLine } from '@n3x/core/model/user/audit';
import type { JournalPort } from '@n3x/core/ports/journal';

/** Maximum number of lines of one series that wait in memory. */
export const WAITING_MAX = 20_000;
/** Delays in ms: how long a line waits to be batched with others, and how long a failed write waits for its retry. */
const LINGER_MS = 200;
const RETRY_MS = 2_000;
/** Time limit in ms for waiting on a write. After it, callers continue and the write is reported as failed. */
const WRITE_TIMEOUT_MS = 5_000;
/** Time in ms between two complaints in the journal. */
const COMPLAINT_MS = 60_000;
/**
 * Event loop utilisation above which a late write is blamed on the load, not on the disk. Each step of a write needs a
 * turn of the loop.
 */
const OVERLOADED = 0.9;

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

/** Formats a time for an audit line. Any number is accepted, because it may come from another host. */
export function timeText(atMs: number): string {
  if (atMs !== lastTime.atMs) lastTime = { atMs, text: new Date(Math.abs(atMs) <= 8.64e15 ? atMs : 0).toISOString() };
  return lastTime.text;
}

/** Runs one write at a time. */
export class Batches {
  readonly #write: () => Promise<void>;
  readonly #journal: Pick<JournalPort, 'log'>;
  #running: Promise<void> = Promise.resolve();
  /** The write that has not begun yet. */
  #next: Promise<void> | undefined;
  #timer: NodeJS.Timeout | undefined;
  #failure: string | undefined;
  #complainedAtMs = Number.NEGATIVE_INFINITY;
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
  soon(delayMs = LINGER_MS): void {
    this.#timer ??= setTimeout(() => void this.now(), delayMs).unref();
  }

  /** Writes now, and waits for a limited time. Never rejects. */
  now(): Promise<void> {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    if (this.#isClosed) return Promise.resolve();
    this.#next ??= new Promise((resolve) => {
      const began = performance.eventLoopUtilization();
      const patience = setTimeout(() => {
        this.#timedOut(performance.eventLoopUtilization(began).utilization);
        resolve();
      }, WRITE_TIMEOUT_MS);
      this.#running = this.#running.then(async () => {
        this.#next = undefined;
        await this.#attempt();
        clearTimeout(patience);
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
      this.#failed(describeError(error), 'free some space or repair the disk');
      this.soon(RETRY_MS);
    }
  }

  #timedOut(utilization: number): void {
    if (utilization > OVERLOADED) this.#failed('n3xd gets too little processor time', 'reduce the load on this host');
    else
      this.#failed(
        `the disk did not answer within ${WRITE_TIMEOUT_MS / 1000} s`,
        'reduce the load on the disk, or repair it',
      );
  }

  #failed(why: string, advice: string): void {
    this.#failure = `cannot write its audit log (${why.slice(0, 300)}): ${advice}`;
    if (performance.now() - this.#complainedAtMs < COMPLAINT_MS) return;
    this.#complainedAtMs = performance.now();
    this.#journal.log('error', 'audit.unwritable', { message: `this host ${this.#failure}` });
  }
}
