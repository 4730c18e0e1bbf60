/**
 * Splits the images of volumes into the pieces of format 1, which exports have. A piece is a file with one range of
 * data, named by its offset and SHA-256. Long runs of zeros are left out. A `position` is a volume's place in the
 * backup's list of volumes.
 */

import { subtle } from 'node:crypto';
import { z } from 'zod';
import { ImageFile } from '../drivers/storage/copy/image-file.ts';
import { endOf, intersect, span, union, without } from '../drivers/storage/copy/ranges.ts';
import type { ByteRange } from '../drivers/storage/pools/pool-driver.ts';
import type { PooledImage } from '../drivers/storage/pools/snapshot-images.ts';
import { archiveOf } from './folder-archive.ts';

/** Images are read in windows of this many bytes. No piece crosses the boundary of a window. */
export const WINDOW_BYTES = 16 * 1_048_576;
/** Zeros are found in blocks of this many bytes. */
const BLOCK_BYTES = 4096;
/** Fewer zero bytes than this do not end a piece, so that a fragmented image has few pieces. */
const MIN_GAP_BYTES = 262_144;
const ZEROS = Buffer.alloc(BLOCK_BYTES);
const PIECE_NAME = /^volumes\/(\d{2})\/(\d{14})-([0-9a-f]{64})$/;

/** `whole.json`: the index of a backup's pieces. */
export const indexSchema = z.object({
  /** The SHA-256 of `vm.json`. */
  manifest: z.string(),
  /**
   * The length of each piece by its name, sorted by name. Readers compare the JSON text of this list, so it must have
   * no spaces.
   */
  pieces: z.record(z.string().regex(PIECE_NAME), z.int().min(1).max(WINDOW_BYTES)),
});
/** `whole.json`. */
export type Index = z.infer<typeof indexSchema>;

/** One piece. */
interface Piece {
  readonly name: string;
  readonly data: Buffer;
}

/** The image of a volume to back up. Nobody writes to it. */
export interface Image {
  /** Where the image is in its pool. */
  readonly pooled: PooledImage;
  readonly bytes: number;
  /** The ranges that may hold data. If `changes` is set, this needs to be right only inside the changed ranges. */
  readonly data: readonly ByteRange[];
  /** The ranges that may differ from the earlier backup. Absent when that is not known. */
  readonly changes?: readonly ByteRange[] | undefined;
}

/** The SHA-256 in hex. It is computed outside of the event loop. */
export async function sha256(data: Uint8Array): Promise<string> {
  return Buffer.from(await subtle.digest('SHA-256', new Uint8Array(data))).toString('hex');
}

/** Parses a piece's name into its volume position, offset and hash. Returns undefined for other names. */
export function parsePieceName(name: string): { position: number; offset: number; hash: string } | undefined {
  const [, position, offset, hash] = PIECE_NAME.exec(name) ?? [];
  return hash === undefined ? undefined : { position: Number(position), offset: Number(offset), hash };
}

/** The folder of the pieces of one volume. */
function folderOf(position: number): string {
  return `volumes/${String(position).padStart(2, '0')}`;
}

/** The parts of `data` that are not zeros. Parts that are less than `gap` bytes apart are joined. */
export function nonZeroRanges(data: Buffer, gap: number): ByteRange[] {
  const found: { offset: number; length: number }[] = [];
  for (let offset = 0; offset < data.length; offset += BLOCK_BYTES) {
    const end = Math.min(offset + BLOCK_BYTES, data.length);
    if (data.compare(ZEROS, 0, end - offset, offset, end) === 0) continue;
    const last = found.at(-1);
    if (last !== undefined && offset - last.offset - last.length < gap) last.length = end - last.offset;
    else found.push({ offset, length: end - offset });
  }
  return found;
}

/** `data` up to its last block that is not zeros. */
export function withoutZeroEnd(data: Buffer): Buffer {
  for (let end = data.length; end > 0;) {
    const start = Math.floor((end - 1) / BLOCK_BYTES) * BLOCK_BYTES;
    if (data.compare(ZEROS, 0, end - start, start, end) !== 0) return data.subarray(0, end);
    end = start;
  }
  return data.subarray(0, 0);
}

/**
 * Returns the ranges in a window that may hold data: the image's data where it has changed, and elsewhere the ranges of
 * `earlier`, the window's pieces in the backup that `image.changes` refers to.
 */
export function mayHoldData(image: Image, window: readonly ByteRange[], earlier: readonly ByteRange[]): ByteRange[] {
  const changed = image.changes === undefined ? window : intersect(window, image.changes);
  return union(intersect(changed, image.data), without(intersect(window, earlier), changed));
}

/**
 * Yields the pieces of the volume at `position`, by rising offset. Holes are not read. `count` is called with the size
 * of each read.
 */
export async function* piecesOf(
  image: Image,
  position: number,
  count: (bytes: number) => void,
): AsyncGenerator<Piece, void> {
  const named = async (offset: number, data: Buffer): Promise<Piece> => ({
    name: `${folderOf(position)}/${String(offset).padStart(14, '0')}-${await sha256(data)}`,
    data,
  });
  if (image.pooled.folder !== undefined) {
    let offset = 0;
    for await (const data of archiveOf(image.pooled.folder, WINDOW_BYTES)) {
      count(data.length);
      yield await named(offset, data);
      offset += data.length;
    }
    return;
  }
  await using file = await ImageFile.open(image.pooled, 'r');
  for (let start = 0; start < image.bytes; start += WINDOW_BYTES) {
    const ranges = intersect(span(start, Math.min(image.bytes, start + WINDOW_BYTES)), image.data);
    if (ranges.length === 0) continue;
    const window = Buffer.alloc(Math.min(WINDOW_BYTES, image.bytes - start));
    for (const range of ranges) {
      await file.read([range], window.subarray(range.offset - start, endOf(range) - start));
      count(range.length);
    }
    for (const { offset, length } of nonZeroRanges(window, MIN_GAP_BYTES)) {
      yield await named(start + offset, window.subarray(offset, offset + length));
    }
  }
}
