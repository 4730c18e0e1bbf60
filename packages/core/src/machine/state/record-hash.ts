/**
 * A hash over a set of records that can be updated record by record: the sum of the records' own hashes, lane by lane.
 * It finds divergence between hosts. It offers no protection against forged records.
 */

import { assert } from '../../base/assert.ts';
import { hex } from '../../base/hex.ts';
import { sortKeys } from './key-order.ts';

/** Prefix of each value, so that values of different types have different hashes. */
const TAG = { text: 1, whole: 2, fraction: 3, true: 4, false: 5, null: 6, list: 7, object: 8, end: 9 } as const;
/** All tags are below this. Numbers from here on encode a length. */
const TAGS = 16;

/** One step of a lane. The two lanes differ in `shift`. */
function mixed(lane: number, word: number, shift: number): number {
  const product = Math.imul(lane ^ word, 0x01000193);
  return product ^ (product >>> shift);
}

/**
 * Two 32-bit FNV-1a lanes over plain values. They start differently and mix as they go, so that they do not collide
 * together.
 */
class ValueHash {
  // Signed, because V8 would store a larger number as a float, and convert it for each word.
  #high = 0x811c9dc5 | 0;
  #low = 0x2f0b4c47;

  /** Both lanes in one safe integer. The first is cut to 21 bits. */
  get result(): number {
    return (this.#high >>> 11) * 0x1_0000_0000 + (this.#low >>> 0);
  }

  value(value: unknown): void {
    switch (typeof value) {
      case 'string':
        this.text(value);
        return;
      case 'number':
        this.#number(value);
        return;
      case 'boolean':
        this.#word(value ? TAG.true : TAG.false);
        return;
      case 'object':
        if (value === null) this.#word(TAG.null);
        else if (Array.isArray(value)) this.#list(value);
        else this.#object(value);
        return;
      default:
        assert(false, `a record must not contain a ${typeof value}`);
    }
  }

  text(text: string): void {
    const { length } = text;
    this.#word(TAG.text + length * TAGS);
    // V8 has so many kinds of strings that it would look this method up for each character.
    const { charCodeAt } = String.prototype;
    let high = this.#high;
    let low = this.#low;
    for (let at = 0; at < length; at += 2) {
      const word = charCodeAt.call(text, at) | (at + 1 < length ? charCodeAt.call(text, at + 1) << 16 : 0);
      high = mixed(high, word, 13);
      low = mixed(low, word, 15);
    }
    this.#high = high;
    this.#low = low;
  }

  #number(value: number): void {
    if (Number.isSafeInteger(value)) {
      this.#word(TAG.whole);
      this.#word(value | 0);
      this.#word(Math.floor(value / 0x1_0000_0000) | 0);
      return;
    }
    this.#word(TAG.fraction);
    this.text(String(value));
  }

  #list(list: readonly unknown[]): void {
    this.#word(TAG.list + list.length * TAGS);
    for (const entry of list) this.value(entry);
  }

  #object(object: object): void {
    this.#word(TAG.object);
    const keys = Object.keys(object);
    sortKeys(keys);
    // Any object can be read by its keys. The cast adds the index signature that the compiler wants.
    const fields = object as Readonly<Record<string, unknown>>;
    for (const key of keys) {
      const value = fields[key];
      if (value === undefined) continue;
      this.text(key);
      this.value(value);
    }
    this.#word(TAG.end);
  }

  #word(word: number): void {
    this.#high = mixed(this.#high, word, 13);
    this.#low = mixed(this.#low, word, 15);
  }
}

/** The hash of one record, a safe integer. Objects with equal bytes have equal hashes. */
export function recordHash(key: string, object: object): number {
  const hash = new ValueHash();
  hash.text(key);
  hash.value(object);
  return hash.result;
}

/** The sum of all record hashes, updated with every change. */
export class RecordHash {
  #high = 0;
  #low = 0;
  #digest: string | undefined;
  readonly #byKey = new Map<string, number>();
  readonly #hashOf: typeof recordHash;

  /** `hashOf` must agree with {@link recordHash}. */
  constructor(hashOf = recordHash) {
    this.#hashOf = hashOf;
  }

  #add(hash: number, sign: 1 | -1): void {
    this.#digest = undefined;
    const high = Math.floor(hash / 0x1_0000_0000);
    this.#high = (this.#high + sign * high) | 0;
    this.#low = (this.#low + sign * (hash - high * 0x1_0000_0000)) | 0;
  }

  /** Call this when a record was written or, with null, deleted. */
  set(key: string, object: object | null): void {
    const old = this.#byKey.get(key);
    if (old !== undefined) this.#add(old, -1);
    if (object === null) {
      this.#byKey.delete(key);
      return;
    }
    const hash = this.#hashOf(key, object);
    this.#byKey.set(key, hash);
    this.#add(hash, 1);
  }

  /** Whether there is a record under this key. */
  has(key: string): boolean {
    return this.#byKey.has(key);
  }

  /** Number of records. */
  get size(): number {
    return this.#byKey.size;
  }

  /** 16 hex digits. */
  digest(): string {
    this.#digest ??= hex(this.#high) + hex(this.#low);
    return this.#digest;
  }
}
