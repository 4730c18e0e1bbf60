/** The ways in which the change of a follow ends, and what the follow remembers of it. */
import { firstFew } from '../../base/first-few.ts';
import { shortCommit } from '../../model/follow/branch.ts';
import {
  type Changing,
  type CommitPlan,
  FOLLOW_TEXT_MAX,
  type Follow,
  hasBegun,
  isAmong,
  isChanging,
  OUTCOMES_MAX,
  type Outcome,
  UNATTENDED_SINCE,
} from '../../model/follow/follow.ts';
import { ROLLOUT_HOSTS_MAX } from '../../model/rollout/rollout.ts';
import { declarables, findDeclarable, referenceText } from '../collection/members.ts';
import { inForce } from '../in-force.ts';
import { hostsOf, listed } from '../rollout/guard.ts';
import { setRollout } from '../rollout/rollout.ts';
import { clip, type Transaction } from '../state/transaction.ts';
import { lagsAfter, lagsOf, withLags } from './behind.ts';
import { withStrays } from './change.ts';
import { rolloutOf } from './next.ts';

/** The subject of an event about a follow. */
export function aboutFollow({ name }: Pick<Follow, 'name'>): { kind: 'follow'; name: string } {
  return { kind: 'follow', name };
}

/** Maximum number of objects that a message names. */
const NAMED = 4;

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

/** The follow without a change, and with one more outcome. */
export function ended(tx: Transaction, follow: Follow, outcome: Omit<Outcome, 'atMs'>): Follow {
  const { commit, subject, result, message, partial } = outcome;
  const isWell = result === 'deployed' || result === 'replaced';
  tx.event(aboutFollow(follow), ENDINGS[result][0], outcomeText(outcome), isWell ? 'info' : 'error');
  const last = { commit, subject, result, message: clip(message, FOLLOW_TEXT_MAX), partial, atMs: tx.atMs };
  const notes = hasBegun(follow) ? follow.change?.notes : undefined;
  const noted = notes === undefined ? follow.noted : { commit, notes, atMs: tx.atMs };
  return { ...follow, noted, change: undefined, outcomes: [...follow.outcomes, last].slice(-OUTCOMES_MAX) };
}

/** Aborts the rollout of a change, if it is not over. Hosts keep the systems that they have. */
export function abortRollout(tx: Transaction, { change }: Follow): void {
  const name = change && rolloutOf(tx.state, change)?.name;
  if (name !== undefined) setRollout(tx, { name, action: 'abort' });
}

/** The hosts of a follow, with those that have the system of its change now. */
function hostsAfter({ state }: Transaction, { hosts, change }: Changing, isDeployed: boolean): Follow['hosts'] {
  const rollout = rolloutOf(state, change);
  const byId = new Map(hosts.filter(({ hostId }) => state.host(hostId)).map((one) => [one.hostId, one]));
  for (const { hostId, step, from, to, back } of rollout === undefined ? [] : hostsOf(state, rollout)) {
    // On the way back, `from` is the system of the commit.
    const system = back === true ? from : to;
    const hasIt = step === 'updated' || (step === 'unchanged' && isDeployed);
    if (hasIt && system !== undefined) byId.set(hostId, { hostId, commit: change.commit, system });
  }
  return [...byId.values()].sort((a, b) => a.hostId - b.hostId).slice(-ROLLOUT_HOSTS_MAX);
}

function withDigests({ state }: Transaction, collections: CommitPlan['collections']): CommitPlan['collections'] {
  return collections.map(({ name, objects }) => ({
    name,
    objects: objects.map((one) => ({ ...one, digest: findDeclarable(state, one)?.collection?.digest })),
  }));
}

/** The objects that a change has been applied to. */
function arrivedIn({ change }: Changing) {
  return change.steps.slice(0, change.applied).flatMap(({ items }) => items);
}

/** The follow after a change that only catches up. The outcome of its commit stays. */
export function caughtUp(tx: Transaction, follow: Changing, failure?: string): Follow {
  const { commit, hosts: names, steps } = follow.change;
  const hosts = hostsAfter(tx, follow, hasBegun(follow));
  const tried = [...names.map((name) => ({ kind: 'host', name })), ...steps.flatMap(({ items }) => items)];
  const after = { ...withStrays(follow, failure === undefined ? arrivedIn(follow) : []), hosts, change: undefined };
  const marked = (follow.behind ?? []).map((one) =>
    failure !== undefined && isAmong(tried, one) ? { ...one, failure: clip(failure, FOLLOW_TEXT_MAX) } : one,
  );
  const lags = lagsOf(tx.state, withLags(after, marked));
  const done = tried.filter((one) => !isAmong(lags, one)).map(({ kind, name }) => `${kind} ${name}`);
  const short = `commit ${shortCommit(commit)}`;
  if (done.length > 0) tx.event(aboutFollow(follow), 'CaughtUp', `${short} has reached ${firstFew(done, NAMED)}`);
  if (failure !== undefined) tx.event(aboutFollow(follow), 'NotCaughtUp', `${short}: ${failure}`, 'error');
  return withLags(after, lags);
}

