/** Decides how a follow reacts to a fetched head of its branch, and to the outcomes of its actions. */
import { ERROR_CODES, type ErrorBody } from '../../base/errors.ts';
import { type FollowControl, waitSchema } from '../../machine/follow/commands.ts';
import { clip } from '../../machine/state/transaction.ts';
import { shortCommit } from '../../model/follow/branch.ts';
import { FOLLOW_TEXT_MAX, type Follow, type NamedCommit, type Outcome } from '../../model/follow/follow.ts';
import type { FetchedHead, FollowOutcome } from '../../ports/follow.ts';

/**
 * Transient errors, which say nothing about the commit. A VM that is moving between hosts, for example, causes a
 * conflict.
 */
const TRANSIENT_CODES: ReadonlySet<unknown> = new Set([
  ERROR_CODES.conflict,
  ERROR_CODES.noQuorum,
  ERROR_CODES.timeout,
  ERROR_CODES.overloaded,
  ERROR_CODES.unreachable,
  ERROR_CODES.storage,
  ERROR_CODES.unauthenticated,
]);

/** A failed or refused action. */
export interface Setback {
  readonly message: string;
  readonly retriable: boolean;
}

function isTransient({ code, details }: ErrorBody): boolean {
  return TRANSIENT_CODES.has(details?.['errorCode'] ?? code);
}

/** Returns the failure or refusal in an outcome; undefined for a success. */
export function setbackOf(outcome: FollowOutcome): Setback | undefined {
  if (outcome.type === 'failed') return { ...outcome, message: clip(outcome.message, FOLLOW_TEXT_MAX) };
  if (outcome.type !== 'refused') return undefined;
  return { message: clip(outcome.error.message, FOLLOW_TEXT_MAX), retriable: isTransient(outcome.error) };
}

/** The step that refuses a commit. */
export function refusal(
  { commit, subject }: NamedCommit,
  result: Exclude<Outcome['result'], 'deployed' | 'returned' | 'replaced'>,
  message: string,
): FollowControl {
  return { type: 'refuse', commit, subject, result, message };
}

/** Returns the step that refuses a new head without evaluating it; undefined if it may be evaluated. */
export function headRefusal(follow: Follow, head: FetchedHead): FollowControl | undefined {
  const { name, settings, base = '', accepted, deployed, retries, outcomes } = follow;
  if (settings.signers !== undefined && !head.isSigned)
    return refusal(
      head,
      'unsigned',
      'none of the allowed signers has signed it: push a commit that one of them has signed with `git commit -S`',
    );
  if (!head.descends && accepted !== head.commit) {
    const remedy = `push a commit on top of that one, or accept the new history with \`n3xctl follow approve ${name}\``;
    return refusal(head, 'rewritten', `the history of the branch no longer contains ${shortCommit(base)}: ${remedy}`);
  }
  // `base` is the last commit whose deployment has begun. Refuse it as the head unless it was deployed and stayed so
  // (`returned` means rolled back), or a user has asked for another try (`retries`). The head can return to such a
  // commit, if somebody removes a refused commit on top of it.
  const last = outcomes.findLast(({ result }) => result === 'deployed' || result === 'returned');
  const hasFailed = head.commit === base && (deployed?.commit !== base || last?.result === 'returned') && !retries;
  return hasFailed
    ? refusal(head, 'refused', 'an earlier deployment of this commit failed or was interrupted')
    : undefined;
}

/**
 * Returns the step that follows a finished request. Undefined if the log already has its effect, or if it can be
 * retried.
 */
export function afterRequest(outcome: FollowOutcome): FollowControl | undefined {
  if (outcome.type === 'requested') return outcome.changed ? undefined : { type: 'skip' };
  const on = outcome.type === 'refused' ? waitSchema.safeParse(outcome.error.details?.['waitsFor']).data : undefined;
  if (on !== undefined) return { type: 'wait', on };
  const setback = setbackOf(outcome);
  return setback === undefined || setback.retriable ? undefined : { type: 'fail', message: setback.message };
}
