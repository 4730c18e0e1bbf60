/** Tar files (POSIX ustar): exports of VMs, the disks with secrets, and support bundles. */

/** Size of a tar header in bytes. Contents are padded to a multiple of it. */
export const TAR_BLOCK = 512;

/** Offsets of the fields of a header. */
const AT = { mode: 100, size: 124, time: 136, sum: 148, type: 156, magic: 257 } as const;

/** The sum of a header's bytes, with spaces in place of the sum itself. */
function sumOf(header: Uint8Array): number {
  return header.reduce((sum, byte, at) => sum + (at >= AT.sum && at < AT.type ? 32 : byte), 0);
}

/** The header of a file of root. `name` is ASCII, and is cut after 100 characters. The type `x` is a record of pax. */
export function tarHeader(name: string, bytes: number, atMs: number, { mode = 0o600, type = '0' } = {}): Uint8Array {
  const header = new Uint8Array(TAR_BLOCK);
  const put = (at: number, text: string): void =>
    header.set(
      Array.from(text, (one) => one.charCodeAt(0)),
      at,
    );
  const octal = (number: number, digits: number): string => number.toString(8).padStart(digits, '0');
  put(0, name.slice(0, AT.mode));
  put(AT.mode, [octal(mode, 7), '0000000', '0000000'].join('\0'));
  put(AT.size, octal(bytes, 11));
  put(AT.time, octal(Math.floor(atMs / 1000), 11));
  put(AT.type, type);
  put(AT.magic, ['ustar', '00'].join('\0'));
  put(AT.sum, `${octal(sumOf(header), 6)}\0 `);
  return header;
}

/** Reads a header. Undefined when the block is none. Entries that are no plain files have `isFile: false`. */
export function readTarHeader(header: Uint8Array): { name: string; bytes: number; isFile: boolean } | undefined {
  const text = (from: number, to: number): string =>
    String.fromCharCode(...header.subarray(from, to)).split('\0')[0] ?? '';
  // From 8 GiB on, GNU tar writes a binary number.
  const bytes =
    header[AT.size] === 0x80
      ? header.subarray(AT.size + 1, AT.time).reduce((sum, byte) => sum * 256 + byte, 0)
      : Number.parseInt(text(AT.size, AT.time), 8);
  if (header.length < TAR_BLOCK || Number.parseInt(text(AT.sum, AT.type), 8) !== sumOf(header) || !(bytes >= 0))
    return undefined;
  return { name: text(0, AT.mode).replace(/^\.?\//, ''), bytes, isFile: text(AT.type, AT.type + 1) === '0' };
}

/** The number of bytes that follow a content of this size in a tar file. */
export function tarPadding(bytes: number): number {
  return (TAR_BLOCK - (bytes % TAR_BLOCK)) % TAR_BLOCK;
}
