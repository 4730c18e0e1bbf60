/**
 * Finds the windows (4 MiB ranges of a volume) that a backup must read, called due windows. Besides changed windows, a
 * backup rereads one slice, a thirtieth of the data, for each day since the previous backup.
 *
 * A folder is a GiB of windows. A window's stamp is a version number that rises when it is read again (see
 * `piece-list.ts`).
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { endOf, firstAfter, intersect, span } from '../drivers/storage/copy/ranges.ts';
import type { ByteRange } from '../drivers/storage/pools/pool-driver.ts';
import { FOLDER_PIECES, folderAt, PIECE_BYTES, type PieceList, startOf, windowAt } from './piece-list.ts';
import { type Image, mayHoldData } from './pieces.ts';

const FOLDER_BYTES = FOLDER_PIECES * PIECE_BYTES;
/** Number of slices. All data is read again within this many days, whatever the pool says about changes. */
const SLICES = 30;
const DAY_MS = 86_400_000;
/** The search yields to the event loop after this many ms. */
const TURN_MS = 5;

/** The part of a window that must be read, as byte offsets within the window. The rest is zeros. */
export interface DueRange {
  readonly start: number;
  readonly end: number;
  /** Whether the window is read only because its slice is due. */
  readonly isCheck: boolean;
}

/** The parts that must be read, by window. This takes 3 MiB of memory per TiB of data. */
export class DueWindows {
  /**
   * For each folder, three numbers per window: `start`, `end` and `isCheck`. An `end` of 0 means that the window is not
   * due.
   */
  readonly #folders = new Map<number, Uint32Array>();

  add(window: number, { start, end, isCheck }: DueRange): void {
    const numbers = this.#folders.get(folderAt(window)) ?? new Uint32Array(3 * FOLDER_PIECES);
    this.#folders.set(folderAt(window), numbers);
    numbers.set([start, end, Number(isCheck)], 3 * (window % FOLDER_PIECES));
  }

  get(window: number): DueRange | undefined {
    const numbers = this.#folders.get(folderAt(window));
    const at = 3 * (window % FOLDER_PIECES);
    const end = numbers?.[at + 1] ?? 0;
    return end === 0 ? undefined : { start: numbers?.[at] ?? 0, end, isCheck: numbers?.[at + 2] === 1 };
  }

  /** The folders with due windows, in the order in which they were added. */
  folders(): number[] {
    return [...this.#folders.keys()];
  }
}

/**
 * Returns the slices that a backup at `toMs` rereads after a backup at `fromMs`: one for each day between them. Slice n
 * has every GiB whose number modulo {@link SLICES} is n. Day boundaries lie half a day away from the time of the last
 * full read (`readAtMs`), so that nightly backups get one slice each.
 */
export function dueSlices(readAtMs: number, fromMs: number, toMs: number): Set<number> {
  const day = (atMs: number): number => Math.round((atMs - readAtMs) / DAY_MS);
  const days = Math.min(SLICES, Math.abs(day(toMs) - day(fromMs)));
  return new Set(Array.from({ length: days }, (_, daysAgo) => (((day(toMs) - daysAgo) % SLICES) + SLICES) % SLICES));
}

/** Says which entries in the parent snapshot's list of pieces can be trusted for one image. */
export interface ParentTrust {
  /** The stamp of this backup. Windows that have it were read from this image by an earlier attempt. */
  readonly stamp: number;
  /** Windows with a stamp up to this one match the snapshot that the image's `changes` refer to. */
  readonly baseStamp: number;
  /** The slices that this backup rereads. */
  readonly slices: ReadonlySet<number>;
  /** Whether the image's `data` is exact outside of its `changes` too. */
  readonly hasAllData: boolean;
}

function overlaps(ranges: readonly ByteRange[], offset: number, end: number): boolean {
  return (ranges[firstAfter(ranges, offset)]?.offset ?? end) < end;
}

/** Returns the ranges to read in one window, or undefined if the window's entry in `list` is still correct. */
function rangesOf(image: Image, list: PieceList, known: ParentTrust, window: number, isInSlice: boolean) {
  const { offset } = startOf(window);
  const end = Math.min(image.bytes, offset + PIECE_BYTES);
  const { stamp, length } = list.get(window);
  // An earlier attempt of this backup has read the window already.
  if (stamp === known.stamp) return undefined;
  if (image.changes === undefined) return { ranges: intersect(span(offset, end), image.data), isCheck: false };
  // A failed backup has read this window from another snapshot, so `changes` says nothing about it.
  if (stamp > known.baseStamp) return { ranges: span(offset, end), isCheck: false };
  const isChanged = overlaps(image.changes, offset, end);
  // The window's slice is due, and it has had data: read all of it, whether or not it has changed.
  if (isInSlice && stamp > 0) return { ranges: span(offset, end), isCheck: !isChanged };
  // The window has never had data: look for some, even if it is not reported as changed.
  if (known.hasAllData && stamp === 0) return { ranges: intersect(span(offset, end), image.data), isCheck: false };
  if (!isChanged) return undefined;
  return { ranges: mayHoldData(image, span(offset, end), span(offset, offset + length)), isCheck: false };
}

/**
 * Adds the due windows of one image to `due`. A window that has become a hole needs no reading, so its entry in `list`
 * is emptied at once.
 */
export async function findDue(
  image: Image,
  position: number,
  { list, due }: { readonly list: PieceList; readonly due: DueWindows },
  known: ParentTrust,
): Promise<void> {
  let turnMs = performance.now();
  for (let folderStart = 0; folderStart < image.bytes; folderStart += FOLDER_BYTES) {
    const folderEnd = Math.min(image.bytes, folderStart + FOLDER_BYTES);
    if (!list.has(windowAt(position, folderStart)) && !overlaps(image.data, folderStart, folderEnd)) continue;
    const isInSlice = known.slices.has((folderStart / FOLDER_BYTES) % SLICES);
    for (let offset = folderStart; offset < folderEnd; offset += PIECE_BYTES) {
      const window = windowAt(position, offset);
      const found = rangesOf(image, list, known, window, isInSlice);
      if (found === undefined) continue;
      const [from] = found.ranges;
      const to = found.ranges.at(-1);
      if (from !== undefined && to !== undefined)
        due.add(window, { start: from.offset - offset, end: endOf(to) - offset, isCheck: found.isCheck });
      else if (list.get(window).length > 0) list.set(window, { length: 0, stamp: known.stamp, crc: 0 });
    }
    if (performance.now() - turnMs < TURN_MS) continue;
    await nextTurn();
    turnMs = performance.now();
  }
}
