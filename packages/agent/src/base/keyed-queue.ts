/** Runs work for the same key one piece at a time. */
export class KeyedQueue {
  /** For each key, the work that was queued last. */
  readonly #last = new Map<string, Promise<unknown>>();

  /** Runs `work` once everything queued earlier under `key` has ended, even if it failed. */
  run<T>(key: string, work: () => Promise<T>): Promise<T> {
    const before = this.#last.get(key) ?? Promise.resolve();
    const result = before.then(work, work);
    this.#last.set(key, result);
    const forget = () => {
      if (this.#last.get(key) === result) this.#last.delete(key);
    };
    result.then(forget, forget);
    return result;
  }

  /** Keys with queued or running work. */
  keys(): ReadonlySet<string> {
    return new Set(this.#last.keys());
  }

  /** Resolves once nothing is queued. */
  async idle(): Promise<void> {
    while (this.#last.size > 0) await Promise.allSettled(this.#last.values());
  }
}
