/**
 * The leader's work for one version of a follow. Everything that it remembers belongs to that version, so a new version or
 * a new leader begins with a fresh fetch. A commit thus never begins, or goes on after a wait, unless it has just been the head of the branch.
 */
import { type BackoffLimits, backoffDelay } from '../../base/backoff.ts';
import { dueLags, lagsOf } from '../../machine/follow/behind.ts';
import type { FollowControl } from '../../machine/follow/commands.ts';
import { isReplaceable, keyProblem, nextOf } from '../../machine/follow/next.ts';
import { inForce } from '../../machine/in-force.ts';
import { same } from '../../machine/state/difference.ts';
import { clip } from '../../machine/state/transaction.ts';
import { shortCommit } from '../../model/follow/branch.ts';
import {
  type Changing,
  FOLLOW_TEXT_MAX,
  type Follow,
  goesBack,
  hasBegun,
  isChanging,
  UNATTENDED_SINCE,
} from '../../model/follow/follow.ts';
import { isWithin, nextOpening } from '../../model/follow/window.ts';
import type { FetchedHead, FollowAction, FollowOutcome } from '../../ports/follow.ts';
import type { WholeTurn } from '../worker.ts';
import { afterRequest, headRefusal, refusal, setbackOf } from './judge.ts';

/** Between two entries about the cause of one trouble. Some messages of Git differ at each attempt. */
const NEW_CAUSE: BackoffLimits = [10_000, 3_600_000];

/** Begins and ends the actions of a follower. */
export interface Actions {
  begin(action: FollowAction): number;
  cancel(token: number): void;
}

/** The state and the clocks of one run. */
export type Now = Pick<WholeTurn, 'state' | 'nowMs' | 'wallMs'>;

/** An action that is repeated. Times are monotonic. */
interface Lane {
  token?: number | undefined;
  outcome?: FollowOutcome | undefined;
  attempts: number;
  notBeforeMs: number;
}

function newLane(): Lane {
  return { attempts: 0, notBeforeMs: Number.NEGATIVE_INFINITY };
}

/** It fetches in one lane. The other one plans the fetched head, or makes the next request. */
export class Follower {
  readonly follow: Follow;
  readonly #actions: Actions;
  readonly #fetch = newLane();
  #work = newLane();
  /** The commit that the lane of work is for. */
  #commit: string | undefined;
  /** Monotonic time since when the present request or gate has been open. */
  #sinceMs: number | undefined;
  /** Monotonic time of its first run. */
  #bornMs: number | undefined;

  constructor(follow: Follow, actions: Actions) {
    this.follow = follow;
    this.#actions = actions;
  }

