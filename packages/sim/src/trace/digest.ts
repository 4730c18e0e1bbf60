/** A running digest of a trace. Two runs with equal digests are almost certainly equal. */

/** The 32-bit FNV prime. */
const PRIME = 0x01000193;

/** Mixes a word into the second half of the digest. */
function mixLow(lane: number, word: number): number {
  const product = Math.imul(lane ^ word, PRIME);
  return product ^ (product >>> 15);
}

/** Hashes numbers and strings with two 32-bit FNV-1a states, which together form the digest. */
export class Digest {
  #high = 0x811c9dc5 | 0;
  #low = 0x2f0b4c47;
  #count = 0;

  /** Number of parts mixed in so far. */
  get count(): number {
    return this.#count;
  }

  /** Adds a number, with a precision of one millionth. */
  number(value: number): void {
    this.#count++;
    const small = value | 0;
    // A fast path for small whole numbers. It mixes in the same three words as the general case.
    if (small === value && small >= 0) {
      this.#mixWord(small);
      this.#mixWord(0);
      this.#mixWord(0);
      return;
    }
    const whole = Math.floor(value);
    this.#mixWord(whole | 0);
    this.#mixWord(Math.floor(whole / 0x1_0000_0000) | 0);
    this.#mixWord(Math.round((value - whole) * 1_000_000));
  }

  /** Adds a string, followed by an end marker. */
  text(value: string): void {
    this.#count++;
    const { length } = value;
    // V8 has so many internal string types that it would otherwise look this method up again for each character.
    const { charCodeAt } = String.prototype;
    let high = this.#high;
    let low = this.#low;
    for (let at = 0; at < length; at++) {
      const word = charCodeAt.call(value, at);
      high = Math.imul(high ^ word, PRIME);
      low = mixLow(low, word);
    }
    this.#high = high;
    this.#low = low;
    this.#mixWord(0x1_0000);
  }

  /** 16 hex digits. */
  hex(): string {
    const word = (value: number): string => (value >>> 0).toString(16).padStart(8, '0');
    return word(this.#high) + word(this.#low);
  }

  #mixWord(word: number): void {
    this.#high = Math.imul(this.#high ^ word, PRIME);
    this.#low = mixLow(this.#low, word);
  }
}
