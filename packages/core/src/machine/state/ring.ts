/** A queue with a maximum length. It drops its oldest value when it is full. */
export class Ring<T> {
  readonly capacity: number;
  readonly #slots: T[] = [];
  /** Slot of the oldest value, once the ring is full. */
  #head = 0;

  /** `capacity` is at least 1. */
  constructor(capacity: number) {
    this.capacity = capacity;
  }

  get size(): number {
    return this.#slots.length;
  }

  /** Appends a value. Returns the oldest one if it was dropped. */
  push(value: T): T | undefined {
    if (this.#slots.length < this.capacity) {
      this.#slots.push(value);
      return undefined;
    }
    const evicted = this.#slots[this.#head];
    this.#slots[this.#head] = value;
    this.#head = (this.#head + 1) % this.capacity;
    return evicted;
  }

  /** The value at `position`, counted from the oldest; undefined if out of range. */
  at(position: number): T | undefined {
    if (position < 0 || position >= this.#slots.length) return undefined;
    return this.#slots[(this.#head + position) % this.#slots.length];
  }

  /** First position where `isBefore` is false. Values must be sorted so that it is true for the first ones. */
  firstNot(isBefore: (value: T) => boolean): number {
    let low = 0;
    let high = this.#slots.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const value = this.at(middle);
      if (value !== undefined && isBefore(value)) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Values from `position` on, oldest first. */
  *from(position: number): Generator<T> {
    for (let i = Math.max(0, position); i < this.#slots.length; i++) {
      const value = this.at(i);
      if (value !== undefined) yield value;
    }
  }
}
