/** Limits the time of measurements. */
import { describeError } from '@n3x/core/base/errors';
import type { JournalPort } from '@n3x/core/ports/journal';
import { withDeadline } from '../../base/waiting.ts';

/** Time limit in ms for each measurement. Prometheus waits 10 s by default. */
const MEASURE_MS = 3_000;

type Log = Pick<JournalPort, 'log'>;

/**
 * A measurement that may fail or hang, such as one of a pool on a dead disk. Its result is then undefined. It never runs
 * twice at the same time, so that it cannot take all the threads that the store needs.
 */
export class Measurement<T> {
  readonly #journal: Log;
  readonly #running = new Map<string, Promise<T | undefined>>();
  readonly #failing = new Set<string>();

  constructor(journal: Log) {
    this.#journal = journal;
  }

  of(what: string, measure: () => Promise<T>): Promise<T | undefined> {
    const result = this.#running.get(what) ?? this.#run(what, measure);
    this.#running.set(what, result);
    return result;
  }

  async #run(what: string, measure: () => Promise<T>): Promise<T | undefined> {
    try {
      const work = measure().finally(() => this.#running.delete(what));
      const value = await withDeadline(work, MEASURE_MS, `measuring ${what}`, () => undefined);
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
