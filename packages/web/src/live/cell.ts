/** Observable values that several parts of the page share. */
import { useLayoutEffect, useState } from 'preact/hooks';

/** A value with listeners. */
export class Cell<T> {
  #value: T;
  readonly #listeners = new Set<(value: T) => void>();

  constructor(value: T) {
    this.#value = value;
  }

  get value(): T {
    return this.#value;
  }

  /** Sets the value, and notifies the listeners if it has changed. */
  set(value: T): void {
    if (value === this.#value) return;
    this.#value = value;
    for (const listener of [...this.#listeners]) listener(value);
  }

  /** Adds a listener. Returns a function that removes it. */
  listen(listener: (value: T) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }
}

/** The cell's value. The component is drawn again when it changes. */
export function useCell<T>(cell: Cell<T>): T {
  const [, setValue] = useState(cell.value);
  useLayoutEffect(() => {
    setValue(cell.value);
    return cell.listen(setValue);
  }, [cell]);
  return cell.value;
}
