/**
 * Splits the images of volumes into the pieces of backup format 1. A piece is a file with one range of data, named by
 * its offset and SHA-256. Long runs of zeros are left out.
 */
import { subtle } from 'node:crypto';
import { z } from 'zod';
import { ImageFile } from '../drivers/storage/copy/image-file.ts';
import { common, endOf, span, union, without } from '../drivers/storage/copy/ranges.ts';
import type { ByteRange } from '../drivers/storage/pools/pool-driver.ts';
import type { PooledImage } from '../drivers/storage/pools/snapshot-images.ts';

/** Images are read in windows of this many bytes. No piece crosses the boundary of a window. */
export const WINDOW = 16 * 1_048_576;
/** The modification time of a piece's file. Format 2 adds the piece's stamp to it. */
export const PIECE_TIME_MS = 1e12;
/** Zeros are found in blocks of this many bytes. */
const BLOCK = 4096;
/** Fewer zero bytes than this do not end a piece, so that a fragmented image has few pieces. */
const GAP = 262_144;
const ZEROS = Buffer.alloc(BLOCK);
const NAME = /^volumes\/(\d{2})\/(\d{14})-([0-9a-f]{64})$/;

/** `whole.json`. */
export const indexSchema = z.object({
  /** The SHA-256 of `vm.json`. */
  manifest: z.string(),
  /**
   * The length of each piece by its name, sorted by name. Readers compare the JSON text of this list, so it must have
   * no spaces.
   */
  pieces: z.record(z.string().regex(NAME), z.int().min(1).max(WINDOW)),
  /** The snapshot that was read, and when all its data was last read. */
  source: z.object({ cluster: z.string(), snapshot: z.string(), readAtMs: z.number() }).optional(),
});
/** `whole.json`. */
export type Index = z.infer<typeof indexSchema>;

/** One piece. It has no `data` when it is known from an earlier backup. */
export interface Piece {
  readonly name: string;
  readonly length: number;
  readonly data?: Buffer;
}

/** The image of a volume to back up. Nobody writes to it. */
export interface Image {
  readonly pooled: PooledImage;
  readonly bytes: number;
  /** The ranges that may hold data. With `changes`, this needs to be right only inside those. */
  readonly data: readonly ByteRange[];
  /** The ranges that may differ from the earlier backup. Absent when that is not known. */
  readonly changes?: readonly ByteRange[] | undefined;
}

/** The SHA-256 in hex. It is computed outside of the event loop. */
export async function sha256(data: Uint8Array): Promise<string> {
  return Buffer.from(await subtle.digest('SHA-256', new Uint8Array(data))).toString('hex');
}

/** Parses a piece's name into its volume position, offset and hash. Returns undefined for other names. */
export function placeOf(name: string): { position: number; offset: number; hash: string } | undefined {
  const [, position, offset, hash] = NAME.exec(name) ?? [];
  return hash === undefined ? undefined : { position: Number(position), offset: Number(offset), hash };
}

/** The folder of the pieces of one volume. */
export function folderOf(position: number): string {
  return `volumes/${String(position).padStart(2, '0')}`;
}

/** The parts of `data` that are not zeros. Parts that are less than `gap` bytes apart are joined. */
export function nonZeroRanges(data: Buffer, gap: number): ByteRange[] {
  const found: { offset: number; length: number }[] = [];
  for (let offset = 0; offset < data.length; offset += BLOCK) {
    const end = Math.min(offset + BLOCK, data.length);
    if (data.compare(ZEROS, 0, end - offset, offset, end) === 0) continue;
    const last = found.at(-1);
    if (last !== undefined && offset - last.offset - last.length < gap) last.length = end - last.offset;
    else found.push({ offset, length: end - offset });
  }
  return found;
}

/** `data` up to its last block that is not zeros. */
export function withoutZeroEnd(data: Buffer): Buffer {
  for (let end = data.length; end > 0; ) {
    const start = Math.floor((end - 1) / BLOCK) * BLOCK;
    if (data.compare(ZEROS, 0, end - start, start, end) !== 0) return data.subarray(0, end);
    end = start;
  }
  return data.subarray(0, 0);
}

/**
 * Returns the ranges in a window that may hold data. `earlier` has the window's pieces in the backup that
 * `image.changes` refers to.
 */
export function mayHoldData(image: Image, window: readonly ByteRange[], earlier: readonly ByteRange[]): ByteRange[] {
  const changed = image.changes === undefined ? window : common(window, image.changes);
  return union(common(changed, image.data), without(common(window, earlier), changed));
}

/** The windows of the volume at `position`. Each has either the pieces that it keeps from `earlier`, or ranges to read. */
export function* windowsOf(image: Image, position: number, earlier: Index['pieces']) {
  const pieces = Object.entries(earlier).flatMap(([name, length]) => {
    const place = placeOf(name);
    return place?.position === position ? { name, offset: place.offset, length } : [];
  });
  const known = Map.groupBy(pieces, ({ offset }) => offset - (offset % WINDOW));
  for (let start = 0; start < image.bytes; start += WINDOW) {
    const window = span(start, Math.min(image.bytes, start + WINDOW));
    const old = known.get(start) ?? [];
    const isSame = image.changes !== undefined && common(window, image.changes).length === 0;
    yield { start, kept: isSame ? old : [], ranges: isSame ? [] : mayHoldData(image, window, old) };
  }
}

/**
 * Yields the pieces of the volume at `position`, by rising offset. Holes are not read. Windows without changes are not
 * read either: their pieces come from `earlier`. `count` is called with the size of each read.
 */
export async function* piecesOf(
  image: Image,
  position: number,
  earlier: Index['pieces'],
  count: (bytes: number) => void,
): AsyncGenerator<Piece, void> {
  await using file = await ImageFile.open(image.pooled, 'r');
  for (const { start, kept, ranges } of windowsOf(image, position, earlier)) {
    for (const { name, length } of kept) yield { name, length };
    if (ranges.length === 0) continue;
    const window = Buffer.alloc(Math.min(WINDOW, image.bytes - start));
    for (const range of ranges) {
      await file.read([range], window.subarray(range.offset - start, endOf(range) - start));
      count(range.length);
    }
    for (const { offset, length } of nonZeroRanges(window, GAP)) {
      const piece = window.subarray(offset, offset + length);
      const name = `${folderOf(position)}/${String(start + offset).padStart(14, '0')}-${await sha256(piece)}`;
      yield { name, length, data: piece };
    }
  }
}
