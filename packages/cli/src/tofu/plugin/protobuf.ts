/** The subset of Protocol Buffers that the plugin protocol uses: varints and length-delimited fields. */
import { assert } from '@n3x/core/base/assert';

type Item = number | boolean | string | Buffer | Message;

/** A message to send, by the numbers of its fields. A list repeats its field. Numbers are whole and not negative. */
export interface Message {
  readonly [field: number]: Item | Item[] | undefined;
}

/** The wire types. The tag of a field is its number times 8, plus its wire type. */
const VARINT = 0;
const LENGTH_DELIMITED = 2;

function varint(value: number): number[] {
  return value < 128 ? [value] : [128 + (value % 128), ...varint(Math.floor(value / 128))];
}

function encodeField(field: number, item: Item | undefined): Buffer[] {
  if (item === undefined) return [];
  if (typeof item === 'number' || typeof item === 'boolean') {
    return [Buffer.of(...varint(field * 8 + VARINT), ...varint(Number(item)))];
  }
  const bytes = typeof item === 'string' || Buffer.isBuffer(item) ? Buffer.from(item) : encodeMessage(item);
  return [Buffer.of(...varint(field * 8 + LENGTH_DELIMITED), ...varint(bytes.length)), bytes];
}

/** The bytes of a message. */
export function encodeMessage(message: Message): Buffer {
  return Buffer.concat(
    Object.entries(message).flatMap(([field, items]) =>
      [items].flat().flatMap((item) => encodeField(Number(field), item)),
    ),
  );
}

/** A message that has arrived. An absent field reads as empty, and a repeated one as its last item. */
export class Received {
  readonly #fields = new Map<number, number | Buffer>();

  /** Throws if the message is cut off. */
  constructor(bytes: Buffer) {
    let at = 0;
    const readVarint = (): number => {
      const byte = bytes.readUInt8(at++);
      return byte < 128 ? byte : byte - 128 + 128 * readVarint();
    };
    while (at < bytes.length) {
      const tag = readVarint();
      const value = readVarint();
      const hasLength = tag % 8 === LENGTH_DELIMITED;
      assert(hasLength ? at + value <= bytes.length : tag % 8 === VARINT, 'a field is whole, and of a known type');
      this.#fields.set(tag >>> 3, hasLength ? bytes.subarray(at, at + value) : value);
      if (hasLength) at += value;
    }
  }

  bytes(field: number): Buffer {
    const value = this.#fields.get(field);
    return typeof value === 'object' ? value : Buffer.alloc(0);
  }

  text(field: number): string {
    return this.bytes(field).toString();
  }

  flag(field: number): boolean {
    return this.#fields.get(field) === 1;
  }

  message(field: number): Received {
    return new Received(this.bytes(field));
  }
}
