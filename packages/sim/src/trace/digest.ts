/** A running digest of a trace. Two runs with equal digests are almost certainly equal. */

const PRIME = 0x01000193;

/** One step of the second lane. */
function stirred(lane: number, word: number): number {
  const product = Math.imul(lane ^ word, PRIME);
  return product ^ (product >>> 15);
}

/** Two 32-bit FNV-1a lanes over numbers and texts. */
export class Digest {
  #high = 0x811c9dc5 | 0;
  #low = 0x2f0b4c47;
  #count = 0;

  /** Number of parts mixed in so far. */
  get count(): number {
    return this.#count;
  }

  /** Adds a number. Fractions count down to millionths. */
  number(value: number): void {
    this.#count++;
    const small = value | 0;
    if (small === value && small >= 0) {
      this.#word(small);
      this.#word(0);
      this.#word(0);
      return;
    }
    const whole = Math.floor(value);
    this.#word(whole | 0);
    this.#word(Math.floor(whole / 0x1_0000_0000) | 0);
    this.#word(Math.round((value - whole) * 1_000_000));
  }

  /** Adds a text and its end. */
  text(value: string): void {
    this.#count++;
    const { length } = value;
    // V8 has so many kinds of strings that it would look this method up for each character.
    const { charCodeAt } = String.prototype;
    let high = this.#high;
    let low = this.#low;
    for (let at = 0; at < length; at++) {
      const word = charCodeAt.call(value, at);
      high = Math.imul(high ^ word, PRIME);
      low = stirred(low, word);
    }
    this.#high = high;
    this.#low = low;
    this.#word(0x1_0000);
  }

  /** 16 hex digits. */
  hex(): string {
    const word = (value: number): string => (value >>> 0).toString(16).padStart(8, '0');
    return word(this.#high) + word(this.#low);
  }

  #word(word: number): void {
    this.#high = Math.imul(this.#high ^ word, PRIME);
    this.#low = stirred(this.#low, word);
  }
}
