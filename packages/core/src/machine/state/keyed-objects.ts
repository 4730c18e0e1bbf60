/** Objects of one kind, accessible by key and in key order. */
import { SortedKeys } from './sorted-keys.ts';

/** Objects of one kind. */
export class KeyedObjects<T> {
  readonly #keyOf: (object: T) => string;
  readonly #byKey = new Map<string, T>();
  readonly #keys = new SortedKeys();
  #version = 0;

  /** `keyOf` must return the same key for an object and its replacement. */
  constructor(keyOf: (object: T) => string) {
    this.#keyOf = keyOf;
  }

  get(key: string | null | undefined): T | undefined {
    return key == null ? undefined : this.#byKey.get(key);
  }

  /** Number of objects. */
  get size(): number {
    return this.#byKey.size;
  }

  /** Changes with every modification. Local to this object, never replicated. */
  get version(): number {
    return this.#version;
  }

  /** Objects in key order, starting with the first key that is not less than `from`. Invalid after the next change. */
  *all(from = ''): Generator<T> {
    for (const key of this.#keys.from(from)) {
      const object = this.#byKey.get(key);
      if (object !== undefined) yield object;
    }
  }

  /** Keys in order. Invalid after the next change. */
  keys(): Iterable<string> {
    return this.#keys.from();
  }

  /** Adds an object, or replaces the one with the same key. Returns the previous one. */
  put(object: T): T | undefined {
    const key = this.#keyOf(object);
    const before = this.#byKey.get(key);
    this.#byKey.set(key, object);
    if (before === undefined) this.#keys.add(key);
    this.#version += 1;
    return before;
  }

  /** Removes an object. */
  delete(object: T): void {
    const key = this.#keyOf(object);
    this.#byKey.delete(key);
    this.#keys.delete(key);
    this.#version += 1;
  }
}
