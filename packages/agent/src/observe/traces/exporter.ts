/** Sends spans in batches, one request at a time. Nothing waits for it: a full queue drops new spans. */
import { describeError } from '@n3x/core/base/errors';
import type { JournalPort } from '@n3x/core/ports/journal';
import type { TraceConfig } from '../../config/config.ts';
import { sendBatch } from './otlp.ts';
import type { Attributes, Span, SpanSink } from './span.ts';

/**
 * The limits of an exporter. `queue` and `batch` are numbers of spans. The rest are times in ms:
 * - `gatherMs`: the wait for a batch to fill.
 * - `answerMs`: the time limit of a request, with the library's own retries.
 * - `pauseMaxMs`: the maximum pause before a retry.
 * - `closeMs`: the time limit for sending the last spans.
 * - `warnEveryMs`: the minimum time between two warnings.
 */
export const EXPORT_LIMITS = {
  queue: 2048,
  batch: 512,
  gatherMs: 1000,
  answerMs: 10_000,
  pauseMaxMs: 30_000,
  closeMs: 500,
  warnEveryMs: 60_000,
};

/** The surroundings of an exporter. */
export interface ExporterParts {
  readonly journal: Pick<JournalPort, 'log'>;
  /** Describes this host. */
  readonly resource: () => Attributes;
  /** The exporter adds to these numbers of spans. */
  readonly counts: { sent: number; dropped: number };
}

/** The queue of one daemon. It has no timer while it is empty. */
export class Exporter implements SpanSink {
  readonly #parts: ExporterParts;
  readonly #limits: typeof EXPORT_LIMITS;
  readonly #queue: Span[] = [];
  #config: TraceConfig;
  #timer: NodeJS.Timeout | undefined;
  #sending: Promise<void> | undefined;
  #request: AbortController | undefined;
  /** Time until the next attempt. Zero after a final answer. */
  #pauseMs = 0;
  #warnedAtMs = Number.NEGATIVE_INFINITY;
  #originMs = performance.timeOrigin;
  #closed = false;

  constructor(config: TraceConfig, parts: ExporterParts, limits = EXPORT_LIMITS) {
    this.#config = config;
    this.#parts = parts;
    this.#limits = limits;
  }

  get config(): TraceConfig {
    return this.#config;
  }

  /** Switches to a new configuration. Queued spans are sent to the new collector. */
  reconfigure(config: TraceConfig): void {
    this.#config = config;
    this.#pauseMs = 0;
    this.#warnedAtMs = Number.NEGATIVE_INFINITY;
    this.#schedule();
  }

  add(span: Span): void {
    if (this.#closed || this.#queue.length >= this.#limits.queue) {
      this.#parts.counts.dropped += 1;
      return;
    }
    const length = this.#queue.push(span);
    if (length === 1 || length === this.#limits.batch) this.#schedule();
  }

  /** Sends the queued spans for up to `closeMs`, and drops the rest. */
  async close(): Promise<void> {
    this.#closed = true;
    clearTimeout(this.#timer);
    const limit = setTimeout(() => this.#request?.abort(), this.#limits.closeMs);
    await this.#sending;
    while (this.#queue.length > 0 && this.#pauseMs === 0 && !this.#request?.signal.aborted) await this.#send();
    clearTimeout(limit);
    this.#parts.counts.dropped += this.#queue.splice(0).length;
  }

  #schedule(): void {
    if (this.#closed || this.#sending !== undefined || this.#queue.length === 0) return;
    const waitMs = this.#pauseMs || (this.#queue.length >= this.#limits.batch ? 0 : this.#limits.gatherMs);
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => {
      this.#sending = this.#send().then(() => {
        this.#sending = undefined;
        this.#schedule();
      });
    }, waitMs).unref();
  }

  async #send(): Promise<void> {
    const spans = this.#queue.slice(0, this.#limits.batch);
    const request = new AbortController();
    this.#request = request;
    const limit = setTimeout(() => request.abort(), this.#limits.answerMs);
    try {
      const batch = { spans, resource: this.#parts.resource(), originMs: this.#timeOrigin() };
      const { status, rejected } = await sendBatch(this.#config, batch, this.#limits.answerMs, request.signal);
      this.#finishBatch(spans.length, status, rejected);
    } catch (error) {
      this.#retry(request.signal.aborted ? 'the collector did not answer in time' : describeError(error));
    } finally {
      clearTimeout(limit);
    }
  }

  /** Handles a final answer: counts the batch's spans as sent or dropped, and removes them from the queue. */
  #finishBatch(count: number, status: number, rejected: number): void {
    this.#parts.counts.sent += count - rejected;
    this.#parts.counts.dropped += rejected;
    if (rejected > 0)
      this.#warn(`the collector rejected spans with status ${status}: check trace.endpoint and the headers`);
    else if (this.#queue.length >= this.#limits.queue) this.#warn('the queue is full: lower trace.sample_changes');
    this.#queue.splice(0, count);
    this.#pauseMs = 0;
  }

  #retry(why: string): void {
    const { gatherMs, pauseMaxMs } = this.#limits;
    this.#pauseMs = Math.min(pauseMaxMs, Math.max(gatherMs, 2 * this.#pauseMs));
    this.#warn(why);
  }

  #warn(message: string): void {
    if (performance.now() - this.#warnedAtMs < this.#limits.warnEveryMs) return;
    this.#warnedAtMs = performance.now();
    const { journal, counts } = this.#parts;
    journal.log('warn', 'trace.exportFailed', { endpoint: this.#config.endpoint, message, dropped: counts.dropped });
  }

  /**
   * Returns the wall-clock time at which `performance.now()` was 0, and follows jumps of the wall clock. That clock has
   * only whole ms, so differences of up to 2 ms are ignored.
   */
  #timeOrigin(): number {
    const measured = Date.now() - performance.now();
    if (Math.abs(measured - this.#originMs) > 2) this.#originMs = measured;
    return this.#originMs;
  }
}
