/** Counts messages by time slice, sender and type. The counts are exact and need bounded memory. */

/** Maximum number of slices in a run. */
const SLICES_MAX = 8_192;
const FIRST_SLICE_US = 50_000;
/** Maximum number of distinct senders and types. */
const SENDERS_MAX = 64;
const TYPES_MAX = 64;

/** One count. */
export interface Density {
  readonly slice: number;
  readonly from: number;
  readonly type: number;
  readonly count: number;
}

/** Counts messages. */
export class MessageDensity {
  #counts = new Map<number, number>();
  #sliceUs = FIRST_SLICE_US;

  /** Length of a slice in microseconds. It doubles when the run exceeds the maximum number of slices. */
  get sliceUs(): number {
    return this.#sliceUs;
  }

  /** Counts a message. */
  add(atUs: number, from: number, type: number): void {
    while (atUs >= this.#sliceUs * SLICES_MAX) this.#mergeSlices();
    const slice = Math.floor(atUs / this.#sliceUs);
    const key = (slice * SENDERS_MAX + Math.min(from, SENDERS_MAX - 1)) * TYPES_MAX + Math.min(type, TYPES_MAX - 1);
    this.#counts.set(key, (this.#counts.get(key) ?? 0) + 1);
  }

  /** All counts, ordered by time, sender and type. */
  rows(): Density[] {
    return [...this.#counts]
      .sort(([a], [b]) => a - b)
      .map(([key, count]) => {
        const rest = Math.floor(key / TYPES_MAX);
        return { slice: Math.floor(rest / SENDERS_MAX), from: rest % SENDERS_MAX, type: key % TYPES_MAX, count };
      });
  }

  /** Doubles the length of a slice by merging neighbouring slices. */
  #mergeSlices(): void {
    this.#sliceUs *= 2;
    const former = this.rows();
    this.#counts = new Map();
    for (const { slice, from, type, count } of former) {
      const key = (Math.floor(slice / 2) * SENDERS_MAX + from) * TYPES_MAX + type;
      this.#counts.set(key, (this.#counts.get(key) ?? 0) + count);
    }
  }
}
