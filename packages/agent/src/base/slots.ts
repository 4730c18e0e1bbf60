import { pause } from './waiting.ts';

/** Limits how much work runs at the same time. */
export class Slots {
  #free: number;
  readonly #waiting = new Set<() => void>();

  constructor(count: number) {
    this.#free = count;
  }

  /** Runs `work` once a slot is free, in order of arrival. Rejects with the signal's reason if that fires first. */
  async run<T>(work: () => Promise<T>, signal?: AbortSignal): Promise<T> {
    signal?.throwIfAborted();
    if (this.#free > 0) this.#free -= 1;
    else await this.#waitForSlot(signal);
    try {
      return await work();
    } finally {
      const [next] = this.#waiting;
      if (next === undefined) this.#free += 1;
      else next();
    }
  }

  /**
   * Like {@link run}, but work that takes longer than `afterMs` moves to a slot of `slow` as soon as one is free. That
   * frees its slot here for other work.
   */
  runOrMakeWay<T>(work: () => Promise<T>, slow: Slots, afterMs: number, signal?: AbortSignal): Promise<T> {
    return new Promise((resolve, reject) => {
      this.run(async () => {
        const running = work();
        resolve(running);
        const ended = new AbortController();
        const workEnded = running.catch(() => undefined).then(() => ended.abort());
        await pause(afterMs, ended.signal);
        // Once a slot of `slow` is free, occupy it until the work ends, and return, which frees the slot here.
        const { promise: hasChanged, resolve: change } = Promise.withResolvers<void>();
        const holdSlowSlot = () => {
          change();
          return workEnded;
        };
        await Promise.race([hasChanged, slow.run(holdSlowSlot, ended.signal).catch(() => undefined)]);
      }, signal).catch(reject);
    });
  }

  #waitForSlot(signal: AbortSignal | undefined): Promise<void> {
    return new Promise((resolve, reject) => {
      const onAbort = (): void => {
        this.#waiting.delete(onSlotFree);
        reject(signal?.reason);
      };
      const onSlotFree = (): void => {
        this.#waiting.delete(onSlotFree);
        signal?.removeEventListener('abort', onAbort);
        resolve();
      };
      this.#waiting.add(onSlotFree);
      signal?.addEventListener('abort', onAbort, { once: true });
    });
  }
}
