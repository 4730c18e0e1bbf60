/** The source of randomness. Core code gets it from outside and uses no other, so a seed determines the whole run. */

/** A source of uniformly distributed integers. */
export interface Random {
  /** A uniform integer in `[0, bound)`; `bound` is in `[1, 2^32]`. */
  below(bound: number): number;
  /** A separate generator. Its stream depends on this one's seed and on `label`, but not on earlier draws. */
  fork(label: string): Random;
}

/** FNV-1a over UTF-16 code units, used only to mix a label into a seed. */
function hashLabel(label: string, seed: number): number {
  let hash = (0x811c9dc5 ^ seed) >>> 0;
  for (let i = 0; i < label.length; i++) {
    hash ^= label.charCodeAt(i);
    hash = Math.imul(hash, 0x01000193) >>> 0;
  }
  return hash >>> 0;
}

/** splitmix32: expands one word into a well-mixed sequence for seeding (Steele, Lea, Flood 2014, 32-bit form). */
function splitMix(state: number): () => number {
  let a = state >>> 0;
  return () => {
    a = (a + 0x9e3779b9) >>> 0;
    let t = a ^ (a >>> 16);
    t = Math.imul(t, 0x21f0aaad);
    t ^= t >>> 15;
    t = Math.imul(t, 0x735a2d97);
    return (t ^ (t >>> 15)) >>> 0;
  };
}

/** xoshiro128** (Blackman and Vigna 2018): 128 bits of state, integers only, same results on every machine. */
export class SeededRandom implements Random {
  readonly #seed: number;
  #s0: number;
  #s1: number;
  #s2: number;
  #s3: number;

  /** `seed` is any safe integer; both its low and high word count. */
  constructor(seed: number) {
    const mixed = hashLabel('seed', (seed ^ Math.floor(seed / 0x1_0000_0000)) >>> 0);
    this.#seed = mixed;
    const next = splitMix(mixed);
    // Stored as signed words, because bitwise operators return those.
    this.#s0 = next() | 0;
    this.#s1 = next() | 0;
    this.#s2 = next() | 0;
    this.#s3 = next() | 1;
  }

  #next(): number {
    const x = Math.imul(this.#s1, 5);
    const result = Math.imul((x << 7) | (x >>> 25), 9) >>> 0;
    const t = this.#s1 << 9;
    this.#s2 ^= this.#s0;
    this.#s3 ^= this.#s1;
    this.#s1 ^= this.#s2;
    this.#s0 ^= this.#s3;
    this.#s2 ^= t;
    this.#s3 = (this.#s3 << 11) | (this.#s3 >>> 21);
    return result;
  }

  below(bound: number): number {
    // Rejection sampling keeps the result uniform: values in the last, incomplete run of `bound` are drawn again.
    if (bound > 0xffff_ffff) return this.#next();
    const size = bound >>> 0;
    for (;;) {
      const value = this.#next();
      const rest = value % size;
      if (value - rest + size <= 0x1_0000_0000) return rest;
    }
  }

  fork(label: string): Random {
    return new SeededRandom(hashLabel(label, this.#seed) + 1);
  }
}
