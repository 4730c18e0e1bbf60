/** Reads the building blocks of LevelDB's files: varints, and bytes with their length in front. */

/** The place of a block in its file. */
export interface BlockHandle {
  readonly offset: number;
  readonly size: number;
}

/** The bytes are malformed. Callers that read a file catch this. */
export class Malformed extends Error {}

/** Reads varints: seven bits per byte, lowest first, with the top bit set on all but the last. */
export class Reader {
  at: number;
  readonly #bytes: Uint8Array;
  readonly #end: number;

  constructor(bytes: Uint8Array, at: number, end: number) {
    if (at < 0 || end > bytes.length) throw new Malformed('range');
    this.#bytes = bytes;
    this.at = at;
    this.#end = end;
  }

  varint(): number {
    let value = 0;
    for (let weight = 1; ; weight *= 128) {
      const byte = this.#bytes[this.at];
      if (byte === undefined || this.at >= this.#end) throw new Malformed('varint');
      this.at++;
      value += (byte & 127) * weight;
      if (!Number.isSafeInteger(value)) throw new Malformed('varint');
      if (byte < 128) return value;
    }
  }

  /** Reads a length as a varint, then as many bytes. */
  slice(): Uint8Array {
    const length = this.varint();
    const from = this.at;
    if (from + length > this.#end) throw new Malformed('slice');
    this.at += length;
    return this.#bytes.subarray(from, from + length);
  }

  place(): BlockHandle {
    return { offset: this.varint(), size: this.varint() };
  }
}
