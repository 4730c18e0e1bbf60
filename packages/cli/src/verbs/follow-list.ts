/** Implements `--follow` for the list verbs: prints a list, and then its changes. */
import { ERROR_CODES } from '@n3x/core/base/errors';
import type { Context } from '../invocation/context.ts';
import { CommandFailure } from '../output/error-report.ts';
import { Deadline, pause } from '../sdk/client/deadline.ts';
import { RECONNECT_MS, watch } from '../sdk/client/watch.ts';
import { formatTime } from '../sdk/texts/age.ts';
import type { Rows } from './listing.ts';

/** A list, and how its changes are printed. The name of a row identifies it. */
export interface FollowedList<Item> extends Rows<Item> {
  readonly read: () => Promise<{ readonly items: readonly Item[]; readonly index: number }>;
  /** The kinds of objects whose changes may change the list. */
  readonly kinds: () => readonly string[];
  readonly line: (item: Item) => string;
  /** The document and the line for an item that has left the list. */
  readonly gone: (item: Item) => readonly [unknown, string];
}

/** Prints the items that are new or changed, and then those that have left the list. */
async function showChanges<Item>(
  context: Context,
  list: FollowedList<Item>,
  before: readonly Item[],
  now: readonly Item[],
): Promise<void> {
  const known = new Map(before.map((one) => [list.name(one), one]));
  const timestamp = formatTime(Date.now());
  for (const one of now) {
    const name = list.name(one);
    const isSame = JSON.stringify(known.get(name)) === JSON.stringify(one);
    known.delete(name);
    if (!isSame) await context.showItem(one, () => (context.quiet ? `${name}\n` : `${timestamp}  ${list.line(one)}`));
  }
  for (const [document, line] of [...known.values()].map(list.gone)) {
    await context.showItem(document, () => (context.quiet ? '' : `${timestamp}  ${line}`));
  }
}

/** Prints the list, and then each change of it, until Ctrl-C or `--timeout`. */
export async function followList<Item>(context: Context, list: FollowedList<Item>): Promise<void> {
  let last = await list.read();
  if (context.structured || context.quiet) await showChanges(context, list, [], last.items);
  else context.write(list.table(last.items, context.paint, Date.now(), context.options.output === 'wide'));
  const limit = context.timeoutMs === undefined ? undefined : new Deadline(context.timeoutMs).signal();
  const { interrupted } = context.terminal;
  const signal = limit === undefined ? interrupted : AbortSignal.any([interrupted, limit.signal]);
  try {
    while (!signal.aborted) {
      const query = { from: last.index, kinds: list.kinds().join() };
      for await (const line of watch(context.client, { query, signal, reconnectMs: RECONNECT_MS })) {
        // Skip bookmarks, which only report the index, and changes that the last read already includes.
        if (line.type === 'bookmark' || ('index' in line && line.index <= last.index)) continue;
        const readStartMs = performance.now();
        const next = await list.read();
        await showChanges(context, list, last.items, next.items);
        last = next;
        // `relist` means that the watch has missed changes, so start a new one.
        if (line.type === 'relist') break;
        // Pause for twice as long as the read took. A busy cluster changes all the time, and n3xd should spend at most
        // a third of its time on this list.
        await pause(2 * (performance.now() - readStartMs), signal);
      }
    }
  } finally {
    limit?.stop();
  }
  if (interrupted.aborted) return;
  throw new CommandFailure(ERROR_CODES.timeout, `stopped following after ${context.options.timeout} (--timeout)`);
}
