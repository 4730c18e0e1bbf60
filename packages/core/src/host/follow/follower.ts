/**
 * Drives one version of a follow on the leader. All its memory belongs to that version, so a new version or a new
 * leader starts with a fresh fetch. A commit therefore begins, or continues after a wait, only if it has just been the
 * head of the branch.
 *
 * A trouble is a temporary failure to fetch or evaluate. The step `trouble` records one, or clears it if it has no
 * message. A lag is a host or guest that has missed a deployed commit.
 */
import { type BackoffLimits, backoffDelay } from '../../base/backoff.ts';
import { dueLags, lagsOf } from '../../machine/follow/behind.ts';
import type { FollowControl } from '../../machine/follow/commands.ts';
import { isReplaceable, keyProblem, nextOf } from '../../machine/follow/next.ts';
import { same } from '../../machine/state/difference.ts';
import { clip } from '../../machine/state/transaction.ts';
import { shortCommit } from '../../model/follow/branch.ts';
import {
  type DeployingFollow,
  FOLLOW_TEXT_MAX,
  type Follow,
  goesBack,
  hasBegun,
  isChanging,
} from '../../model/follow/follow.ts';
import { isWithin, nextOpening } from '../../model/follow/window.ts';
import type { FetchedHead, FollowAction, FollowOutcome } from '../../ports/follow.ts';
import type { WholeTurn } from '../worker.ts';
import { afterRequest, headRefusal, refusal, setbackOf } from './judge.ts';

/**
 * Back-off between two log entries that update the cause of the same trouble. Some messages of Git differ at each
 * attempt.
 */
const NEW_CAUSE_BACKOFF: BackoffLimits = [10_000, 3_600_000];

/** Begins and ends the actions of a follower. */
export interface Actions {
  begin(action: FollowAction): number;
  cancel(token: number): void;
}

/** The state and the clocks of one run. */
export type Now = Pick<WholeTurn, 'state' | 'nowMs' | 'wallMs'>;

/** A slot for one action at a time, with its last outcome and its back-off. Times are monotonic. */
interface Lane {
  token?: number | undefined;
  outcome?: FollowOutcome | undefined;
  attempts: number;
  notBeforeMs: number;
}

function newLane(): Lane {
  return { attempts: 0, notBeforeMs: Number.NEGATIVE_INFINITY };
}

/** Runs two lanes. The fetch lane polls the branch. The work lane plans the fetched head, or sends the next request. */
export class Follower {
  readonly follow: Follow;
  readonly #actions: Actions;
  readonly #fetch = newLane();
  #work = newLane();
  /** The commit that the work lane is for. */
  #commit: string | undefined;
  /** Monotonic time at which the current request, or the wait for guests, began. */
  #sinceMs: number | undefined;
  /** Monotonic time of its first run. */
  #firstRunMs: number | undefined;

  constructor(follow: Follow, actions: Actions) {
    this.follow = follow;
    this.#actions = actions;
  }

