/**
 * Stores the visited states as 64-bit hashes, with the previous state and step of each. The chance that any two of n
 * states share a hash is about n squared over 2^65: less than one in two hundred thousand for ten million states. After
 * such a collision, the second state is skipped.
 */

const FIRST_CAPACITY = 1 << 16;

/** A hash set of rows (states encoded as numbers), with the path to each row. */
export class VisitedStates {
  /** The two halves of the hash in each slot. The table uses open addressing. */
  #high: Uint32Array<ArrayBuffer>;
  #low: Uint32Array<ArrayBuffer>;
  /** For each slot: the number of its state plus 1, or 0 if the slot is empty. */
  #slot: Uint32Array<ArrayBuffer>;
  /** By the number of a state: the previous state, and the step from there. */
  #parent: Uint32Array<ArrayBuffer>;
  #step: Uint32Array<ArrayBuffer>;
  #size = 0;

  constructor() {
    this.#high = new Uint32Array(FIRST_CAPACITY * 2);
    this.#low = new Uint32Array(FIRST_CAPACITY * 2);
    this.#slot = new Uint32Array(FIRST_CAPACITY * 2);
    this.#parent = new Uint32Array(FIRST_CAPACITY);
    this.#step = new Uint32Array(FIRST_CAPACITY);
  }

  /** Number of states. */
  get size(): number {
    return this.#size;
  }

  /** Adds a state that was reached from `parent`. Returns its number, or undefined when it is already known. */
  add(row: readonly number[], parent: number): number | undefined {
    if (this.#size * 2 >= this.#slot.length) this.#grow();
    const [high, low] = hash(row);
    const at = this.#find(high, low);
    if ((this.#slot[at] ?? 0) !== 0) return undefined;
    const number = this.#size++;
    this.#high[at] = high;
    this.#low[at] = low;
    this.#slot[at] = number + 1;
    this.#parent[number] = parent;
    return number;
  }

  /** Records the step that led to the state that {@link add} has just numbered. */
  reach(number: number, step: number): void {
    this.#step[number] = step;
  }

  /** The steps from the first state to this one. */
  path(number: number): number[] {
    const steps: number[] = [];
    for (let at = number; at !== 0; at = this.#parent[at] ?? 0) steps.push(this.#step[at] ?? 0);
    return steps.reverse();
  }

  /** Returns the slot that holds this hash, or else the empty slot for it. */
  #find(high: number, low: number): number {
    const mask = this.#slot.length - 1;
    let at = (high ^ Math.imul(low, 0x9e3779b1)) & mask;
    while ((this.#slot[at] ?? 0) !== 0 && (this.#high[at] !== high || this.#low[at] !== low)) at = (at + 1) & mask;
    return at;
  }

  #grow(): void {
    const high = this.#high;
    const low = this.#low;
    const slot = this.#slot;
    this.#high = new Uint32Array(high.length * 2);
    this.#low = new Uint32Array(high.length * 2);
    this.#slot = new Uint32Array(high.length * 2);
    for (let at = 0; at < slot.length; at++) {
      const number = slot[at] ?? 0;
      if (number === 0) continue;
      const to = this.#find(high[at] ?? 0, low[at] ?? 0);
      this.#high[to] = high[at] ?? 0;
      this.#low[to] = low[at] ?? 0;
      this.#slot[to] = number;
    }
    this.#parent = doubled(this.#parent);
    this.#step = doubled(this.#step);
  }
}

function doubled(list: Uint32Array<ArrayBuffer>): Uint32Array<ArrayBuffer> {
  const next = new Uint32Array(list.length * 2);
  next.set(list);
  return next;
}

/** Hashes a row to 64 bits, returned as two 32-bit halves. */
function hash(row: readonly number[]): readonly [number, number] {
  let high = 0x9e3779b9 ^ row.length;
  let low = 0x85ebca6b;
  for (const value of row) {
    high = Math.imul(high ^ value, 0x85ebca6b);
    high ^= high >>> 13;
    low = Math.imul(low + value, 0xc2b2ae35);
    low = (low ^ (low >>> 16)) + high;
  }
  high = Math.imul(high ^ (high >>> 16), 0xc2b2ae35);
  low = Math.imul(low ^ (low >>> 15), 0x27d4eb2f);
  return [(high ^ (high >>> 13)) >>> 0, (low ^ (low >>> 16)) >>> 0];
}
