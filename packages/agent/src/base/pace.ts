/** Limits the speed of transfers. */

/** A limit on bytes per second, shared by all callers. Unused capacity does not accumulate. */
export class Pace {
  #bytesPerSecond: number;
  /** The time at which the bytes so far have passed, and the next may start. */
  #freeAtMs = 0;
  /** Total bytes that have passed or are waiting to pass. */
  passedBytes = 0;

  /** 0 means no limit. */
  constructor(mibPerSecond: number) {
    this.#bytesPerSecond = mibPerSecond * 1_048_576;
  }

  get mibPerSecond(): number {
    return this.#bytesPerSecond / 1_048_576;
  }

  /** Changes the limit for later calls. */
  set(mibPerSecond: number): void {
    this.#bytesPerSecond = mibPerSecond * 1_048_576;
    this.#freeAtMs = 0;
  }

  /** Resolves once `bytes` may pass, or with `false` as soon as the signal aborts. */
  async take(bytes: number, signal?: AbortSignal): Promise<boolean> {
    if (signal?.aborted === true) return false;
    this.passedBytes += bytes;
    if (this.#bytesPerSecond === 0) return true;
    const now = performance.now();
    const startMs = Math.max(now, this.#freeAtMs);
    this.#freeAtMs = startMs + (bytes / this.#bytesPerSecond) * 1_000;
    const { promise, resolve } = Promise.withResolvers<boolean>();
    const timer = setTimeout(() => resolve(true), startMs - now);
    const giveUp = (): void => resolve(false);
    signal?.addEventListener('abort', giveUp, { once: true });
    try {
      return await promise;
    } finally {
      clearTimeout(timer);
      signal?.removeEventListener('abort', giveUp);
    }
  }
}
