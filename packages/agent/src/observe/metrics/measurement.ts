/** Limits the time of measurements. */
import { describeError } from '@n3x/core/base/errors';
import type { JournalPort } from '@n3x/core/ports/journal';
import { withDeadline } from '../../base/waiting.ts';

/** Time limit in ms for each measurement. Prometheus waits 10 s by default. */
const MEASURE_TIMEOUT_MS = 3_000;

type Log = Pick<JournalPort, 'log'>;

/**
 * Runs measurements that may fail or hang, such as that of a pool on a dead disk. The result is then undefined. The
 * same measurement never runs twice at once, so hanging calls cannot occupy all the threads that the store needs.
 */
export class Measurement<T> {
  readonly #journal: Log;
  readonly #running = new Map<string, Promise<T | undefined>>();
  readonly #failing = new Set<string>();

  constructor(journal: Log) {
    this.#journal = journal;
  }

  /** Runs the measurement named `what`, or shares its result if it is already running. */
  of(what: string, measure: () => Promise<T>): Promise<T | undefined> {
    const result = this.#running.get(what) ?? this.#run(what, measure);
    this.#running.set(what, result);
    return result;
  }

  async #run(what: string, measure: () => Promise<T>): Promise<T | undefined> {
    try {
      const work = measure().finally(() => this.#running.delete(what));
      const value = await withDeadline(work, MEASURE_TIMEOUT_MS, `measuring ${what}`, () => undefined);
      this.#failing.delete(what);
      return value;
    } catch (error) {
      if (!this.#failing.has(what))
        this.#journal.log('warn', 'metrics.notMeasured', { what, error: describeError(error) });
      this.#failing.add(what);
      return undefined;
    }
  }
}
