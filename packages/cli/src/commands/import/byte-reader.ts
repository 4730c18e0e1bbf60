/** Reads a stream in parts of given lengths. */

/** A stream of bytes. Each method returns fewer bytes than requested only at the end of the stream. */
export class ByteReader {
  readonly #chunks: AsyncIterator<Uint8Array>;
  #buffered: Uint8Array = new Uint8Array();

  constructor(chunks: AsyncIterable<Uint8Array>) {
    this.#chunks = chunks[Symbol.asyncIterator]();
  }

  /** Yields the next `bytes` bytes in pieces, or by default the whole rest of the stream. */
  async *pieces(bytes = Number.POSITIVE_INFINITY): AsyncGenerator<Uint8Array> {
    for (let left = bytes; left > 0;) {
      if (this.#buffered.length === 0) {
        const next = await this.#chunks.next();
        if (next.done === true) return;
        this.#buffered = next.value;
      }
      const piece = this.#buffered.subarray(0, left);
      this.#buffered = this.#buffered.subarray(piece.length);
      left -= piece.length;
      yield piece;
    }
  }

  /** The next bytes, in one buffer. */
  async take(bytes: number): Promise<Buffer> {
    const pieces: Uint8Array[] = [];
    for await (const piece of this.pieces(bytes)) pieces.push(piece);
    return Buffer.concat(pieces);
  }

  /** Returns the next bytes without consuming them. */
  async peek(bytes: number): Promise<Buffer> {
    const head = await this.take(bytes);
    this.#buffered = Buffer.concat([head, this.#buffered]);
    return head;
  }

  /** Passes over the next bytes. Default: all. */
  async skip(bytes?: number): Promise<void> {
    for await (const _ of this.pieces(bytes));
  }
}
