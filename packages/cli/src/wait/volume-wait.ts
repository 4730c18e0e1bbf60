/** Polls a volume while it is moved, restored or enlarged. */
import type { VolumeView } from '@n3x/core/api/volume-routes';
import { ERROR_CODES } from '@n3x/core/base/errors';
import type { Context } from '../invocation/context.ts';
import { CommandFailure } from '../output/error-report.ts';
import { copiedText } from '../output/volume-text.ts';
import type { Deadline } from '../sdk/client/deadline.ts';
import { printable } from '../sdk/texts/printable.ts';
import { pollWithProgress } from './poll.ts';

/** Gives the volume once it is on its new host, or in its new pool. Rejects with `CommandFailure` if the move fails or is cancelled. */
export async function waitForVolumeMove(context: Context, volume: VolumeView, deadline: Deadline): Promise<VolumeView> {
  const { uid } = volume;
  const pool = volume.poolMove?.to;
  const to = pool === undefined ? (volume.move?.to ?? '') : `the pool ${pool}`;
  let last = volume;
  const check = async (): Promise<VolumeView | undefined> => {
    last = await context.call('getVolume', { deadline, signal: context.terminal.interrupted, params: { ref: uid } });
    // Keep waiting while the move to the same destination is under way. Once it has ended, check where the volume is.
    if (pool === undefined ? last.move?.to === to : last.poolMove?.to === pool) return undefined;
    if (pool === undefined ? last.host === to : last.pool === pool) return last;
    const where = pool === undefined ? `on ${last.host ?? 'no host'}` : `in the pool ${last.pool}`;
    const why = last.moveFailure ?? 'its move was cancelled';
    throw new CommandFailure(ERROR_CODES.refused, `volume ${uid} stays ${where}: ${printable(why)}`, {
      details: { uid },
    });
  };
  const label = `volume ${uid}`;
  const waitStatus = () => ({
    what: `${label} to move to ${to} (${copiedText(last)})`,
    show: `n3xctl volume show ${uid}`,
  });
  return await pollWithProgress(context, deadline, waitStatus, check, {
    label,
    line: () => `${label}: ${copiedText(last)}`,
  });
}

/**
 * Returns the volume once it and the other volumes of its VM are mirrored to their new peer host, and that peer is in
 * sync.
 */
export function waitForPeer(context: Context, { uid, vm }: VolumeView, deadline: Deadline): Promise<VolumeView> {
  const waitStatus = () => ({ what: `the new peer of volume ${uid} to be in sync`, show: `n3xctl volume show ${uid}` });
  return pollWithProgress(context, deadline, waitStatus, async () => {
    const request = { deadline, signal: context.terminal.interrupted, query: {} };
    const volume = await context.call('getVolume', { ...request, params: { ref: uid } });
    const all =
      vm === null ? [volume] : (await context.call('listVolumes', request)).items.filter((one) => one.vm === vm);
    const isBehind = all.some(({ mirror }) => mirror?.nextPeer !== undefined || mirror?.peer?.inSync === false);
    return isBehind ? undefined : volume;
  });
}

const DONE_WORDS = { restoring: 'restored', growing: 'enlarged' } as const;

/** Gives the volume once its host has done the work. Rejects with `CommandFailure` when its host reports a problem, or is gone. */
export function waitForVolumeWork(
  context: Context,
  work: keyof typeof DONE_WORDS,
  uid: string,
  deadline: Deadline,
  doneWord: string = DONE_WORDS[work],
): Promise<VolumeView> {
  const show = `n3xctl volume show ${uid}`;
  const waitStatus = () => ({ what: `volume ${uid} to be ${doneWord}`, show });
  return pollWithProgress(context, deadline, waitStatus, async () => {
    const request = { deadline, signal: context.terminal.interrupted, params: { ref: uid }, query: {} };
    const volume = await context.call('getVolume', request);
    const unfinished = volume[work];
    if (unfinished === undefined) return volume;
    const problem = unfinished.problem ?? (volume.reachable ? null : `host ${volume.host} is unreachable`);
    if (problem === null) return undefined;
    throw new CommandFailure(ERROR_CODES.driver, `volume ${uid} is not ${doneWord} yet: ${printable(problem)}`, {
      hint: `n3x tries again, see: ${show}`,
      details: { uid },
    });
  });
}
