/**
 * Applies `followControl`, by which the leader drives a follow's deployment step by step, and the hosts' reports of
 * their systems. Each step is checked again against the state, whatever the leader believed.
 *
 * A "change" is the deployment of one commit. A "lag" is a host or guest that a commit has not reached.
 */
import { ERROR_CODES } from '../../base/errors.ts';
import { firstFew } from '../../base/first-few.ts';
import { commitRef, shortCommit } from '../../model/follow/branch.ts';
import {
  type Change,
  type CommitPlan,
  type DeployingFollow,
  type Follow,
  hasBegun,
  isAmong,
  isChanging,
  type NamedCommit,
} from '../../model/follow/follow.ts';
import { referenceText } from '../collection/members.ts';
import { isWindowOpen } from '../rollout/followed.ts';
import { hostsOf } from '../rollout/guard.ts';
import { applyRolloutAction } from '../rollout/rollout.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, unchanged, type Verdict } from '../verdict.ts';
import { dueLags, lagsOf, withLags } from './behind.ts';
import { advancedPastStep, changed, withSplitStep } from './change.ts';
import type { FollowCommand, FollowControl } from './commands.ts';
import { aboutFollow, deployed, endChange, endReplaced, endRolledBack } from './endings.ts';
import { fail, rollBackHosts } from './failure.ts';
import { isReplaceable, nextOf, rolloutOf } from './next.ts';
import { noteSeverity } from './note-severity.ts';
import { unwellIn } from './sparing.ts';

type ControlOf<T extends FollowControl['type']> = Extract<FollowControl, { type: T }>;

/** The refusal of a step or request that comes too late. */
export function outdatedRefusal(name: string): Verdict {
  return no(ERROR_CODES.conflict, `follow ${name} has changed in the meantime`, { name });
}

function plannedChange(tx: Transaction, follow: Follow, { commit, subject }: NamedCommit, plan: CommitPlan): Change {
  return {
    ...plan,
    commit,
    subject,
    flake: commitRef(follow.settings.flake, commit),
    sinceMs: tx.atMs,
    phase: 'planned',
    applied: 0,
    undo: [],
  };
}

/**
 * Handles a new head of the branch, which is planned or refused. It replaces a commit that is only waiting. Undefined
 * if the follow cannot accept the head now.
 */
function withHead(tx: Transaction, follow: Follow, step: ControlOf<'refuse' | 'plan'>): Follow | undefined {
  const { commit, subject } = step;
  if (follow.paused || !isReplaceable(tx.state, follow) || follow.head === commit) return undefined;
  const cleared = endReplaced(tx, follow, `the branch has moved on to ${shortCommit(commit)}`);
  const behindSinceMs = follow.behindSinceMs ?? tx.atMs;
  const next = { ...cleared, head: commit, trouble: undefined, behindSinceMs };
  if (step.type === 'refuse') return endChange(tx, next, step);
  tx.event(aboutFollow(follow), 'Planned', `commit ${shortCommit(commit)}: ${subject}`);
  for (const note of step.plan.notes ?? []) {
    const message = `commit ${shortCommit(commit)}, ${referenceText(note)}: ${note.message}`;
    tx.event(aboutFollow(follow), 'Noted', message, noteSeverity(tx.state, note));
  }
  return { ...next, change: plannedChange(tx, follow, step, step.plan) };
}

/**
 * Starts a change with only the part of a plan that concerns the hosts or the guest that can catch up. Manual changes
 * to other objects are left alone.
 */
function catchUp(tx: Transaction, follow: Follow, { plan }: ControlOf<'catchUp'>): Follow | undefined {
  const due = dueLags(tx.state, follow, tx.atMs);
  const known = [follow.deployed, ...follow.outcomes].find((one) => one?.commit === follow.base);
  const named = { commit: follow.base ?? '', subject: known?.subject ?? '' };
  if (due.length === 0) return undefined;
  const steps = plan.steps
    .map((step) => ({ ...step, items: step.items.filter((one) => one.action === 'change' && isAmong(due, one)) }))
    .filter(({ items }) => items.length > 0);
  const catchUpPlan = {
    collections: [],
    hosts: plan.hosts.filter((name) => isAmong(due, { kind: 'host', name })),
    steps,
    builds: plan.builds?.filter(({ guest }) => isAmong(due, guest)),
  };
  const names = due.map(({ kind, name }) => `${kind} ${name}`);
  tx.event(aboutFollow(follow), 'Planned', `commit ${shortCommit(named.commit)} goes to ${firstFew(names, 4)}`);
  const lags = (follow.behind ?? []).map((one) =>
    due.includes(one) ? { ...one, tried: { times: (one.tried?.times ?? 0) + 1, atMs: tx.atMs } } : one,
  );
  return { ...withLags(follow, lags), change: { ...plannedChange(tx, follow, named, catchUpPlan), catchesUp: true } };
}

/** Handles a step of the leader while no deployment is in progress. */
function whileIdle(tx: Transaction, follow: Follow, step: FollowControl): Follow | undefined {
  if (step.type === 'catchUp') return catchUp(tx, follow, step);
  const lags = lagsOf(tx.state, follow);
  if (step.type === 'advance') return lags.length === (follow.behind?.length ?? 0) ? undefined : withLags(follow, lags);
  const due = dueLags(tx.state, follow, tx.atMs);
  if (step.type !== 'fail' || due.length === 0) return undefined;
  return withLags(
    follow,
    lags.map((one) => (due.includes(one) ? { ...one, failure: step.message } : one)),
  );
}

