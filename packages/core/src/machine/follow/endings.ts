/**
 * Ends the change of a follow (the deployment of one commit), and records its outcome: deployed, rolled back, replaced
 * or refused.
 *
 * A "lag" is a host or guest that the commit has not reached. A "stray" is an object that still has the declaration of
 * a failed or replaced commit.
 */
import { firstFew } from '../../base/first-few.ts';
import { shortCommit } from '../../model/follow/branch.ts';
import {
  type CommitPlan,
  type DeployingFollow,
  FOLLOW_TEXT_MAX,
  type Follow,
  hasBegun,
  isAmong,
  isChanging,
  OUTCOMES_MAX,
  type Outcome,
} from '../../model/follow/follow.ts';
import { ROLLOUT_HOSTS_MAX } from '../../model/rollout/rollout.ts';
import { declarables, findDeclarable, referenceText } from '../collection/members.ts';
import { hostsOf } from '../rollout/guard.ts';
import { applyRolloutAction } from '../rollout/rollout.ts';
import { clip, type Transaction } from '../state/transaction.ts';
import { lagsAfter, lagsOf, withLags } from './behind.ts';
import { withStrays } from './change.ts';
import { rolloutOf } from './next.ts';

/** The subject of an event about a follow. */
export function aboutFollow({ name }: Pick<Follow, 'name'>): { kind: 'follow'; name: string } {
  return { kind: 'follow', name };
}

/** Maximum number of objects that a message names. */
const NAMED_MAX = 4;

/** The reason of the event and the wording for each outcome. `returned` means rolled back. */
const ENDINGS = {
  deployed: ['Deployed', 'is deployed'],
  returned: ['RolledBack', 'has failed, and was rolled back'],
  replaced: ['Replaced', 'was replaced'],
  unsigned: ['Refused', 'is refused'],
  rewritten: ['Refused', 'is refused'],
  refused: ['Refused', 'is refused'],
} as const;

/** What became of a commit, in one line. */
export function outcomeText({ commit, result, message, partial }: Omit<Outcome, 'atMs'>): string {
  const ending = partial && result === 'returned' ? 'has failed, and stopped there' : ENDINGS[result][1];
  return `commit ${shortCommit(commit)} ${ending}${message && `: ${message}`}`;
}

/** Emits the event for an outcome, and returns the follow with its change cleared and the outcome recorded. */
export function endChange(tx: Transaction, follow: Follow, outcome: Omit<Outcome, 'atMs'>): Follow {
  const { commit, subject, result, message, partial } = outcome;
  const isHarmless = result === 'deployed' || result === 'replaced';
  tx.event(aboutFollow(follow), ENDINGS[result][0], outcomeText(outcome), isHarmless ? 'info' : 'error');
  const last = { commit, subject, result, message: clip(message, FOLLOW_TEXT_MAX), partial, atMs: tx.atMs };
  const notes = hasBegun(follow) ? follow.change?.notes : undefined;
  const noted = notes === undefined ? follow.noted : { commit, notes, atMs: tx.atMs };
  return { ...follow, noted, change: undefined, outcomes: [...follow.outcomes, last].slice(-OUTCOMES_MAX) };
}

/** Aborts the rollout of a change, if it is not over. Hosts keep the systems that they have. */
export function abortRollout(tx: Transaction, { change }: Follow): void {
  const name = change && rolloutOf(tx.state, change)?.name;
  if (name !== undefined) applyRolloutAction(tx, { name, action: 'abort' });
}

/** Returns the follow's list of hosts, updated for the hosts that now run the system of its change. */
function hostsAfter({ state }: Transaction, { hosts, change }: DeployingFollow, isDeployed: boolean): Follow['hosts'] {
  const rollout = rolloutOf(state, change);
  const byId = new Map(hosts.filter(({ hostId }) => state.host(hostId)).map((one) => [one.hostId, one]));
  for (const { hostId, step, from, to, back } of rollout === undefined ? [] : hostsOf(state, rollout)) {
    // During a rollback (`back`), `from` is the system of the commit.
    const system = back === true ? from : to;
    const hasSystem = step === 'updated' || (step === 'unchanged' && isDeployed);
    if (hasSystem && system !== undefined) byId.set(hostId, { hostId, commit: change.commit, system });
  }
  return [...byId.values()].sort((a, b) => a.hostId - b.hostId).slice(-ROLLOUT_HOSTS_MAX);
}

/** Returns the collections with the hash of each object's settings as they were applied. */
function withDigests({ state }: Transaction, collections: CommitPlan['collections']): CommitPlan['collections'] {
  return collections.map(({ name, objects }) => ({
    name,
    objects: objects.map((one) => ({ ...one, digest: findDeclarable(state, one)?.collection?.digest })),
  }));
}

/** The objects that a change has been applied to. */
function appliedItems({ change }: DeployingFollow) {
  return change.steps.slice(0, change.applied).flatMap(({ items }) => items);
}

/**
 * Ends a change that only brought lagging hosts or guests up to date, and returns the follow. The recorded outcome of
 * the commit is not changed.
 */
