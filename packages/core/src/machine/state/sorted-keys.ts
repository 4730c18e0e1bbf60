/** A set of strings kept in code-unit order, so that listing a page needs no sort. */
export class SortedKeys {
  readonly #keys: string[] = [];

  get size(): number {
    return this.#keys.length;
  }

  /** Position of the first key that is not less than `key`. */
  #search(key: string): number {
    const last = this.#keys.at(-1);
    // Records are loaded in order, so appending must be fast.
    if (last === undefined || last < key) return this.#keys.length;
    let low = 0;
    let high = this.#keys.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const middleKey = this.#keys[middle];
      if (middleKey !== undefined && middleKey < key) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Adds `key`, unless it exists. */
  add(key: string): void {
    const position = this.#search(key);
    if (this.#keys[position] !== key) this.#keys.splice(position, 0, key);
  }

  /** Removes `key`, if it exists. */
  delete(key: string): void {
    const position = this.#search(key);
    if (this.#keys[position] === key) this.#keys.splice(position, 1);
  }

  /** Keys that are not less than `first`, in order. Invalid after the next change. */
  *from(first = ''): Generator<string> {
    for (let i = this.#search(first); i < this.#keys.length; i++) {
      const key = this.#keys[i];
      if (key !== undefined) yield key;
    }
  }
}
