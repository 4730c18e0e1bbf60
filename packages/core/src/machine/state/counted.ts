/**
 * Holds several values per key, and counts each. A value may be added twice, so the order of the changes within an
 * entry does not matter.
 */
export class Counted<Key> {
  readonly #values = new Map<Key, Map<string, number>>();

  count(key: Key, value: string, by: 1 | -1): void {
    const values = this.#values.get(key) ?? new Map<string, number>();
    const count = (values.get(value) ?? 0) + by;
    if (count === 0) values.delete(value);
    else values.set(value, count);
    if (values.size === 0) this.#values.delete(key);
    else this.#values.set(key, values);
  }

  of(key: Key): string[] {
    return [...(this.#values.get(key)?.keys() ?? [])];
  }
}
