/** Limits how often each caller may do something. */

/** Counts calls within fixed time windows. Tracks at most `maxCallers` callers; further ones share one count. */
export class RateLimit {
  readonly #perWindow: number;
  readonly #windowMs: number;
  readonly #maxCallers: number;
  readonly #counts = new Map<string, number>();
  #windowStart = 0;

  constructor(perWindow: number, windowMs: number, maxCallers = 1_024) {
    this.#perWindow = perWindow;
    this.#windowMs = windowMs;
    this.#maxCallers = maxCallers;
  }

  /** Whether `caller` may do it once more. `nowMs` is monotonic. */
  take(caller: string, nowMs: number): boolean {
    if (nowMs - this.#windowStart >= this.#windowMs) {
      this.#windowStart = nowMs;
      this.#counts.clear();
    }
    const hasOwnCount = this.#counts.has(caller) || this.#counts.size < this.#maxCallers;
    const key = hasOwnCount ? caller : '';
    const count = (this.#counts.get(key) ?? 0) + 1;
    this.#counts.set(key, count);
    return count <= this.#perWindow;
  }
}
