/**
 * Frames on a byte stream: the length of the payload in four bytes, big-endian, then the payload. Payloads are never
 * empty, so a run of zeros is never mistaken for traffic.
 */
import { WireError } from './wire-error.ts';

/** Bytes before each payload. */
export const FRAME_HEADER_BYTES = 4;

/** Longest payload that hosts send each other, in bytes. */
export const MAX_FRAME_BYTES = 4 * 1024 * 1024;

/**
 * Encodes each payload as a frame, in order, in one contiguous buffer. Payloads must not be empty. The buffer comes from
 * `allocate`, which need not clear it.
 */
export function encodeFrames(
  payloads: readonly Uint8Array[],
  allocate = (length: number): Uint8Array => new Uint8Array(length),
): Uint8Array {
  let total = 0;
  for (const payload of payloads) total += FRAME_HEADER_BYTES + payload.length;
  const out = allocate(total);
  let at = 0;
  for (const payload of payloads) {
    const length = payload.length;
    out[at] = length >>> 24;
    out[at + 1] = (length >>> 16) & 0xff;
    out[at + 2] = (length >>> 8) & 0xff;
    out[at + 3] = length & 0xff;
    out.set(payload, at + FRAME_HEADER_BYTES);
    at += FRAME_HEADER_BYTES + length;
  }
  return out;
}

/**
 * Splits a byte stream into payloads, however it was cut in transit. Holds at most one incomplete frame, never more
 * than the limit, and allocates memory only for bytes that have arrived.
 */
export class FrameDecoder {
  readonly #maxBytes: number;
  /** The length from the header bytes that have arrived so far. */
  #header = 0;
  #headerBytes = 0;
  /** Length of the current payload; zero while its header is incomplete. */
  #payloadLength = 0;
  #parts: Uint8Array[] = [];
  #collectedBytes = 0;
  #failure: WireError | undefined;

  /** `maxBytes` is the longest accepted payload. */
  constructor(maxBytes: number = MAX_FRAME_BYTES) {
    this.#maxBytes = maxBytes;
  }

  /**
   * Takes the next piece of the stream and passes each completed payload to `onPayload`, in order. A payload is only
   * valid during the call, because it may be a view of `piece`. Throws {@link WireError} `emptyFrame` or
   * `oversizedFrame`, and throws the same error again on every later call.
   */
  push(piece: Uint8Array, onPayload: (payload: Uint8Array) => void): void {
    if (this.#failure !== undefined) throw this.#failure;
    let at = 0;
    while (at < piece.length) {
      if (this.#payloadLength === 0) {
        this.#header = ((this.#header << 8) | (piece[at] ?? 0)) >>> 0;
        at++;
        if (++this.#headerBytes < FRAME_HEADER_BYTES) continue;
        this.#begin(this.#header);
        continue;
      }
      const missing = this.#payloadLength - this.#collectedBytes;
      const part = piece.subarray(at, Math.min(piece.length, at + missing));
      at += part.length;
      // The whole payload is in this piece, so it needs no copy.
      if (part.length === this.#payloadLength) {
        this.#reset();
        onPayload(part);
        continue;
      }
      // The sender of the piece may reuse its memory, so incomplete payloads are copied. A Buffer's `slice` would not.
      this.#parts.push(new Uint8Array(part));
      this.#collectedBytes += part.length;
      if (this.#collectedBytes === this.#payloadLength) onPayload(this.#join());
    }
  }

  /** Ends the stream. Throws {@link WireError} `truncatedFrame` unless it ended between two frames. */
  end(): void {
    if (this.#failure !== undefined) throw this.#failure;
    if (this.#headerBytes === 0 && this.#payloadLength === 0) return;
    const message =
      this.#payloadLength === 0
        ? `the stream ended after ${this.#headerBytes} of ${FRAME_HEADER_BYTES} bytes of a frame's length`
        : `the stream ended after ${this.#collectedBytes} of ${this.#payloadLength} bytes of a frame`;
    throw this.#fail(new WireError('truncatedFrame', message));
  }

  #begin(length: number): void {
    if (length === 0) throw this.#fail(new WireError('emptyFrame', 'a frame has no content'));
    if (length > this.#maxBytes) {
      throw this.#fail(
        new WireError('oversizedFrame', `a frame announces ${length} bytes, but the limit is ${this.#maxBytes}`),
      );
    }
    this.#payloadLength = length;
  }

  #join(): Uint8Array {
    const payload = new Uint8Array(this.#payloadLength);
    let at = 0;
    for (const part of this.#parts) {
      payload.set(part, at);
      at += part.length;
    }
    this.#parts = [];
    this.#reset();
    return payload;
  }

  #reset(): void {
    this.#header = 0;
    this.#headerBytes = 0;
    this.#payloadLength = 0;
    this.#collectedBytes = 0;
  }

  #fail(error: WireError): WireError {
    this.#failure = error;
    this.#parts = [];
    return error;
  }
}