export function endCatchUp(tx: Transaction, follow: DeployingFollow, failure?: string): Follow {
  const { commit, hosts: names, steps } = follow.change;
  const hosts = hostsAfter(tx, follow, hasBegun(follow));
  const tried = [...names.map((name) => ({ kind: 'host', name })), ...steps.flatMap(({ items }) => items)];
  const after = { ...withStrays(follow, failure === undefined ? appliedItems(follow) : []), hosts, change: undefined };
  const marked = (follow.behind ?? []).map((one) =>
    failure !== undefined && isAmong(tried, one) ? { ...one, failure: clip(failure, FOLLOW_TEXT_MAX) } : one,
  );
  const lags = lagsOf(tx.state, withLags(after, marked));
  const done = tried.filter((one) => !isAmong(lags, one)).map(({ kind, name }) => `${kind} ${name}`);
  const short = `commit ${shortCommit(commit)}`;
  if (done.length > 0) tx.event(aboutFollow(follow), 'CaughtUp', `${short} has reached ${firstFew(done, NAMED_MAX)}`);
  if (failure !== undefined) tx.event(aboutFollow(follow), 'NotCaughtUp', `${short}: ${failure}`, 'error');
  return withLags(after, lags);
}

/** Ends a successful change, and returns the follow. Hosts and guests that the commit has not reached are reported. */
export function deployed(tx: Transaction, follow: DeployingFollow): Follow {
  const { commit, subject, collections, leftover, catchesUp } = follow.change;
  if (catchesUp) return endCatchUp(tx, follow);
  const inUse = new Set(
    [...collections, ...declarables(tx.state).flatMap((one) => one.collection ?? [])].map(({ name }) => name),
  );
  const after: DeployingFollow = {
    ...follow,
    deployed: { commit, subject, collections: withDigests(tx, collections), atMs: tx.atMs },
    hosts: hostsAfter(tx, follow, true),
    strays: [],
    collections: follow.collections.filter((name) => inUse.has(name)),
    behindSinceMs: undefined,
    failed: follow.change.held && follow.failed?.filter((one) => isAmong(follow.change.held, one)),
  };
  const outcome = { commit, subject, result: 'deployed', message: leftover?.message ?? '' } as const;
  const lags = lagsAfter(tx, after);
  const names = lags.map(({ kind, name }) => `${kind} ${name}`);
  const message = `it has left behind ${firstFew(names, NAMED_MAX)}`;
  const isPartial = lags.length > 0 && leftover === undefined;
  return endChange(tx, withLags(after, lags), isPartial ? { ...outcome, message, partial: true } : outcome);
}

/**
 * Returns extra sentences for the message of a failed commit: where the commit remains, and what it has not reached.
 */
function partialRollbackText({ state }: Transaction, follow: DeployingFollow): string {
  const { change } = follow;
  const rollout = rolloutOf(state, change);
  const hosts = (step: string) =>
    (rollout ? hostsOf(state, rollout) : []).flatMap((one) =>
      one.step === step && !one.back ? `host ${one.host}` : [],
    );
  const stray = follow.strays.filter(({ commit }) => commit === change.commit);
  const kept = [...hosts('updated'), ...stray.filter(({ isStopped }) => !isStopped).map(referenceText)];
  const rest = change.steps.slice(change.applied).flatMap(({ items }) => items);
  const unreached = [...hosts('skipped'), ...rest.map(referenceText)];
  return [
    change.takesBack === 'hosts' &&
      hosts('updated').length === 0 &&
      rollout?.state === 'aborted' &&
      'The hosts were rolled back',
    kept.length > 0 && `The commit stays on ${firstFew(kept, NAMED_MAX)}`,
    unreached.length > 0 && `The commit has not reached ${firstFew(unreached, NAMED_MAX)}`,
  ]
    .flatMap((one) => (one ? `. ${one}` : []))
    .join('');
}

/** Ends a failed change after all or part of it was rolled back, and returns the follow. */
export function endRolledBack(tx: Transaction, follow: DeployingFollow): Follow {
  const { change } = follow;
  if (change.catchesUp) return endCatchUp(tx, follow, change.failure);
  const rollout = rolloutOf(tx.state, change);
  // `takesBack` is set if only a part is rolled back: what has `failed`, or the `hosts` too. If only a failed guest was
  // rolled back, the hosts have finished their update.
  const areHostsDone = change.takesBack === 'failed' && (rollout === undefined || rollout.state === 'done');
  const hosts = hostsAfter(tx, follow, areHostsDone);
  const shouldBeRolledBack = (back: true | undefined) => back === true || change.takesBack !== 'failed';
  const stuck =
    rollout && hostsOf(tx.state, rollout).find(({ step, back }) => step === 'updated' && shouldBeRolledBack(back));
  const leftoverText = change.leftover?.message ?? (stuck && `host ${stuck.host} still runs its system`);
  const rest = change.takesBack === undefined ? '' : partialRollbackText(tx, follow);
  const message = `${change.failure}${rest}${leftoverText === undefined ? '' : `. Not everything was rolled back: ${leftoverText}`}`;
  const after = { ...follow, hosts };
  const lags = areHostsDone ? lagsAfter(tx, after) : lagsOf(tx.state, after);
  const partial = change.takesBack && true;
  return endChange(tx, withLags(after, lags), { ...change, result: 'returned', message, partial });
}

/**
 * Abandons the follow's waiting change, if it has one, and returns the follow. What the change has already done is not
 * rolled back.
 */
export function endReplaced(tx: Transaction, follow: Follow, why: string): Follow {
  if (!isChanging(follow)) return follow;
  const { change } = follow;
  const hosts = hostsAfter(tx, follow, false);
  abortRollout(tx, follow);
  if (change.catchesUp) return endCatchUp(tx, follow);
  const message = hasBegun(follow) ? `its deployment had begun, and ${why}` : why;
  return endChange(
    tx,
    { ...withStrays(follow, appliedItems(follow)), hosts },
    { ...change, result: 'replaced', message },
  );
}