  /** Records the outcome of an action, if this follower began it. */
  done(token: number, outcome: FollowOutcome, nowMs: number): void {
    const lane = [this.#fetch, this.#work].find((one) => one.token === token);
    if (lane === undefined) return;
    const intervalMs = this.follow.settings.intervalSeconds * 1000;
    lane.token = undefined;
    lane.outcome = outcome;
    lane.attempts += 1;
    const isSuccessfulFetch = lane === this.#fetch && outcome.type === 'fetched';
    // An evaluation is expensive, so it backs off further than the others.
    const longestMs = lane === this.#work && !hasBegun(this.follow) ? 15 * intervalMs : intervalMs;
    lane.notBeforeMs = nowMs + (isSuccessfulFetch ? intervalMs : backoffDelay(lane.attempts, [1000, longestMs]));
  }

  /** Ends its actions. */
  stop(): void {
    for (const { token } of [this.#fetch, this.#work]) if (token !== undefined) this.#actions.cancel(token);
  }

  /** Begins the actions that are due. Returns the step that the log needs, if any. */
  next(now: Now): FollowControl | undefined {
    const { follow } = this;
    this.#firstRunMs ??= now.nowMs;
    if (follow.paused) return undefined;
    // Some recorded lags no longer apply. `advance` drops them.
    if (!isChanging(follow) && lagsOf(now.state, follow).length < (follow.behind?.length ?? 0))
      return { type: 'advance' };
    // A commit is being deployed, and no new head can replace it now, so do not fetch.
    if (isChanging(follow) && !isReplaceable(now.state, follow))
      return follow.trouble === undefined ? this.#stepForChange(follow, now) : { type: 'trouble' };
    this.#beginIfDue(this.#fetch, { type: 'fetch', follow }, now.nowMs);
    const fetched = this.#fetch.outcome;
    if (fetched === undefined) return undefined;
    if (fetched.type !== 'fetched') return this.#troubleStep(now, setbackOf(fetched)?.message ?? '');
    if (fetched.head.commit !== follow.head) return this.#stepForNewHead(fetched.head, now);
    if (follow.trouble !== undefined) return { type: 'trouble' };
    return isChanging(follow) ? this.#stepForChange(follow, now) : this.#stepForLags(now);
  }

  /** Begins the action, unless the lane is busy or its back-off is not over. */
  #beginIfDue(lane: Lane, action: FollowAction, nowMs: number): void {
    if (lane.token === undefined && nowMs >= lane.notBeforeMs) lane.token = this.#actions.begin(action);
  }

  /** Returns the work lane for a commit. If the lane was for another commit, it is cancelled and reset. */
  #workFor(commit: string | undefined): Lane {
    if (this.#commit === commit) return this.#work;
    if (this.#work.token !== undefined) this.#actions.cancel(this.#work.token);
    this.#commit = commit;
    this.#work = newLane();
    this.#sinceMs = undefined;
    return this.#work;
  }

  /**
   * Returns the step that records a trouble, unless its cause is already stored or was updated too recently. So a Git
   * server that is down for a day costs one log entry.
   */
  #troubleStep({ nowMs }: Now, cause: string, commit?: string): FollowControl | undefined {
    const { trouble } = this.follow;
    const message = clip(cause, FOLLOW_TEXT_MAX);
    const isEarly = nowMs - (this.#firstRunMs ?? nowMs) < backoffDelay((trouble?.changes ?? 0) + 1, NEW_CAUSE_BACKOFF);
    const isRecorded = trouble !== undefined && (isEarly || trouble.message === message);
    return isRecorded ? undefined : { type: 'trouble', message, commit };
  }

  /** Returns the step that lets lagging hosts or a lagging guest catch up. A guest needs a new plan of its commit. */
  #stepForLags(now: Now): FollowControl | undefined {
    const { follow } = this;
    const due = dueLags(now.state, follow, now.wallMs);
    const commit = due[0]?.commit;
    const lane = this.#workFor(commit);
    if (commit === undefined || keyProblem(now.state, follow, now.wallMs) !== undefined) return undefined;
    const hosts = due.flatMap(({ kind, name }) => (kind === 'host' ? name : []));
    if (hosts.length > 0) return { type: 'catchUp', plan: { hosts, collections: [], steps: [] } };
    if (lane.outcome?.type === 'planned') return { type: 'catchUp', plan: lane.outcome.plan };
    const setback = lane.outcome && setbackOf(lane.outcome);
    if (setback?.retriable === false) return { type: 'fail', message: setback.message };
    this.#beginIfDue(lane, { type: 'plan', follow, commit }, now.nowMs);
    return undefined;
  }

  /** Plans a newly fetched head, and returns the step that records its plan, its refusal or a trouble. */
  #stepForNewHead(head: FetchedHead, now: Now): FollowControl | undefined {
    const { follow } = this;
    const { commit, subject } = head;
    const lane = this.#workFor(commit);
    const refused = headRefusal(follow, head);
    if (refused !== undefined) return refused;
    if (lane.outcome?.type === 'planned') return { type: 'plan', commit, subject, plan: lane.outcome.plan };
    const setback = lane.outcome && setbackOf(lane.outcome);
    if (setback?.retriable === false) return refusal(head, 'refused', setback.message);
    // Clear an earlier trouble now: the fetch works again, and the evaluation may take an hour.
    const isTroubleOver = follow.trouble !== undefined && follow.trouble.commit !== commit;
    if (isTroubleOver) return { type: 'trouble' };
    if (keyProblem(now.state, follow, now.wallMs) === undefined)
      this.#beginIfDue(lane, { type: 'plan', follow, commit }, now.nowMs);
    const cause = setback && `commit ${shortCommit(commit)} cannot be planned yet: ${setback.message}`;
    return cause === undefined ? undefined : this.#troubleStep(now, cause, commit);
  }

  /**
   * Advances the commit that is being deployed: tracks the window, sends the next request, and fails a step that takes
   * too long.
   */
  #stepForChange(follow: DeployingFollow, { state, nowMs, wallMs }: Now): FollowControl | undefined {
    const { settings, change } = follow;
    const nextWindow = settings.window && !goesBack(change) ? nextOpening(settings.window, wallMs) : undefined;
    const opening = isWithin(nextWindow, wallMs) ? nextWindow : undefined;
    if (!same(opening, change.opening)) return { type: 'window', opening };
    const lane = this.#workFor(change.commit);
    const next = nextOf(state, follow, wallMs);
    const isRequest = next.type === 'apply' || next.type === 'rollout';
    // Only requests and waits for guests have a time limit.
    if (!isRequest && (next.type !== 'wait' || next.on !== 'guests')) {
      this.#sinceMs = undefined;
      return next.type === 'wait' ? undefined : { type: 'advance' };
    }
    const step = lane.outcome && afterRequest(lane.outcome);
    if (step !== undefined) return step;
    this.#sinceMs ??= nowMs;
    if (nowMs - this.#sinceMs >= settings.stepSeconds * 1000) {
      const why =
        next.type === 'wait'
          ? next.message
          : ((lane.outcome && setbackOf(lane.outcome)?.message) ?? 'its request got no answer');
      return {
        type: 'fail',
        message: clip(`a step took longer than ${settings.stepSeconds} s: ${why}`, FOLLOW_TEXT_MAX),
      };
    }
    if (next.type !== 'wait') this.#beginIfDue(lane, { type: next.type, follow }, nowMs);
    return undefined;
  }
}
