/** Polls a rollout until it needs a user or is over. */
import type { RolloutDetail, RolloutHostView } from '@n3x/core/api/rollout-routes';
import { ERROR_CODES } from '@n3x/core/base/errors';
import type { Context } from '../invocation/context.ts';
import { CommandFailure } from '../output/error-report.ts';
import { stepsText } from '../output/rollout-text.ts';
import { startProgress } from '../terminal/progress.ts';
import { poll } from './poll.ts';

/** Time between two checks, in ms. A host takes at least seconds for each step. */
const PAUSE_MS = 1_000;
/**
 * The default time limit in ms of a wait, which is practically unlimited. Rollouts take as long as their hosts need.
 */
export const UNLIMITED_WAIT_MS = 366 * 86_400_000;

/** What is waited for. */
interface RolloutWait {
  readonly until: (rollout: RolloutDetail) => boolean;
  /** Called with each new state, beginning with the first. */
  readonly onChange?: (rollout: RolloutDetail, before: RolloutDetail | undefined) => Promise<void>;
}

/** What the progress line says. */
function progressText({ name, state, waitsFor, ...rollout }: RolloutDetail): string {
  return `${name}: ${state}, ${stepsText(rollout)}${waitsFor === '' ? '' : `; ${waitsFor}`}`;
}

/** Whether users see a difference between two states. */
function differs(before: RolloutDetail, now: RolloutDetail): boolean {
  return now.modifiedIndex !== before.modifiedIndex || changedHosts(before, now).length > 0;
}

/** The hosts whose step has changed since `before`. */
export function changedHosts(before: RolloutDetail | undefined, now: RolloutDetail): RolloutHostView[] {
  const known = new Map(before?.hosts.map((one) => [one.hostId, one]));
  return now.hosts.filter(({ hostId, step, sinceMs }) => {
    const earlier = known.get(hostId);
    return earlier?.step !== step || earlier.sinceMs !== sinceMs;
  });
}

/** Polls a rollout until a condition holds, and gives its last state. Rejects with `CommandFailure` when time is up. */
export async function followRollout(
  context: Context,
  name: string,
  { until, onChange }: RolloutWait,
): Promise<RolloutDetail> {
  const deadline = context.deadline(UNLIMITED_WAIT_MS);
  const showProgress = () => startProgress(context.terminal.stderr, context.hidesProgress);
  let progress = showProgress();
  let last: RolloutDetail | undefined;
  const check = async (): Promise<RolloutDetail | undefined> => {
    const {
      index: _index,
      stale: _stale,
      ...now
    } = await context.call('getRollout', { signal: context.terminal.interrupted, params: { name } });
    const before = last;
    last = now;
    if (before !== undefined && before.createdIndex !== now.createdIndex) {
      throw new CommandFailure(ERROR_CODES.conflict, `rollout ${name} was replaced by another one with the same name`);
    }
    if (onChange !== undefined && (before === undefined || differs(before, now))) {
      // Remove the progress line while `onChange` prints.
      progress.stop();
      await onChange(now, before);
      progress = showProgress();
    }
    progress.update(progressText(now));
    return until(now) ? now : undefined;
  };
  try {
    return await poll(context, {
      deadline,
      check,
      pauseMs: PAUSE_MS,
      onRetry: (text) => progress.update(`${name}: ${text}`),
      waitStatus: () => ({
        what: `rollout ${name}${last === undefined ? '' : ` (${last.state}, ${stepsText(last)})`}`,
        show: `n3xctl rollout status ${name}`,
      }),
    });
  } finally {
    progress.stop();
  }
}

/**
 * Returns the error for a finished wait, or undefined if all went well. `initialState` is the rollout's state when the wait
 * began. If it was already being aborted then, success means that the hosts are back on their previous systems.
 */
export function rolloutFailure(initialState: RolloutDetail['state'], last: RolloutDetail): CommandFailure | undefined {
  const { name, hosts, state } = last;
  const wasAborted = initialState === 'stopping' || initialState === 'returning' || initialState === 'aborted';
  // Whether a host counts as a failure. `back` marks a host that an abort rolls back, and `ill` one that did not stay
  // healthy after its update. After an abort, a host fails if it should have rolled back and has not. Otherwise it
  // fails if its update failed, if it returned to its previous system unasked, or if it became unhealthy.
  const hasFailed = ({ step, back, ill }: RolloutHostView) => {
    if (wasAborted) return back === true && (step === 'updated' || step === 'skipped');
    return step === 'failed' || (back !== true && (step === 'returned' || ill === true));
  };
  const failedHosts = hosts.filter(hasFailed);
  const details = { name, state, hosts: failedHosts.map(({ host, step, message }) => ({ host, step, message })) };
  const fail = (text: string) => new CommandFailure(ERROR_CODES.driver, `rollout ${name} ${text}`, { details });
  if (state === 'paused') return fail(`is paused: ${last.message}`);
  if (state === 'aborted' && !wasAborted) return fail(`was aborted: ${last.message}`);
  if (failedHosts.length === 0) return undefined;
  const count = failedHosts.length === 1 ? '1 host' : `${failedHosts.length} hosts`;
  if (wasAborted) return fail(`is over, and ${count} did not roll back`);
  const isUnhealthy = failedHosts.some(({ ill }) => ill === true);
  return fail(`is over, and ${count} did not ${isUnhealthy ? 'stay healthy with' : 'take'} the new system`);
}
