/** Writes long lists in pieces, so that a reader of thousands of objects does not block everything else. */
import { Readable } from 'node:stream';
import { setImmediate as nextTurn } from 'node:timers/promises';

/** Number of items converted to text per turn of the event loop. This takes about 2 ms for VMs. */
const PIECE_ITEMS = 128;

export interface ListAnswer {
  readonly items: readonly unknown[];
}

/** Whether an answer is a list long enough to split. */
export function isLargeList(result: unknown): result is ListAnswer {
  if (typeof result !== 'object' || result === null || !('items' in result)) return false;
  return Array.isArray(result.items) && result.items.length > 2 * PIECE_ITEMS;
}

/**
 * The JSON text of a list, created while it is read. It differs from `JSON.stringify(list)` only in the order of keys.
 */
export function listText(list: ListAnswer): Readable {
  return Readable.from(pieces(list), { objectMode: false, highWaterMark: 1 });
}

async function* pieces({ items, ...rest }: ListAnswer): AsyncGenerator<string> {
  yield `${JSON.stringify(rest).slice(0, -1)}${Object.keys(rest).length === 0 ? '' : ','}"items":[`;
  for (let start = 0; start < items.length; start += PIECE_ITEMS) {
    const text = items
      .slice(start, start + PIECE_ITEMS)
      .map((item) => JSON.stringify(item))
      .join(',');
    yield start === 0 ? text : `,${text}`;
    await nextTurn();
  }
  yield ']}';
}
