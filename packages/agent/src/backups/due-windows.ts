/**
 * Finds the windows (4 MiB ranges of a volume) that a backup must read. Besides changed windows, a backup rereads one
 * slice, a thirtieth of the data, for each day since the previous backup. `piece-list.ts` explains stamps.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { common, endOf, firstAfter, span } from '../drivers/storage/copy/ranges.ts';
import type { ByteRange } from '../drivers/storage/pools/pool-driver.ts';
import { FOLDER_PIECES, folderAt, PIECE_BYTES, type PieceList, startOf, windowAt } from './piece-list.ts';
import { type Image, mayHoldData } from './pieces.ts';

const FOLDER_BYTES = FOLDER_PIECES * PIECE_BYTES;
/** Number of slices. All data is read again within this many days, whatever the pool says about changes. */
const SLICES = 30;
const DAY_MS = 86_400_000;
/** The search yields to the event loop after this many ms. */
const TURN_MS = 5;

/** The part of a window that must be read. The rest is zeros. */
export interface Due {
  readonly start: number;
  readonly end: number;
  /** Whether the window is read only because its slice is due. */
  readonly isCheck: boolean;
}

/** The parts that must be read, by window. This takes 3 MiB of memory per TiB of data. */
export class DueWindows {
  readonly #folders = new Map<number, Uint32Array>();

  add(window: number, { start, end, isCheck }: Due): void {
    const numbers = this.#folders.get(folderAt(window)) ?? new Uint32Array(3 * FOLDER_PIECES);
    this.#folders.set(folderAt(window), numbers);
    numbers.set([start, end, Number(isCheck)], 3 * (window % FOLDER_PIECES));
  }

  get(window: number): Due | undefined {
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
  return new Set(Array.from({ length: days }, (_, back) => (((day(toMs) - back) % SLICES) + SLICES) % SLICES));
}

/** Says which entries in the parent snapshot's list of pieces can be trusted for one image. */
export interface Known {
  /** The stamp of this backup. Windows that have it were read from this image by an earlier attempt. */
  readonly stamp: number;
  /** Windows with a stamp up to this one match the snapshot that the image's `changes` refer to. */
  readonly baseStamp: number;
  readonly slices: ReadonlySet<number>;
  /** Whether the image's `data` is exact outside of its `changes` too. */
  readonly hasAllData: boolean;
}

function touches(ranges: readonly ByteRange[], offset: number, end: number): boolean {
  return (ranges[firstAfter(ranges, offset)]?.offset ?? end) < end;
}

/** Returns the ranges to read in one window, or undefined if the window's entry in `list` is still correct. */
function rangesOf(image: Image, list: PieceList, known: Known, window: number, isInSlice: boolean) {
  const { offset } = startOf(window);
  const end = Math.min(image.bytes, offset + PIECE_BYTES);
  const { stamp, length } = list.get(window);
  if (stamp === known.stamp) return undefined;
  if (image.changes === undefined) return { ranges: common(span(offset, end), image.data), isCheck: false };
  // A failed backup has read this window from another snapshot, so `changes` says nothing about it.
  if (stamp > known.baseStamp) return { ranges: span(offset, end), isCheck: false };
  const isChanged = touches(image.changes, offset, end);
  if (isInSlice && stamp > 0) return { ranges: span(offset, end), isCheck: !isChanged };
  if (known.hasAllData && stamp === 0) return { ranges: common(span(offset, end), image.data), isCheck: false };
  if (!isChanged) return undefined;
  return { ranges: mayHoldData(image, span(offset, end), span(offset, offset + length)), isCheck: false };
}

/** Adds the windows of one image to `due`. Those that have become holes lose their pieces in `list` at once. */
export async function findDue(
  image: Image,
  position: number,
  { list, due }: { readonly list: PieceList; readonly due: DueWindows },
  known: Known,
): Promise<void> {
  let turnMs = performance.now();
  for (let first = 0; first < image.bytes; first += FOLDER_BYTES) {
    const last = Math.min(image.bytes, first + FOLDER_BYTES);
    if (!list.has(windowAt(position, first)) && !touches(image.data, first, last)) continue;
    const isInSlice = known.slices.has((first / FOLDER_BYTES) % SLICES);
    for (let offset = first; offset < last; offset += PIECE_BYTES) {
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
