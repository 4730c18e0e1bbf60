/**
 * Reads the part of MessagePack that peer messages use: non-negative integers, booleans, strings, byte strings and
 * arrays. Everything else is refused. Lengths are checked against the available bytes before memory is allocated, so a
 * few hostile bytes cannot cause a large allocation. Format: https://github.com/msgpack/msgpack/blob/master/spec.md
 */
import { WireError } from './wire-error.ts';

const TEXT = new TextDecoder('utf-8', { fatal: true });
/** Maximum size in bytes of a string for which a loop is faster than `TEXT`. */
const SHORT_TEXT_BYTES = 32;
const FLOAT = new DataView(new ArrayBuffer(8));

/** A cursor over one payload. Every method throws {@link WireError} `malformed` or `outOfRange`, and nothing else. */
export class PayloadReader {
  readonly #bytes: Uint8Array;
  /**
   * A copy of the payload, made when the first byte string is read. A view of the receive buffer would let one small
   * log entry keep the whole buffer alive.
   */
  #copy: Uint8Array | undefined;
  #at = 0;

  /** Results never share memory with `bytes`. */
  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  /** A safe integer, zero or more. */
  uint(): number {
    const tag = this.#byte();
    if (tag < 0x80) return tag;
    switch (tag) {
      case 0xcc:
        return this.#byte();
      case 0xcd:
        return this.#readBigEndian(2);
      case 0xce:
        return this.#readBigEndian(4);
      case 0xcf:
        return this.#assertSafeInteger(this.#readBigEndian(8));
      case 0xcb:
        // JavaScript encoders write integers above 32 bits as floats.
        FLOAT.setUint32(0, this.#readBigEndian(4));
        FLOAT.setUint32(4, this.#readBigEndian(4));
        return this.#assertSafeInteger(FLOAT.getFloat64(0));
      default:
        throw new WireError('malformed', `expected a number, found tag ${tag}`);
    }
  }

  /** Like {@link uint}, but at least 1. */
  positive(): number {
    const value = this.uint();
    if (value === 0) throw new WireError('outOfRange', 'a number that must be positive is zero');
    return value;
  }

  bool(): boolean {
    const tag = this.#byte();
    if (tag === 0xc2) return false;
    if (tag === 0xc3) return true;
    throw new WireError('malformed', `expected a boolean, found tag ${tag}`);
  }

  /**
   * Length of an array; its elements come next. Each takes at least one byte, so the length cannot exceed the remaining
   * bytes.
   */
  arrayLength(maxLength: number): number {
    const tag = this.#byte();
    let length: number;
    if ((tag & 0xf0) === 0x90) length = tag & 0x0f;
    else if (tag === 0xdc) length = this.#readBigEndian(2);
    else if (tag === 0xdd) length = this.#readBigEndian(4);
    else throw new WireError('malformed', `expected a list, found tag ${tag}`);
    if (length > maxLength)
      throw new WireError('outOfRange', `a list has ${length} elements, but the limit is ${maxLength}`);
    if (length > this.#bytes.length - this.#at) throw new WireError('malformed', 'a list is longer than the payload');
    return length;
  }

  /** Expects an array of exactly `length` elements next. */
  tuple(length: number): void {
    const found = this.arrayLength(0xffff_ffff);
    if (found !== length) throw new WireError('malformed', `expected ${length} fields, found ${found}`);
  }

  /** A byte string. All byte strings of a payload share one copy of it. */
  bytes(maxLength: number): Uint8Array {
    const tag = this.#byte();
    let length: number;
    if (tag === 0xc4) length = this.#byte();
    else if (tag === 0xc5) length = this.#readBigEndian(2);
    else if (tag === 0xc6) length = this.#readBigEndian(4);
    else throw new WireError('malformed', `expected bytes, found tag ${tag}`);
    const at = this.#take(length, maxLength);
    this.#copy ??= new Uint8Array(this.#bytes);
    return this.#copy.subarray(at, at + length);
  }

  /** A string of at most `maxBytes` bytes of UTF-8. */
  string(maxBytes: number): string {
    const tag = this.#byte();
    let length: number;
    if ((tag & 0xe0) === 0xa0) length = tag & 0x1f;
    else if (tag === 0xd9) length = this.#byte();
    else if (tag === 0xda) length = this.#readBigEndian(2);
    else if (tag === 0xdb) length = this.#readBigEndian(4);
    else throw new WireError('malformed', `expected a string, found tag ${tag}`);
    const at = this.#take(length, maxBytes);
    const ascii = length <= SHORT_TEXT_BYTES ? this.#ascii(at, length) : undefined;
    try {
      return ascii ?? TEXT.decode(this.#bytes.subarray(at, at + length));
    } catch {
      throw new WireError('malformed', 'a string is not UTF-8');
    }
  }

  /** Checks that the whole payload was read. */
  end(): void {
    const left = this.#bytes.length - this.#at;
    if (left > 0) throw new WireError('malformed', `${left} bytes are left over`);
  }

  #byte(): number {
    const byte = this.#bytes[this.#at];
    if (byte === undefined) throw new WireError('malformed', 'the payload ends too early');
    this.#at++;
    return byte;
  }

  /**
   * Reads a big-endian number of this many bytes. A value beyond the safe integers is rounded, but never to a safe
   * integer.
   */
  #readBigEndian(bytes: number): number {
    let value = 0;
    for (let i = 0; i < bytes; i++) value = value * 256 + this.#byte();
    return value;
  }

  /** Skips `length` bytes, and returns where they begin. */
  #take(length: number, maxLength: number): number {
    if (length > maxLength) throw new WireError('outOfRange', `${length} bytes exceed the limit of ${maxLength}`);
    const at = this.#at;
    if (at + length > this.#bytes.length) throw new WireError('malformed', 'the payload ends too early');
    this.#at = at + length;
    return at;
  }

  /** Undefined unless all bytes are ASCII. */
  #ascii(at: number, length: number): string | undefined {
    const codes = new Array<number>(length);
    for (let i = 0; i < length; i++) {
      const code = this.#bytes[at + i] ?? 0;
      if (code >= 0x80) return undefined;
      codes[i] = code;
    }
    return String.fromCharCode(...codes);
  }

  #assertSafeInteger(value: number): number {
    if (Number.isSafeInteger(value) && value >= 0 && !Object.is(value, -0)) return value;
    throw new WireError('outOfRange', 'a number is not a safe integer of zero or more');
  }
}
