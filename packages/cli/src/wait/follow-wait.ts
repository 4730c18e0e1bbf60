/** Waits until a follow has deployed the head of its branch, or cannot go on. */
import type { FollowDetail, FollowView } from '@n3x/core/api/follow-routes';
import { ERROR_CODES } from '@n3x/core/base/errors';
import type { Context } from '../invocation/context.ts';
import { CommandFailure } from '../output/error-report.ts';
import { followLine } from '../output/follow-text.ts';
import { openingText } from '../sdk/texts/follow-changes.ts';
import { printable } from '../sdk/texts/printable.ts';
import { pollWithProgress } from './poll.ts';
import { UNLIMITED_WAIT_MS } from './rollout-wait.ts';

/** Time between two checks, in ms. The answer has every object of the follow. */
const PAUSE_MS = 1_000;

/** Whether the follow waits for a person, or for something that may take days. */
function needsLongWait({ state, waitsOn }: FollowView): boolean {
  return state === 'paused' || waitsOn === 'window' || waitsOn === 'approval' || waitsOn === 'rollout';
}

function hasFailed({ state }: FollowView): boolean {
  return state === 'failed' || state === 'blocked';
}

/**
 * Polls the follow until it is current, has failed, or waits for a person or for something slow, and returns it.
 * Rejects with `CommandFailure` when time is up.
 */
export function waitForFollow(context: Context, name: string): Promise<FollowDetail> {
  let last: FollowDetail | undefined;
  const check = async (): Promise<FollowDetail | undefined> => {
    const read = { signal: context.terminal.interrupted, params: { name } };
    const { index: _index, stale: _stale, ...now } = await context.call('getFollow', read);
    last = now;
    return now.state === 'current' || hasFailed(now) || needsLongWait(now) ? now : undefined;
  };
  const status = () => ({
    what: `follow ${name}${last ? ` (${last.state})` : ''}`,
    show: `n3xctl follow show ${name}`,
  });
  const line = () => (last ? followLine(last).trimEnd() : '');
  return pollWithProgress(context, context.deadline(UNLIMITED_WAIT_MS), status, check, {
    line,
    label: name,
    pauseMs: PAUSE_MS,
  });
}

/**
 * Returns the error for a follow that stopped short of its head commit, or undefined if it is current. A commit that
 * only waits may still be deployed, so that counts as a timeout.
 */
export function followFailure(view: FollowView, nowMs: number): CommandFailure | undefined {
  const { name, state, waitsOn, opening } = view;
  if (state === 'current') return undefined;
  const message = printable(view.message);
  const options = { details: { name, state, waitsOn }, hint: `see: n3xctl follow show ${name}` };
  if (hasFailed(view))
    return new CommandFailure(
      ERROR_CODES.driver,
      `follow ${name}${state === 'blocked' ? ' is blocked' : ''}: ${message}`,
      options,
    );
  // `opening` is the next period in which the deployment window is open.
  const next = waitsOn === 'window' && opening !== null ? `, which ${openingText(opening, nowMs)}` : '';
  const why = state === 'paused' ? `is paused: run \`n3xctl follow resume ${name}\`` : `waits: ${message}${next}`;
  return new CommandFailure(ERROR_CODES.timeout, `follow ${name} ${why}`, options);
}
