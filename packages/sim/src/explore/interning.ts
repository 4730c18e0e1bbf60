/**
 * Interns strings and plain data as small numbers. It also numbers mirror images: the same data with the node ids
 * permuted.
 */
import { assert } from '@n3x/core/base/assert';
import { canonical, NO_RENAMING, type Renaming } from './canonical.ts';

/** Assigns a number to every text, starting at 0. */
export class StringInterner {
  readonly #byText = new Map<string, number>();

  /** Number of texts. */
  get size(): number {
    return this.#byText.size;
  }

  /** The number of `text`, and whether it is new. */
  of(text: string): { readonly id: number; readonly isNew: boolean } {
    const known = this.#byText.get(text);
    if (known !== undefined) return { id: known, isNew: false };
    const id = this.#byText.size;
    this.#byText.set(text, id);
    return { id, isNew: true };
  }
}

/** Numbers for plain data, and for each value's mirror image under every renaming. */
export class Interned<Value> {
  readonly #numbers = new StringInterner();
  readonly #values = new Map<number, Value>();
  /**
   * The cached numbers of mirror images: by the index of the renaming, then by the value's number. -1 while unknown.
   */
  readonly #mirrored: number[][];
  readonly #renamings: readonly Renaming[];
  readonly #toPlainData: (value: Value) => unknown;

  /** `plain` returns the data that distinguishes two values. */
  constructor(renamings: readonly Renaming[], plain: (value: Value) => unknown) {
    this.#renamings = renamings;
    this.#toPlainData = plain;
    this.#mirrored = renamings.map(() => []);
  }

  /** Number of values, including mirror images that were never added themselves. */
  get size(): number {
    return this.#numbers.size;
  }

  /** The number of `value`. Of several values with the same text, the first is kept. */
  add(value: Value): number {
    const { id } = this.#numbers.of(canonical(this.#toPlainData(value), NO_RENAMING));
    if (!this.#values.has(id)) this.#values.set(id, value);
    return id;
  }

  /** The value with this number. */
  get(id: number): Value {
    const value = this.#values.get(id);
    assert(value !== undefined, `no value has the number ${id}`);
    return value;
  }

  /** The number of the mirror image of `id` under the renaming with the given index. Renaming 0 changes nothing. */
  mirror(renaming: number, id: number): number {
    const known = this.#mirrored[renaming]?.[id];
    if (known !== undefined && known >= 0) return known;
    const list = this.#mirrored[renaming];
    const rename = this.#renamings[renaming];
    assert(list !== undefined && rename !== undefined, `there is no renaming ${renaming}`);
    const mirrored = renaming === 0 ? id : this.#numbers.of(canonical(this.#toPlainData(this.get(id)), rename)).id;
    while (list.length <= id) list.push(-1);
    list[id] = mirrored;
    return mirrored;
  }
}
