/** Tar files. n3x writes POSIX ustar, and also reads the extended headers of pax and of GNU tar. */

/** Size of a tar header in bytes. Contents are padded to a multiple of it. */
export const TAR_BLOCK = 512;

/** Offsets of the fields of a header. The name comes first. Most fields end where the next one here begins. */
const OFFSET = { mode: 100, owner: 108, size: 124, time: 136, sum: 148, type: 156, target: 157, magic: 257 } as const;

/** Where POSIX ustar keeps the leading directories of a long path. GNU tar has other fields there. */
const PREFIX = { from: 345, to: 500 } as const;

/** The types of entries. */
export const TAR_TYPE = {
  file: '0',
  hardLink: '1',
  link: '2',
  directory: '5',
  pax: 'x',
  globalPax: 'g',
  longPath: 'L',
  longTarget: 'K',
  sparse: 'S',
} as const;

/** Computes a header's checksum: the sum of its bytes, with spaces in place of the checksum field. */
function checksumOf(header: Uint8Array): number {
  return header.reduce((sum, byte, at) => sum + (at >= OFFSET.sum && at < OFFSET.type ? 32 : byte), 0);
}

/**
 * Builds the header of a file owned by root. `name` is ASCII, and is truncated to 100 characters. The type `x` marks a
 * pax record.
 */
export function tarHeader(name: string, bytes: number, atMs: number, { mode = 0o600, type = '0' } = {}): Uint8Array {
  const header = new Uint8Array(TAR_BLOCK);
  const put = (at: number, text: string): void =>
    header.set(
      Array.from(text, (one) => one.charCodeAt(0)),
      at,
    );
  const octal = (number: number, digits: number): string => number.toString(8).padStart(digits, '0');
  put(0, name.slice(0, OFFSET.mode));
  // The mode, followed by the uid and the gid.
  put(OFFSET.mode, [octal(mode, 7), '0000000', '0000000'].join('\0'));
  put(OFFSET.size, octal(bytes, 11));
  put(OFFSET.time, octal(Math.floor(atMs / 1000), 11));
  put(OFFSET.type, type);
  put(OFFSET.magic, ['ustar', '00'].join('\0'));
  put(OFFSET.sum, `${octal(checksumOf(header), 6)}\0 `);
  return header;
}

/** One entry of an archive. Its strings are raw bytes, one character per byte. */
export interface TarEntry {
  /** The path as the archive has it. */
  readonly path: string;
  /** The path without a leading `./` or `/`. */
  readonly name: string;
  readonly type: string;
  readonly isFile: boolean;
  /** The target of a link. */
  readonly target: string;
  readonly bytes: number;
  readonly mode: number;
  readonly modifiedAtMs: number;
}

/** What extended headers say about the entry that follows them. */
export interface TarExtension extends Partial<Pick<TarEntry, 'path' | 'target' | 'bytes'>> {
  /** Set for a sparse file. Its content is then a map of the ranges that have data, followed by those ranges. */
  readonly isSparse?: true;
}

function latin1(bytes: Uint8Array): string {
  return bytes.reduce((text, byte) => text + String.fromCharCode(byte), '');
}

function untilZero(bytes: Uint8Array): string {
  return latin1(bytes).split('\0', 1)[0] ?? '';
}

/** Parses a header. Returns undefined if the block is not a valid header. */
export function readTarHeader(header: Uint8Array, extension: TarExtension = {}): TarEntry | undefined {
  const text = (from: number, to: number): string => untilZero(header.subarray(from, to));
  const octal = (from: number, to: number): number => Number.parseInt(text(from, to), 8);
  // From 8 GiB on, GNU tar writes a binary number.
  const size =
    header[OFFSET.size] === 0x80
      ? header.subarray(OFFSET.size + 1, OFFSET.time).reduce((sum, byte) => sum * 256 + byte, 0)
      : octal(OFFSET.size, OFFSET.time);
  const prefix = text(OFFSET.magic, PREFIX.from) === 'ustar' ? text(PREFIX.from, PREFIX.to) : '';
  const ownPath = `${prefix}${prefix === '' ? '' : '/'}${text(0, OFFSET.mode)}`;
  const { path = ownPath, target = text(OFFSET.target, OFFSET.magic), bytes = size } = extension;
  if (header.length < TAR_BLOCK || octal(OFFSET.sum, OFFSET.type) !== checksumOf(header) || !(bytes >= 0))
    return undefined;
  const type = text(OFFSET.type, OFFSET.target) || TAR_TYPE.file;
  return {
    path,
    name: path.replace(/^\.?\//, ''),
    type,
    isFile: type === TAR_TYPE.file,
    target,
    bytes,
    mode: octal(OFFSET.mode, OFFSET.owner),
    modifiedAtMs: (octal(OFFSET.time, OFFSET.sum) || 0) * 1000,
  };
}

/** Whether the content of this header describes the next entry. */
export function isTarExtension({ type }: TarEntry): boolean {
  return type === TAR_TYPE.pax || type === TAR_TYPE.longPath || type === TAR_TYPE.longTarget;
}

/** Reads the content of an extended header. The caller limits its size. */
export function readTarExtension({ type }: TarEntry, content: Uint8Array): TarExtension {
  if (type === TAR_TYPE.longPath) return { path: untilZero(content) };
  if (type === TAR_TYPE.longTarget) return { target: untilZero(content) };
  const records = latin1(content);
  const path = /^\d+ path=(.*)$/m.exec(records)?.[1];
  const target = /^\d+ linkpath=(.*)$/m.exec(records)?.[1];
  const size = /^\d+ size=(\d+)$/m.exec(records)?.[1];
  return {
    ...(path !== undefined && { path }),
    ...(target !== undefined && { target }),
    ...(size !== undefined && { bytes: Number(size) }),
    ...(/^\d+ GNU\.sparse\./m.test(records) && { isSparse: true }),
  };
}

/** Returns the number of padding bytes that follow content of this size in a tar file. */
export function tarPadding(bytes: number): number {
  return (TAR_BLOCK - (bytes % TAR_BLOCK)) % TAR_BLOCK;
}
