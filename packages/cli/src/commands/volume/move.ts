/**
 * `volume move` moves a volume to another pool or host. `volume replace-peer` moves the second image of a mirror to
 * another host.
 */

import type { RouteResult } from '@n3x/core/api/routes';
import { ERROR_CODES } from '@n3x/core/base/errors';
import { isMachineVolume } from '@n3x/core/model/vm/boot-limits';
import type { Context } from '../../invocation/context.ts';
import { CommandFailure } from '../../output/error-report.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { printable } from '../../sdk/texts/printable.ts';
import { waitDeadlines } from '../../wait/vm-wait.ts';
import { waitForPeer, waitForVolumeMove } from '../../wait/volume-wait.ts';

export interface MoveFlags {
  readonly to?: string;
  readonly pool?: string;
  readonly cancel?: true;
  readonly dryRun?: true;
  readonly wait?: boolean;
}

async function show(context: Context, answer: RouteResult<'moveVolume'>, ref: string, done: string): Promise<void> {
  const uid = answer.volume?.uid ?? ref;
  await context.show({ ...answer }, { names: [uid], text: () => `volume ${uid}: ${done}\n` });
}

/** `volume move VOLUME --pool POOL|--to HOST [--wait|--dry-run]`, or `--cancel` to cancel a move. */
export async function move(context: Context, [ref = '']: readonly string[], flags: MoveFlags): Promise<void> {
  context.refuseStale();
  if (flags.cancel === true) {
    const answer = await context.call('cancelVolumeMove', { params: { ref } });
    const done = answer.changed ? 'move cancelled' : 'unchanged, it is not moving';
    const { host, pool } = answer.volume ?? {};
    return await show(
      context,
      answer,
      ref,
      `${done}; it stays on ${host ? `${host}, in the pool ${pool}` : 'no host'}`,
    );
  }
  const { to: host, pool, dryRun } = flags;
  if (host === undefined && pool === undefined) {
    throw new UsageError('name the new pool with --pool, or the new host with --to', 'or cancel a move with --cancel');
  }
  const deadlines = waitDeadlines(context, flags.wait === true);
  const body = pool === undefined ? { host } : { pool };
  const answer = await context.call('moveVolume', { deadline: deadlines.request, params: { ref }, body, dryRun });
  const { volume, changed, notes = [] } = answer;
  const to = pool === undefined ? host : `the pool ${pool}`;
  if (dryRun) {
    const lines = [changed ? `would move to ${to}` : 'unchanged', ...notes.map((note) => `    ${printable(note)}`)];
    return await show(context, answer, ref, [...lines, 'nothing was changed'].join('\n'));
  }
  context.showNotes(answer);
  // Without `--wait`, or if no move is under way, report at once.
  if (flags.wait !== true || volume === null || (volume.move ?? volume.poolMove) === undefined) {
    // A move of a small volume may fail before the answer.
    if (changed && volume?.moveFailure)
      throw new CommandFailure(ERROR_CODES.refused, `volume ${volume.uid} stays: ${printable(volume.moveFailure)}`);
    return await show(context, answer, ref, changed ? `moves to ${to}` : 'unchanged');
  }
  const moved = await waitForVolumeMove(context, volume, deadlines.whole);
  if (answer.noteCodes?.includes('MovesAlong')) {
    const { items } = await context.call('listVolumes', { query: {} });
    for (const one of items)
      if (one.vm === moved.vm && one.poolMove && isMachineVolume(one))
        await waitForVolumeMove(context, one, deadlines.whole);
  }
  await show(context, { ...answer, volume: moved }, ref, `moved to ${to}`);
}

/** `volume replace-peer VOLUME [--to HOST] [--wait]`. */
export async function replacePeer(context: Context, [ref = '']: readonly string[], flags: MoveFlags): Promise<void> {
  context.refuseStale();
  const deadlines = waitDeadlines(context, flags.wait === true);
  const request = { deadline: deadlines.request, params: { ref }, body: { host: flags.to } };
  const answer = await context.call('replaceVolumePeer', request);
  const { volume } = answer;
  const peer = volume?.mirror?.nextPeer ?? volume?.mirror?.peer?.host;
  if (flags.wait !== true || volume === null)
    return await show(context, answer, ref, answer.changed ? `is mirrored to ${peer} from now on` : 'unchanged');
  const synced = await waitForPeer(context, volume, deadlines.whole);
  await show(context, { ...answer, volume: synced }, ref, `${synced.mirror?.peer?.host} is in sync`);
}
