/**
 * Polls the host for a driver, and reports each result that differs from the previous one. All drivers observe their
 * host through this class.
 */

/** What to watch. `Found` must be plain JSON, in a stable order. */
export interface WatcherOptions<Found> {
  /** Inspects the host. Undefined when there is nothing to report now. */
  readonly inspect: () => Promise<Found | undefined>;
  /** Gets a result that differs from the previous one. */
  readonly report: (found: Found) => void;
  /** Gets the error of a poll. The same error in consecutive polls is passed only once. */
  readonly onError: (error: unknown) => void;
  /** Time in ms from the end of a poll to the next one, or a function of the time that the poll took. May be infinite. */
  readonly pollMs?: number | ((tookMs: number) => number);
}

/** Polls run one at a time, so an older result never replaces a newer one, and a hanging disk holds up only one. */
export class Watcher<Found> {
  readonly #options: WatcherOptions<Found>;
  #state: 'new' | 'polling' | 'stopped' = 'new';
  #runningPoll: Promise<void> | undefined;
  #queuedPoll: Promise<void> | undefined;
  #timer: NodeJS.Timeout | undefined;
  #lastReportedJson: string | undefined;
  #lastError: string | undefined;

  constructor(options: WatcherOptions<Found>) {
    this.#options = options;
  }

  get isInspecting(): boolean {
    return this.#runningPoll !== undefined;
  }

  get isStopped(): boolean {
    return this.#state === 'stopped';
  }

  /** Begins to poll, also after {@link stop}. Resolves after the first poll, which always reports. */
  start(): Promise<void> {
    this.#state = 'polling';
    return this.observeAndReport();
  }

  /** Requests a poll that begins after this call, and resolves once it has reported. Never rejects. */
  observe(): Promise<void> {
    if (this.#queuedPoll !== undefined) return this.#queuedPoll;
    if (this.#runningPoll === undefined) {
      this.#runningPoll = this.#inspect().finally(() => {
        this.#runningPoll = undefined;
      });
      return this.#runningPoll;
    }
    // The running poll may have missed the latest change. All who ask meanwhile share the next one.
    this.#queuedPoll = this.#runningPoll.then(() => {
      this.#queuedPoll = undefined;
      return this.observe();
    });
    return this.#queuedPoll;
  }

  /** Like {@link observe}, but reports even without a change, for a new receiver. */
  observeAndReport(): Promise<void> {
    this.#lastReportedJson = undefined;
    return this.observe();
  }

  /** Reports a result that the driver knows without a poll, if it is new. */
  report(found: Found): void {
    const text = JSON.stringify(found);
    if (this.isStopped || text === this.#lastReportedJson) return;
    this.#lastReportedJson = text;
    this.#options.report(found);
  }

  /** Ends polls and reports immediately. Resolves when a running poll has ended too. */
  async stop(): Promise<void> {
    this.#state = 'stopped';
    clearTimeout(this.#timer);
    await this.#runningPoll;
  }

  async #inspect(): Promise<void> {
    if (this.isStopped) return;
    const { inspect, onError, pollMs } = this.#options;
    const beganMs = performance.now();
    clearTimeout(this.#timer);
    try {
      const found = await inspect();
      if (found !== undefined) this.report(found);
      this.#lastError = undefined;
    } catch (error) {
      if (String(error) !== this.#lastError) onError(error);
      this.#lastError = String(error);
    }
    if (this.#state !== 'polling' || pollMs === undefined) return;
    const pauseMs = typeof pollMs === 'number' ? pollMs : pollMs(performance.now() - beganMs);
    if (Number.isFinite(pauseMs)) this.#timer = setTimeout(() => void this.observe(), pauseMs);
  }
}