  /** Takes the end of an action, if it is one of its own. */
  done(token: number, outcome: FollowOutcome, nowMs: number): void {
    const lane = [this.#fetch, this.#work].find((one) => one.token === token);
    if (lane === undefined) return;
    const intervalMs = this.follow.settings.intervalSeconds * 1000;
    lane.token = undefined;
    lane.outcome = outcome;
    lane.attempts += 1;
    const isSteady = lane === this.#fetch && outcome.type === 'fetched';
    // An evaluation is expensive, so it backs off further than the others.
    const longestMs = lane === this.#work && !hasBegun(this.follow) ? 15 * intervalMs : intervalMs;
    lane.notBeforeMs = nowMs + (isSteady ? intervalMs : backoffDelay(lane.attempts, [1000, longestMs]));
  }

  /** Ends its actions. */
  stop(): void {
    for (const { token } of [this.#fetch, this.#work]) if (token !== undefined) this.#actions.cancel(token);
  }

  /** Begins the actions that are due. Returns the step that the log needs, if any. */
  next(now: Now): FollowControl | undefined {
    const { follow } = this;
    this.#bornMs ??= now.nowMs;
    if (follow.paused) return undefined;
    if (!isChanging(follow) && lagsOf(now.state, follow).length < (follow.behind?.length ?? 0))
      return { type: 'advance' };
    if (isChanging(follow) && !isReplaceable(now.state, follow))
      return follow.trouble === undefined ? this.#ofChange(follow, now) : { type: 'trouble' };
    this.#repeat(this.#fetch, { type: 'fetch', follow }, now.nowMs);
    const fetched = this.#fetch.outcome;
    if (fetched === undefined) return undefined;
    if (fetched.type !== 'fetched') return this.#trouble(now, setbackOf(fetched)?.message ?? '');
    if (fetched.head.commit !== follow.head) return this.#ofNewHead(fetched.head, now);
    if (follow.trouble !== undefined) return { type: 'trouble' };
    return isChanging(follow) ? this.#ofChange(follow, now) : this.#ofLags(now);
  }

  #repeat(lane: Lane, action: FollowAction, nowMs: number): void {
    if (lane.token === undefined && nowMs >= lane.notBeforeMs) lane.token = this.#actions.begin(action);
  }

  /** The lane of work. What it has done for another commit no longer matters. */
  #workFor(commit: string | undefined): Lane {
    if (this.#commit === commit) return this.#work;
    if (this.#work.token !== undefined) this.#actions.cancel(this.#work.token);
    this.#commit = commit;
    this.#work = newLane();
    this.#sinceMs = undefined;
    return this.#work;
  }

  /** Only another cause is stored, so a server that is away for a day costs one entry. */
  #trouble({ state, nowMs }: Now, cause: string, commit?: string): FollowControl | undefined {
    const { trouble } = this.follow;
    const message = clip(cause, FOLLOW_TEXT_MAX);
    if (!inForce(state, UNATTENDED_SINCE)) return trouble === undefined ? { type: 'trouble', message } : undefined;
    const isEarly = nowMs - (this.#bornMs ?? nowMs) < backoffDelay((trouble?.changes ?? 0) + 1, NEW_CAUSE);
    const isTold = trouble !== undefined && (isEarly || trouble.message === message);
    return isTold ? undefined : { type: 'trouble', message, commit };
  }

  /** Lets hosts or a guest catch up. A guest needs a new plan of its commit. */
  #ofLags(now: Now): FollowControl | undefined {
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
    this.#repeat(lane, { type: 'plan', follow, commit }, now.nowMs);
    return undefined;
  }

  #ofNewHead(head: FetchedHead, now: Now): FollowControl | undefined {
    const { follow } = this;
    const { commit, subject } = head;
    const lane = this.#workFor(commit);
    const refused = headRefusal(follow, head);
    if (refused !== undefined) return refused;
    if (lane.outcome?.type === 'planned') return { type: 'plan', commit, subject, plan: lane.outcome.plan };
    const setback = lane.outcome && setbackOf(lane.outcome);
    if (setback?.retriable === false) return refusal(head, 'refused', setback.message);
    // The fetch works again, and the evaluation may take an hour.
    const isOver = follow.trouble !== undefined && follow.trouble.commit !== commit;
    if (isOver && inForce(now.state, UNATTENDED_SINCE)) return { type: 'trouble' };
    if (keyProblem(now.state, follow, now.wallMs) === undefined)
      this.#repeat(lane, { type: 'plan', follow, commit }, now.nowMs);
    const cause = setback && `commit ${shortCommit(commit)} cannot be planned yet: ${setback.message}`;
    return cause === undefined ? undefined : this.#trouble(now, cause, commit);
  }

  #ofChange(follow: Changing, { state, nowMs, wallMs }: Now): FollowControl | undefined {
    const { settings, change } = follow;
    const coming = settings.window && !goesBack(change) ? nextOpening(settings.window, wallMs) : undefined;
    const opening = isWithin(coming, wallMs) ? coming : undefined;
    if (!same(opening, change.opening)) return { type: 'window', opening };
    const lane = this.#workFor(change.commit);
    const next = nextOf(state, follow, wallMs);
    const isRequest = next.type === 'apply' || next.type === 'rollout';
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
    if (next.type !== 'wait') this.#repeat(lane, { type: next.type, follow }, nowMs);
    return undefined;
  }
}
