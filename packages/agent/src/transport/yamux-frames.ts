/** The frames of yamux (https://github.com/hashicorp/yamux/blob/master/spec.md): twelve bytes of header, then any data. */

/** Types of frames. Only `data` has a body. In the others, the length is a value. */
export const FRAME = { data: 0, window: 1, ping: 2, goAway: 3 } as const;
/** Bits of a frame's flags. */
export const FLAG = { syn: 1, ack: 2, fin: 4, rst: 8 } as const;
/** The only version of the protocol. */
export const YAMUX_VERSION = 0;
/**
 * Maximum size in bytes of a frame that this host sends. Earlier builds see nothing of a frame before its end, so a longer
 * one would make a thin link look dead.
 */
export const DATA_BYTES_MAX = 32 * 1024;
const HEADER_BYTES = 12;

/** The header of a frame, as it has arrived. */
export interface Header {
  readonly version: number;
  readonly type: number;
  readonly flags: number;
  /** Zero for the connection itself. */
  readonly streamId: number;
  readonly length: number;
}

const encoded = new Uint8Array(HEADER_BYTES + DATA_BYTES_MAX);
const fields = new DataView(encoded.buffer);

/** The bytes of a frame, valid until the next call. `data` has `length` bytes, at most {@link DATA_BYTES_MAX}. */
export function encodeFrame(
  type: number,
  flags: number,
  streamId: number,
  length: number,
  data?: Uint8Array,
): Uint8Array {
  fields.setUint8(1, type);
  fields.setUint16(2, flags);
  fields.setUint32(4, streamId);
  fields.setUint32(8, length);
  if (data !== undefined) encoded.set(data, HEADER_BYTES);
  return encoded.subarray(0, HEADER_BYTES + (data === undefined ? 0 : length));
}

/** Takes the parts of each frame in their order. */
export interface FrameSink {
  frameBegins(header: Header): void;
  /** The next piece of the body, as a view of the input. */
  frameData(header: Header, piece: Uint8Array): void;
  frameEnds(header: Header): void;
}

/** Splits a byte stream into frames, however it was cut. It checks nothing, and holds no more than a header. */
export class FrameReader {
  readonly #sink: FrameSink;
  readonly #head = new Uint8Array(HEADER_BYTES);
  readonly #fields = new DataView(this.#head.buffer);
  #headBytes = 0;
  /** The frame whose body is incomplete. */
  #header: Header | undefined;
  #missing = 0;

  constructor(sink: FrameSink) {
    this.#sink = sink;
  }

  /** Takes the next bytes. */
  push(bytes: Uint8Array): void {
    const end = bytes.length;
    let at = 0;
    while (at < end) {
      let header = this.#header;
      if (header === undefined) {
        while (at < end && this.#headBytes < HEADER_BYTES) this.#head[this.#headBytes++] = bytes[at++] ?? 0;
        if (this.#headBytes < HEADER_BYTES) return;
        header = this.#begin();
      }
      const length = Math.min(this.#missing, end - at);
      this.#missing -= length;
      this.#header = this.#missing === 0 ? undefined : header;
      if (length > 0) this.#sink.frameData(header, bytes.subarray(at, at + length));
      at += length;
      if (this.#missing === 0) this.#sink.frameEnds(header);
    }
  }

  #begin(): Header {
    const head = this.#fields;
    const header = {
      version: head.getUint8(0),
      type: head.getUint8(1),
      flags: head.getUint16(2),
      streamId: head.getUint32(4),
      length: head.getUint32(8),
    };
    this.#headBytes = 0;
    this.#missing = header.type === FRAME.data ? header.length : 0;
    this.#sink.frameBegins(header);
    return header;
  }
}
