/**
 * Keeps a pool that hangs from holding up the others. A call into a dead disk or file server may never return.
 * So each pool has one read at a time, with a time limit.
 */
import { ERROR_CODES } from '@n3x/core/base/errors';
import { DriverFailure } from '../../../base/failure.ts';
import { hasCode } from '../../../base/files.ts';
import { KeyedQueue } from '../../../base/keyed-queue.ts';
import { withDeadline } from '../../../base/waiting.ts';

/** Time in ms after which a pool counts as hanging. A busy disk answers a poll of one directory much sooner. */
const READ_LIMIT_MS = 20_000;

/** The short reads of a host's pools. */
export class PoolReads {
  readonly #limitMs: number;
  readonly #queue = new KeyedQueue();
  /** Pools with a read that is overdue. */
  readonly #hanging = new Set<string>();

  constructor(limitMs = READ_LIMIT_MS) {
    this.#limitMs = limitMs;
  }

  /**
   * Runs `read` and resolves with its result. `read` must not call this method for the same pool. Rejects with
   * `PoolFailed` after the time limit. Until that overdue read returns, further calls reject at once.
   */
  run<T>(pool: string, read: () => Promise<T>): Promise<T> {
    return this.#queue.run(pool, async () => {
      if (this.#hanging.has(pool)) throw this.#overdueFailure(pool);
      const work = read();
      try {
        return await withDeadline(work, this.#limitMs, `a read of pool ${pool}`, () => undefined);
      } catch (error) {
        if (!hasCode(error, ERROR_CODES.timeout)) throw error;
        this.#hanging.add(pool);
        const release = () => this.#hanging.delete(pool);
        work.then(release, release);
        throw this.#overdueFailure(pool);
      }
    });
  }

  #overdueFailure(pool: string): DriverFailure {
    const message = `the pool ${pool} has not answered for ${this.#limitMs / 1000} s: check its disk`;
    return new DriverFailure('PoolFailed', message, true);
  }
}
