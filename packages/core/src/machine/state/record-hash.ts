/**
 * A hash over a set of records that can be updated record by record: the sum of the records' own hashes. Each hash has
 * two halves ("lanes"), which are summed separately. It finds divergence between hosts. It offers no protection against
 * forged records.
 */

import { assert } from '../../base/assert.ts';
import { hex } from '../../base/hex.ts';
import { sortKeys } from './key-order.ts';
import { type Fields, WORDING, WORDING_INSIDE } from './wording.ts';

/** Prefix of each value, so that values of different types have different hashes. */
const TAG = { text: 1, whole: 2, fraction: 3, true: 4, false: 5, null: 6, list: 7, object: 8, end: 9 } as const;
/** All tags are below this, so `tag + length * TAG_LIMIT` fits a tag and a length into one word. */
const TAG_LIMIT = 16;

const FNV_PRIME = 0x01000193;

/** The fields whose text is left out of the hash. If undefined, everything is hashed, at every depth. */
type Skipped = Fields | undefined;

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

  value(value: unknown, skipped?: Skipped): void {
    switch (typeof value) {
      case 'string':
        this.text(value, skipped);
        return;
      case 'number':
        this.#number(value);
        return;
      case 'boolean':
        this.#word(value ? TAG.true : TAG.false);
        return;
      // A list can contain undefined, and the store keeps it. An assertion here would crash all daemons together.
      case 'undefined':
        this.#word(TAG.null);
        return;
      case 'object':
        if (value === null) this.#word(TAG.null);
        else if (Array.isArray(value)) this.#list(value, skipped);
        else this.#object(value, skipped);
        return;
      default:
        assert(false, `a record must not contain a ${typeof value}`);
    }
  }

  text(given: string, skipped?: Skipped): void {
    // Each decoding of a long text drops one leading byte order mark, so their number depends on how often a host has
    // restarted. The state hash therefore ignores them.
    const text = skipped !== undefined && given[0] === '\uFEFF' ? given.replace(/^\uFEFF+/, '') : given;
    const { length } = text;
    // V8 has so many kinds of strings that it would look this method up for each character.
    const { charCodeAt } = String.prototype;
    let high = this.#high;
    let low = this.#low;
    let word = TAG.text + length * TAG_LIMIT;
    // The steps of `#word`, for the length and then for each pair of characters.
    for (let at = 0; ; at += 2) {
      high = Math.imul(high ^ word, FNV_PRIME);
      high ^= high >>> 13;
      low = Math.imul(low ^ word, FNV_PRIME);
      low ^= low >>> 15;
      if (at >= length) break;
      word = charCodeAt.call(text, at) | (at + 1 < length ? charCodeAt.call(text, at + 1) << 16 : 0);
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

  #list(list: readonly unknown[], skipped: Skipped): void {
    this.#word(TAG.list + list.length * TAG_LIMIT);
    for (const entry of list) this.value(entry, skipped);
  }

  #object(object: object, skipped: Skipped): void {
    this.#word(TAG.object);
    const keys = Object.keys(object);
    sortKeys(keys);
    // Any object can be read by its keys. The cast adds the index signature that the compiler wants.
    const fields = object as Readonly<Record<string, unknown>>;
    for (const key of keys) {
      const value = fields[key];
      if (value === undefined) continue;
      this.text(key);
      // A skipped field is hashed as an empty text. `WORDING_INSIDE` gives some nested objects their own set of skipped
      // fields.
      if (typeof value !== 'string') this.value(value, skipped && (WORDING_INSIDE.get(key) ?? skipped));
      else this.text(skipped?.has(key) ? '' : value, skipped);
    }
    this.#word(TAG.end);
  }

  #word(word: number): void {
    const high = Math.imul(this.#high ^ word, FNV_PRIME);
    const low = Math.imul(this.#low ^ word, FNV_PRIME);
    this.#high = high ^ (high >>> 13);
    this.#low = low ^ (low >>> 15);
  }
}

/** The hash of one record, a safe integer. Objects with equal bytes have equal hashes. */
export function recordHash(key: string, object: object): number {
  const hash = new ValueHash();
  hash.text(key);
  hash.value(object);
  return hash.result;
}

/**
 * Returns a record's part of the state hash. Like {@link recordHash}, but it leaves out the "wording": the text of the
 * fields in `WORDING`, such as messages.
 */
export function hashWithoutWording(key: string, object: object): number {
  const hash = new ValueHash();
  hash.text(key);
  hash.value(object, WORDING);
  return hash.result;
}

/** A sum of record hashes, in any order. */
export class HashSum {
  #high = 0;
  #low = 0;
  #digest: string | undefined;

  /** Adds a record's hash to the sum, or takes it out if `sign` is -1. */
  add(hash: number, sign: 1 | -1 = 1): void {
    this.#digest = undefined;
    const high = Math.floor(hash / 0x1_0000_0000);
    this.#high = (this.#high + sign * high) | 0;
    this.#low = (this.#low + sign * (hash - high * 0x1_0000_0000)) | 0;
  }

  /** 16 hex digits. */
  digest(): string {
    this.#digest ??= hex(this.#high) + hex(this.#low);
    return this.#digest;
  }
}

/** The sum of all record hashes, updated with every change. */
export class RecordHash {
  readonly #sum = new HashSum();
  readonly #byKey = new Map<string, number>();
  readonly #hashOf: typeof recordHash;

  constructor(hashOf = hashWithoutWording) {
    this.#hashOf = hashOf;
  }

  /** Call this when a record was written or, with null, deleted. */
  set(key: string, object: object | null): void {
    const old = this.#byKey.get(key);
    if (old !== undefined) this.#sum.add(old, -1);
    if (object === null) {
      this.#byKey.delete(key);
      return;
    }
    const hash = this.#hashOf(key, object);
    this.#byKey.set(key, hash);
    this.#sum.add(hash);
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
    return this.#sum.digest();
  }
}
