/** Polls a snapshot until its host has taken it. */
import type { SnapshotView } from '@n3x/core/api/snapshot-routes';
import { ERROR_CODES } from '@n3x/core/base/errors';
import type { Context } from '../invocation/context.ts';
import { CommandFailure } from '../output/error-report.ts';
import { snapshotTitle } from '../output/snapshot-text.ts';
import type { Deadline } from '../sdk/client/deadline.ts';
import { printable } from '../sdk/texts/printable.ts';
import { pollWithProgress } from './poll.ts';

/** Gives the snapshot once it is taken. Rejects with `CommandFailure` when its host cannot take it. */
export function waitForSnapshot(context: Context, requested: SnapshotView, deadline: Deadline): Promise<SnapshotView> {
  const { id } = requested;
  const waitStatus = () => ({ what: snapshotTitle(requested), show: `n3xctl volume snapshot show ${id}` });
  return pollWithProgress(context, deadline, waitStatus, async () => {
    const request = { deadline, signal: context.terminal.interrupted, params: { ref: id }, query: {} };
    const snapshot = await context.call('getSnapshot', request);
    if (snapshot.failure === null) return snapshot.state === 'pending' ? undefined : snapshot;
    const message = `${snapshotTitle(snapshot)} failed: ${printable(snapshot.failure)}`;
    throw new CommandFailure(ERROR_CODES.driver, message, { details: { id } });
  });
}
