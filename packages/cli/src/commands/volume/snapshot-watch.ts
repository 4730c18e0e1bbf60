/** `volume snapshot list --follow`. */
import type { RouteResult } from '@n3x/core/api/routes';
import type { SnapshotView } from '@n3x/core/api/snapshot-routes';
import { ERROR_CODES } from '@n3x/core/base/errors';
import { Deadline } from '../../client/deadline.ts';
import { watch } from '../../client/watch.ts';
import type { Context } from '../../context.ts';
import { formatTime } from '../../output/age.ts';
import { CommandFailure } from '../../output/error-report.ts';
import { snapshotLine, snapshotTable, snapshotTitle } from '../../output/snapshot-text.ts';
import { FOLLOW_PATIENCE_MS } from '../events.ts';

async function showChanges(
  context: Context,
  before: readonly SnapshotView[],
  now: readonly SnapshotView[],
): Promise<void> {
  const known = new Map(before.map((one) => [one.id, one]));
  const stamp = formatTime(Date.now());
  for (const one of now) {
    const isSame = JSON.stringify(known.get(one.id)) === JSON.stringify(one);
    known.delete(one.id);
    if (!isSame) await context.showItem(one, () => (context.quiet ? `${one.id}\n` : `${stamp}  ${snapshotLine(one)}`));
  }
  for (const one of known.values()) {
    const text = () => (context.quiet ? '' : `${stamp}  ${snapshotTitle(one)}: deleted\n`);
    await context.showItem({ ...one, state: 'deleted' }, text);
  }
}

/** Prints the list from `read`, and then each change of it, until Ctrl-C or `--timeout`. */
export async function watchSnapshots(
  context: Context,
  read: () => Promise<RouteResult<'listSnapshots'>>,
): Promise<void> {
  let last = await read();
  if (context.structured || context.quiet) await showChanges(context, [], last.items);
  else context.write(snapshotTable(last.items, context.paint, Date.now(), context.options.output === 'wide'));
  const limit = context.timeoutMs === undefined ? undefined : new Deadline(context.timeoutMs).signal();
  const { interrupted } = context.terminal;
  const signal = limit === undefined ? interrupted : AbortSignal.any([interrupted, limit.signal]);
  try {
    while (!signal.aborted) {
      const query = { from: last.index, kinds: 'snapshot' };
      for await (const line of watch(context.client, { query, signal, patienceMs: FOLLOW_PATIENCE_MS })) {
        if (line.type === 'bookmark' || ('index' in line && line.index <= last.index)) continue;
        const next = await read();
        await showChanges(context, last.items, next.items);
        last = next;
        if (line.type === 'relist') break;
      }
    }
  } finally {
    limit?.stop();
  }
  if (interrupted.aborted) return;
  throw new CommandFailure(ERROR_CODES.timeout, `stopped watching after ${context.options.timeout} (--timeout)`);
}
