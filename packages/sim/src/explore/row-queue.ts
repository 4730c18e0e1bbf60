/**
 * Holds the queue of states to explore. A row is a state encoded as a list of numbers. The queue uses typed arrays
 * because it holds millions of rows.
 */

/** Number of integers in a chunk. Each row is stored as its length, its number, and then its values. */
const CHUNK_LENGTH = 1 << 18;

/** A queue of numbered rows. */
export class RowQueue {
  #chunks: Int32Array<ArrayBuffer>[] = [];
  #readOffset = 0;
  #writeOffset = CHUNK_LENGTH;
  #length = 0;

  /** Number of waiting rows. */
  get length(): number {
    return this.#length;
  }

  /** Adds a row. */
  push(number: number, row: readonly number[]): void {
    let chunk = this.#chunks.at(-1);
    if (chunk === undefined || this.#writeOffset + row.length + 2 > CHUNK_LENGTH) {
      // The rest of the chunk stays empty, marked by a row length of -1.
      if (chunk !== undefined && this.#writeOffset < CHUNK_LENGTH) chunk[this.#writeOffset] = -1;
      chunk = new Int32Array(CHUNK_LENGTH);
      this.#chunks.push(chunk);
      this.#writeOffset = 0;
    }
    chunk[this.#writeOffset++] = row.length;
    chunk[this.#writeOffset++] = number;
    for (const value of row) chunk[this.#writeOffset++] = value;
    this.#length++;
  }

  /** Removes the oldest row. */
  shift(): { readonly number: number; readonly row: number[] } | undefined {
    if (this.#length === 0) return undefined;
    let chunk = this.#chunks[0];
    if (chunk !== undefined && (this.#readOffset >= CHUNK_LENGTH || chunk[this.#readOffset] === -1)) {
      this.#chunks.shift();
      chunk = this.#chunks[0];
      this.#readOffset = 0;
    }
    if (chunk === undefined) return undefined;
    const size = chunk[this.#readOffset] ?? 0;
    const number = chunk[this.#readOffset + 1] ?? 0;
    const row = Array.from(chunk.subarray(this.#readOffset + 2, this.#readOffset + 2 + size));
    this.#readOffset += size + 2;
    this.#length--;
    return { number, row };
  }
}