/** Records or clears a problem with fetching or evaluating the branch. */
function withTrouble(tx: Transaction, follow: Follow, { message, commit }: ControlOf<'trouble'>): Follow | undefined {
  const { trouble } = follow;
  if (message === undefined) {
    if (trouble !== undefined) tx.event(aboutFollow(follow), 'Unblocked', 'it no longer waits for its branch');
    return trouble && { ...follow, trouble: undefined };
  }
  tx.event(aboutFollow(follow), 'NotFetched', message, 'warning');
  // `changes` counts how often the cause has changed.
  const changes = trouble && (trouble.changes ?? 0) + 1;
  return { ...follow, trouble: { message, commit, changes, sinceMs: trouble?.sinceMs ?? tx.atMs } };
}

/** Begins a planned change. Undefined if the change would interrupt hosts or guests while the window is closed. */
function begin(tx: Transaction, follow: DeployingFollow): Follow | undefined {
  const { commit, collections, steps } = follow.change;
  const rollout = rolloutOf(tx.state, follow.change);
  const reboots = rollout && hostsOf(tx.state, rollout).some(({ step, way }) => step === 'ready' && way === 'reboot');
  if ((reboots || steps.some(({ interrupts }) => interrupts)) && !isWindowOpen(follow, tx.atMs)) return undefined;
  if (rollout !== undefined) applyRolloutAction(tx, { name: rollout.name, action: 'start' });
  tx.event(aboutFollow(follow), 'Started', `commit ${shortCommit(commit)}`);
  const begun = changed(follow, {
    phase: rollout === undefined ? 'steps' : 'hosts',
    unwell: unwellIn(tx.state, steps),
  });
  return {
    ...withLags(begun, lagsOf(tx.state, follow)),
    base: commit,
    accepted: undefined,
    retries: undefined,
    collections: [...new Set([...follow.collections, ...collections.map(({ name }) => name)])].sort(),
  };
}

/** Makes the move that is next for a change. Undefined if it must wait, or needs a request. */
function advance(tx: Transaction, follow: DeployingFollow): Follow | undefined {
  const next = nextOf(tx.state, follow, tx.atMs);
  switch (next.type) {
    case 'replan':
      return changed(follow, { rollout: undefined });
    case 'begin':
      return begin(tx, follow);
    case 'goOn':
      return changed(follow, { wasPaused: undefined });
    case 'hostsDone':
      return changed(follow, { phase: 'steps' });
    case 'passed':
      return changed(follow, { gate: undefined });
    case 'stepsDone':
      return follow.change.phase === 'steps' ? deployed(tx, follow) : rollBackHosts(tx, follow);
    case 'returned':
      return endRolledBack(tx, follow);
    case 'fail':
      return fail(tx, follow, next.message);
    default:
      return undefined;
  }
}

/**
 * Makes the next step wait for the window or for an approval, or splits it so that its guests restart one at a time. An
 * earlier approval is withdrawn, because its user has not seen the new deletion.
 */
function waitFor(follow: DeployingFollow, { on }: ControlOf<'wait'>): Follow | undefined {
  const { phase, steps, applied, approved } = follow.change;
  if (on === 'turns') return withSplitStep(follow);
  if (phase !== 'steps') return undefined;
  const mark = on === 'window' ? { interrupts: true } : { deletes: true };
  return changed(follow, {
    steps: steps.map((step, at) => (at === applied ? { ...step, ...mark } : step)),
    approved: on === 'approval' ? undefined : approved,
  });
}

/** Returns the follow after a step of the leader, or undefined if the step does not apply in this state. */
function applyControlStep(tx: Transaction, follow: Follow, step: FollowControl): Follow | undefined {
  if (step.type === 'refuse' || step.type === 'plan') return withHead(tx, follow, step);
  if (step.type === 'trouble') return withTrouble(tx, follow, step);
  if (!isChanging(follow)) return whileIdle(tx, follow, step);
  const next = nextOf(tx.state, follow, tx.atMs);
  switch (step.type) {
    case 'catchUp':
      return undefined;
    case 'window':
      return changed(follow, { opening: step.opening });
    case 'advance':
      return advance(tx, follow);
    case 'skip':
      return next.type === 'apply' ? advancedPastStep(follow) : undefined;
    case 'wait':
      return next.type === 'apply' ? waitFor(follow, step) : undefined;
    case 'fail': {
      // The leader can report only a refused request, or guests that took too long.
      const canFail =
        next.type === 'apply' || next.type === 'rollout' || (next.type === 'wait' && next.on === 'guests');
      return canFail ? fail(tx, follow, step.message) : undefined;
    }
  }
}

/**
 * Applies `followControl`. Refused if the follow has changed since the leader saw it, or if the step does not apply.
 */
export function applyFollowControl(tx: Transaction, { name, seen, step }: FollowCommand<'followControl'>): Verdict {
  const follow = tx.state.table('follow').get(name);
  const next = follow?.modifiedIndex === seen ? applyControlStep(tx, follow, step) : undefined;
  if (next === undefined) return outdatedRefusal(name);
  tx.put(next);
  return done();
}

/**
 * Applies `followSystem`: records in `runs` that a host runs another system than the one that the follow has deployed.
 */
export function applyFollowSystem(tx: Transaction, { name, hostId, system }: FollowCommand<'followSystem'>): Verdict {
  const follow = tx.state.table('follow').get(name);
  const known = follow?.hosts.find((one) => one.hostId === hostId);
  if (follow === undefined || known === undefined || hasBegun(follow) || (known.runs ?? known.system) === system)
    return unchanged();
  const runs = system === known.system ? undefined : system;
  tx.put({ ...follow, hosts: follow.hosts.map((one) => (one === known ? { ...one, runs } : one)) });
  return done();
}
