/** Writes the part of MessagePack that `reader.ts` reads. A general encoder spends most of its time on finding types. */

/** Values that the encoding can hold. The reader refuses all numbers but safe integers of zero or more. */
export type Field = number | boolean | string | Uint8Array | readonly Field[];

/** Payloads share blocks of this size, because an array with its own memory costs more than a short message. */
const BLOCK_BYTES = 16 * 1024;
/** Most bytes of a tag with its number. */
const HEAD_BYTES = 9;
const TEXT = new TextEncoder();

let block = new Uint8Array();
let view = new DataView(block.buffer);
/** Where the current payload begins in `block`, and where it continues. */
let start = 0;
let at = 0;

/** Encodes a value. Later calls do not change the result. */
export function encodePayload(value: Field): Uint8Array {
  start = at;
  write(value);
  return block.subarray(start, at);
}

function write(value: Field): void {
  reserve(HEAD_BYTES);
  if (typeof value === 'number') writeNumber(value);
  else if (typeof value === 'boolean') block[at++] = value ? 0xc3 : 0xc2;
  else if (typeof value === 'string') writeString(value);
  else if (value instanceof Uint8Array) {
    writeSized(0xc4, value.length);
    append(value);
  } else {
    if (value.length < 16) block[at++] = 0x90 | value.length;
    else writeWide(0xdc, value.length);
    for (const element of value) write(element);
  }
}

function writeNumber(value: number): void {
  if (value >>> 0 !== value) {
    block[at] = 0xcb;
    view.setFloat64(at + 1, value);
    at += 9;
  } else if (value < 0x80) block[at++] = value;
  else writeSized(0xcc, value);
}

function writeString(text: string): void {
  const { length } = text;
  if (length < 32) {
    reserve(1 + length);
    let count = 0;
    for (; count < length && text.charCodeAt(count) < 0x80; count++) block[at + 1 + count] = text.charCodeAt(count);
    if (count === length) {
      block[at] = 0xa0 | length;
      at += 1 + length;
      return;
    }
  }
  const bytes = TEXT.encode(text);
  if (bytes.length < 32) block[at++] = 0xa0 | bytes.length;
  else writeSized(0xd9, bytes.length);
  append(bytes);
}

/** Writes `tag` and one byte. The next two tags are those for two and four bytes. */
function writeSized(tag: number, value: number): void {
  if (value > 0xff) writeWide(tag + 1, value);
  else {
    block[at++] = tag;
    block[at++] = value;
  }
}

/** Writes `tag` and two bytes, or the next tag and four. */
function writeWide(tag: number, value: number): void {
  const isShort = value <= 0xffff;
  block[at] = isShort ? tag : tag + 1;
  if (isShort) view.setUint16(at + 1, value);
  else view.setUint32(at + 1, value);
  at += isShort ? 3 : 5;
}

function append(bytes: Uint8Array): void {
  reserve(bytes.length);
  block.set(bytes, at);
  at += bytes.length;
}

/** Moves the current payload to a new block unless so many more bytes fit. */
function reserve(bytes: number): void {
  if (at + bytes <= block.length) return;
  const written = block.subarray(start, at);
  block = new Uint8Array(Math.max(BLOCK_BYTES, 2 * written.length + bytes));
  view = new DataView(block.buffer);
  block.set(written);
  start = 0;
  at = written.length;
}
