/** Follows a snapshot until its host has taken it, and a volume until its host has restored or enlarged it. */
import type { SnapshotView } from '@n3x/core/api/snapshot-routes';
import type { VolumeView } from '@n3x/core/api/volume-routes';
import { ERROR_CODES } from '@n3x/core/base/errors';
import type { Context } from '../invocation/context.ts';
import { CommandFailure } from '../output/error-report.ts';
import { snapshotTitle } from '../output/snapshot-text.ts';
import type { Deadline } from '../sdk/client/deadline.ts';
import { printable } from '../sdk/texts/printable.ts';
import { follow } from './poll.ts';

/** Gives the snapshot once it is taken. Rejects with `CommandFailure` when its host cannot take it. */
export function waitForSnapshot(context: Context, asked: SnapshotView, deadline: Deadline): Promise<SnapshotView> {
  const { id } = asked;
  const standing = () => ({ what: snapshotTitle(asked), show: `n3xctl volume snapshot show ${id}` });
  return follow(context, deadline, standing, async () => {
    const request = { deadline, signal: context.terminal.interrupted, params: { ref: id }, query: {} };
    const snapshot = await context.call('getSnapshot', request);
    if (snapshot.failure === null) return snapshot.state === 'pending' ? undefined : snapshot;
    const message = `${snapshotTitle(snapshot)} failed: ${printable(snapshot.failure)}`;
    throw new CommandFailure(ERROR_CODES.driver, message, { details: { id } });
  });
}

const DONE = { restoring: 'restored', growing: 'enlarged' } as const;

/** Gives the volume once its host has done the work. Rejects with `CommandFailure` when its host reports a problem, or is gone. */
export function waitForImage(
  context: Context,
  work: keyof typeof DONE,
  uid: string,
  deadline: Deadline,
  done: string = DONE[work],
): Promise<VolumeView> {
  const show = `n3xctl volume show ${uid}`;
  const standing = () => ({ what: `volume ${uid} to be ${done}`, show });
  return follow(context, deadline, standing, async () => {
    const request = { deadline, signal: context.terminal.interrupted, params: { ref: uid }, query: {} };
    const volume = await context.call('getVolume', request);
    const open = volume[work];
    if (open === undefined) return volume;
    const problem = open.problem ?? (volume.reachable ? null : `host ${volume.host} is unreachable`);
    if (problem === null) return undefined;
    throw new CommandFailure(ERROR_CODES.driver, `volume ${uid} is not ${done} yet: ${printable(problem)}`, {
      hint: `n3x tries again, see: ${show}`,
      details: { uid },
    });
  });
}