/** The follow after its change has arrived everywhere, apart from what it has left behind. */
export function deployed(tx: Transaction, follow: Changing): Follow {
  const { commit, subject, collections, leftover, catchesUp } = follow.change;
  if (catchesUp) return caughtUp(tx, follow);
  const inUse = new Set(
    [...collections, ...declarables(tx.state).flatMap((one) => one.collection ?? [])].map(({ name }) => name),
  );
  const after: Changing = {
    ...follow,
    deployed: { commit, subject, collections: withDigests(tx, collections), atMs: tx.atMs },
    hosts: hostsAfter(tx, follow, true),
    strays: [],
    collections: follow.collections.filter((name) => inUse.has(name)),
    behindSinceMs: undefined,
    failed: follow.change.held && follow.failed?.filter((one) => isAmong(follow.change.held, one)),
  };
  const outcome = { commit, subject, result: 'deployed', message: leftover?.message ?? '' } as const;
  if (inForce(tx.state, UNATTENDED_SINCE)) {
    const lags = lagsAfter(tx, after);
    const names = lags.map(({ kind, name }) => `${kind} ${name}`);
    const message = `it has left behind ${firstFew(names, NAMED)}`;
    const isPartial = lags.length > 0 && leftover === undefined;
    return ended(tx, withLags(after, lags), isPartial ? { ...outcome, message, partial: true } : outcome);
  }
  const rollout = rolloutOf(tx.state, follow.change);
  const skipped = (rollout ? hostsOf(tx.state, rollout) : []).filter(
    ({ step, hostId }) => step === 'skipped' && tx.state.host(hostId),
  );
  const lacking = `it has not reached ${listed(skipped.map(({ host }) => host))}: when all hosts are back, run \`n3xctl follow resume ${follow.name}\``;
  return ended(tx, after, skipped.length === 0 || leftover ? outcome : { ...outcome, message: lacking });
}

/** What stays with a commit that has failed, and what it has not reached, as further sentences. */
function restText({ state }: Transaction, follow: Changing): string {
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
    kept.length > 0 && `The commit stays on ${firstFew(kept, NAMED)}`,
    unreached.length > 0 && `The commit has not reached ${firstFew(unreached, NAMED)}`,
  ]
    .flatMap((one) => (one ? `. ${one}` : []))
    .join('');
}

/** The follow after its change has been taken back, or the part of it that has failed. */
export function returned(tx: Transaction, follow: Changing): Follow {
  const { change } = follow;
  if (change.catchesUp) return caughtUp(tx, follow, change.failure);
  const rollout = rolloutOf(tx.state, change);
  // If only a failed guest went back, the hosts are through with the commit.
  const areHostsDone = change.takesBack === 'failed' && (rollout === undefined || rollout.state === 'done');
  const hosts = hostsAfter(tx, follow, areHostsDone);
  const mustBeBack = (back: true | undefined) => back === true || change.takesBack !== 'failed';
  const stuck = rollout && hostsOf(tx.state, rollout).find(({ step, back }) => step === 'updated' && mustBeBack(back));
  const left = change.leftover?.message ?? (stuck && `host ${stuck.host} still runs its system`);
  const rest = change.takesBack === undefined ? '' : restText(tx, follow);
  const message = `${change.failure}${rest}${left === undefined ? '' : `. Not everything was rolled back: ${left}`}`;
  const after = { ...follow, hosts };
  const lags = areHostsDone ? lagsAfter(tx, after) : lagsOf(tx.state, after);
  const partial = change.takesBack && true;
  return ended(tx, withLags(after, lags), { ...change, result: 'returned', message, partial });
}

/** The follow without the change that waits, if it has one. What that change has done stays. */
export function replaced(tx: Transaction, follow: Follow, why: string): Follow {
  if (!isChanging(follow)) return follow;
  const { change } = follow;
  const hosts = hostsAfter(tx, follow, false);
  abortRollout(tx, follow);
  if (change.catchesUp) return caughtUp(tx, follow);
  const message = hasBegun(follow) ? `its deployment had begun, and ${why}` : why;
  return ended(tx, { ...withStrays(follow, arrivedIn(follow)), hosts }, { ...change, result: 'replaced', message });
}
