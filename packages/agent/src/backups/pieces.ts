/** Cuts images into pieces that are named by their content, and leaves out the zeros. */
import { subtle } from 'node:crypto';
import { z } from 'zod';
import { ImageFile } from '../drivers/storage/copy/image-file.ts';
import type { ByteRange } from '../drivers/storage/pools/pool-driver.ts';
import type { PooledImage } from '../drivers/storage/pools/snapshot-images.ts';

/** Images are read in windows of this many bytes. No piece crosses the edge of one. */
export const WINDOW = 16 * 1_048_576;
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
  /** The length of each piece by its name, in the order of the names. Readers compare its text, which has no spaces. */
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

/** An image that nobody writes to. */
export interface Image {
  readonly pooled: PooledImage;
  readonly bytes: number;
  /** The ranges that may hold data. */
  readonly data: readonly ByteRange[];
  /** The ranges that may differ from the earlier backup. Absent when that is not known. */
  readonly changes?: readonly ByteRange[] | undefined;
}

/** The SHA-256 in hex. It is computed outside of the event loop. */
export async function sha256(data: Uint8Array): Promise<string> {
  return Buffer.from(await subtle.digest('SHA-256', new Uint8Array(data))).toString('hex');
}

/** What the name of a piece says. Undefined for other names. */
export function placeOf(name: string): { position: number; offset: number; hash: string } | undefined {
  const [, position, offset, hash] = NAME.exec(name) ?? [];
  return hash === undefined ? undefined : { position: Number(position), offset: Number(offset), hash };
}

/** The folder of the pieces of one volume. */
export function folderOf(position: number): string {
  return `volumes/${String(position).padStart(2, '0')}`;
}

/** The parts of `data` that are not zeros. Parts that are less than `gap` bytes apart are joined. */
export function filled(data: Buffer, gap: number): ByteRange[] {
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

/** The ranges by the number of their window, cut at its edges. */
function byWindow(ranges: readonly ByteRange[], bytes: number): Map<number, ByteRange[]> {
  const windows = new Map<number, ByteRange[]>();
  for (const range of ranges) {
    const end = Math.min(bytes, range.offset + range.length);
    for (let offset = range.offset; offset < end; ) {
      const number = Math.floor(offset / WINDOW);
      const length = Math.min(end, (number + 1) * WINDOW) - offset;
      const found = windows.get(number) ?? [];
      found.push({ offset, length });
      windows.set(number, found);
      offset += length;
    }
  }
  return windows;
}

/**
 * The pieces of the volume at `position`, by rising offset. Holes are not read. Windows without changes are not read
 * either: their pieces come from `earlier`. `count` is told of all bytes that were read.
 */
export async function* piecesOf(
  image: Image,
  position: number,
  earlier: Index['pieces'],
  count: (bytes: number) => void,
): AsyncGenerator<Piece> {
  const data = byWindow(image.data, image.bytes);
  const changed = image.changes && byWindow(image.changes, image.bytes);
  const known = Map.groupBy(Object.entries(earlier), ([name]) => {
    const place = placeOf(name);
    return place?.position === position ? Math.floor(place.offset / WINDOW) : -1;
  });
  await using file = await ImageFile.open(image.pooled, 'r');
  for (let number = 0; number * WINDOW < image.bytes; number++) {
    if (changed?.has(number) === false) {
      for (const [name, length] of known.get(number) ?? []) yield { name, length };
      continue;
    }
    const ranges = data.get(number);
    if (ranges === undefined) continue;
    const start = number * WINDOW;
    const window = Buffer.alloc(Math.min(WINDOW, image.bytes - start));
    for (const range of ranges) {
      await file.read([range], window.subarray(range.offset - start));
      count(range.length);
    }
    for (const { offset, length } of filled(window, GAP)) {
      const piece = window.subarray(offset, offset + length);
      const name = `${folderOf(position)}/${String(start + offset).padStart(14, '0')}-${await sha256(piece)}`;
      yield { name, length, data: piece };
    }
  }
}
