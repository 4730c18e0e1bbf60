/**
 * MessagePack as tofu uses it: JSON's values, and any extension for an unknown value. msgpackr has one table of
 * extensions for the whole process, and would enlarge the bundle that every verb reads.
 */
import { assert } from '@n3x/core/base/assert';
import { isRecord } from '../../client/answers.ts';
import { UNKNOWN } from '../values/paths.ts';

/** Encodes a value. Each type has its widest form, which every reader takes. */
export function pack(value: unknown): Buffer {
  const bytes: number[] = [];
  const head = (tag: number, size: number) => bytes.push(tag, size >>> 24, size >>> 16, size >>> 8, size);
  const write = (part: unknown): void => {
    if (part === UNKNOWN) bytes.push(0xd4, 0, 0);
    else if (typeof part === 'boolean') bytes.push(0xc2 + Number(part));
    else if (typeof part === 'number') {
      const double = Buffer.alloc(9, 0xcb);
      double.writeDoubleBE(part, 1);
      bytes.push(...double);
    } else if (typeof part === 'string') {
      head(0xdb, Buffer.byteLength(part));
      for (const byte of Buffer.from(part)) bytes.push(byte);
    } else if (Array.isArray(part)) {
      head(0xdd, part.length);
      part.forEach(write);
    } else if (isRecord(part)) {
      head(0xdf, Object.keys(part).length);
      Object.entries(part).flat().forEach(write);
    } else bytes.push(0xc0);
  };
  write(value);
  return Buffer.from(bytes);
}

/** Decodes a value. Throws if it is cut off, and the error has nothing of its content. */
export function unpack(bytes: Buffer): unknown {
  let at = 0;
  /** Returns the offset of the bytes that it has passed. */
  const pass = (size: number): number => {
    at += size;
    assert(at <= bytes.length, 'a value is whole');
    return at - size;
  };
  const unsigned = (size: number) =>
    size === 8 ? Number(bytes.readBigUInt64BE(pass(8))) : bytes.readUIntBE(pass(size), size);
  const signed = (size: number) =>
    size === 8 ? Number(bytes.readBigInt64BE(pass(8))) : bytes.readIntBE(pass(size), size);
  const text = (size: number) => bytes.toString('utf8', pass(size), at);
  const list = (length: number) => Array.from({ length }, read);
  const map = (length: number) => Object.fromEntries(Array.from({ length }, () => [read(), read()]));
  const extension = (size: number) => {
    pass(1 + size);
    return UNKNOWN;
  };
  /** The first tag of each family. Its reader gets the distance from that tag. */
  const families: readonly (readonly [number, (n: number) => unknown])[] = [
    [0x00, (n) => n],
    [0x80, map],
    [0x90, list],
    [0xa0, text],
    [0xc0, () => null],
    [0xc2, (n) => n === 1],
    [0xc4, (n) => text(unsigned(1 << n))],
    [0xc7, (n) => extension(unsigned(1 << n))],
    [0xca, () => bytes.readFloatBE(pass(4))],
    [0xcb, () => bytes.readDoubleBE(pass(8))],
    [0xcc, (n) => unsigned(1 << n)],
    [0xd0, (n) => signed(1 << n)],
    [0xd4, (n) => extension(1 << n)],
    [0xd9, (n) => text(unsigned(1 << n))],
    [0xdc, (n) => list(unsigned(2 << n))],
    [0xde, (n) => map(unsigned(2 << n))],
    [0xe0, (n) => n - 32],
  ];
  function read(): unknown {
    const tag = unsigned(1);
    const family = families.findLast(([first]) => first <= tag);
    return family?.[1](tag - family[0]);
  }
  return read();
}
