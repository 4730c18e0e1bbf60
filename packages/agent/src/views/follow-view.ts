/**
 * Builds the views that clients get of a follow: its state, what it waits for, and the commit and drift of each host
 * and object. A follow's `change` is the deployment of a commit that is in progress. Drift is a difference between what
 * is there and what the commit declares.
 */

import type { FollowDetail, FollowView } from '@n3x/core/api/follow-routes';
import type { VmView } from '@n3x/core/api/schemas';
import { firstFew } from '@n3x/core/base/first-few';
import {
  findDeclarable,
  membersOf,
  type Reference,
  referenceText,
  settingsDigest,
} from '@n3x/core/machine/collection/members';
import { lagsOf } from '@n3x/core/machine/follow/behind';
import { type Awaited, nextOf, rolloutOf } from '@n3x/core/machine/follow/next';
import { isOutdated, outdatedOf, unreachedBy } from '@n3x/core/machine/follow/unreached';
import { followBlocker } from '@n3x/core/machine/rollout/followed';
import { hostsOf } from '@n3x/core/machine/rollout/guard';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { followProblems, lagText, unreachedText } from '@n3x/core/machine/warning/follows';
import {
  type Follow,
  goesBack,
  hasBegun,
  isChanging,
  lastFailure,
  needsApproval,
  notedCommits,
} from '@n3x/core/model/follow/follow';
import { isWithin, nextOpening } from '@n3x/core/model/follow/window';
import { isHostDone } from '@n3x/core/model/rollout/rollout-host';
import type { Vm } from '@n3x/core/model/vm/vm';

type FollowedObject = FollowDetail['objects'][number];

/** Returns what the change in progress waits for. Undefined if there is no change, or it is not waiting. */
function currentWait(state: ClusterState, follow: Follow, nowMs: number): { on: Awaited; message: string } | undefined {
  if (!isChanging(follow)) return undefined;
  const next = nextOf(state, follow, nowMs);
  if (next.type !== 'wait') return undefined;
  // Look for a host that is ready for its turn, but which the follow still holds back.
  const rollout = next.on === 'hosts' ? rolloutOf(state, follow.change) : undefined;
  const ready = rollout ? hostsOf(state, rollout).filter(({ step }) => step === 'ready') : [];
  const blocker = rollout && ready.map((one) => followBlocker(state, rollout, one)).find(Boolean);
  if (blocker === undefined && next.on !== 'window') return next;
  // The change seems to wait for its maintenance window. The replicated state records an opening of the window slightly
  // late, so check the clock too.
  const { window } = follow.settings;
  return window && isWithin(nextOpening(window, nowMs), nowMs)
    ? undefined
    : { on: 'window', message: blocker ?? next.message };
}

/** Derives the state and the message to show for a follow. */
function statusOf(state: ClusterState, follow: Follow, nowMs: number): Pick<FollowView, 'state' | 'message'> {
  const problems = followProblems(state, follow, nowMs);
  const failure = problems.find(({ code }) => code === 'FollowFailed')?.message;
  const block = problems.find(({ code }) => code === 'FollowBlocked')?.message;
  const behind = problems.find(({ code }) => code === 'FollowBehind')?.message;
  if (follow.paused) return { state: 'paused', message: failure ?? behind ?? '' };
  if (block !== undefined) return { state: 'blocked', message: block };
  // Show a change in progress, unless it only catches up on hosts and guests that stayed behind while a failure stands.
  if (isChanging(follow) && !(follow.change.catchesUp && failure !== undefined)) {
    const message = [failure, currentWait(state, follow, nowMs)?.message].filter(Boolean).join('. Now ');
    return { state: goesBack(follow.change) ? 'returning' : hasBegun(follow) ? 'deploying' : 'waiting', message };
  }
  if (failure !== undefined) return { state: 'failed', message: failure };
  // `head` is the last commit of the branch that the follow has dealt with.
  if (follow.head === undefined) return { state: 'fetching', message: 'the leader fetches and evaluates the branch' };
  const otherProblem = problems.find(({ code }) => code !== 'FollowNotes')?.message;
  return { state: 'current', message: otherProblem ?? driftText(state, follow) };
}

function driftText(state: ClusterState, follow: Follow): string {
  const names = [...hostViews(state, follow), ...objectViews(state, follow)].flatMap(({ name, drift }) =>
    drift === null ? [] : name,
  );
  return names.length === 0 ? '' : `drift in ${firstFew(names, 4)}`;
}

/** Returns the commit that awaits a user's approval, with the reason. Null if there is none. */
function approvalOf(follow: Follow): FollowView['approval'] {
  const { change } = follow;
  const remainingSteps = change && !change.approved && !goesBack(change) ? change.steps.slice(change.applied) : [];
  if (change && remainingSteps.some(needsApproval)) {
    const startsEmpty = remainingSteps.some(({ items }) => items.some((one) => one.startsEmpty));
    const reason = remainingSteps.some(({ deletes }) => deletes) ? 'deletes' : startsEmpty ? 'startsEmpty' : 'harms';
    return { commit: change.commit, reason };
  }
  const failure = lastFailure(follow);
  return failure?.result === 'rewritten' ? { commit: failure.commit, reason: 'rewritten' } : null;
}

/** A follow without the declarations of its commit, which may be private. `nowMs`: the wall clock. */
export function followView(state: ClusterState, follow: Follow, nowMs: number): FollowView {
  const { kind, name, modifiedIndex, createdAtMs, settings, deployed, change, outcomes } = follow;
  return {
    kind,
    name,
    modifiedIndex,
    createdAtMs,
    settings,
    key: state.table('key').get(follow.key.id)?.name ?? null,
    ...statusOf(state, follow, nowMs),
    waitsOn: currentWait(state, follow, nowMs)?.on ?? null,
    deployed: deployed ? { commit: deployed.commit, subject: deployed.subject, atMs: deployed.atMs } : null,
    change: change
      ? {
          commit: change.commit,
          subject: change.subject,
          sinceMs: change.sinceMs,
          hasBegun: hasBegun(follow),
          rollout: change.rollout?.name ?? null,
        }
      : null,
    approval: approvalOf(follow),
    opening: (settings.window && nextOpening(settings.window, nowMs)) ?? null,
    outcomes,
  };
}

/** Returns a row for each host that the follow concerns, with its commit, its drift and its pending step. */
function hostViews(state: ClusterState, { hosts, change, behind = [] }: Follow): FollowDetail['hosts'] {
  const laggingHosts = new Set(behind.flatMap(({ kind, name }) => (kind === 'host' ? name : [])));
  const rollout = change && rolloutOf(state, change);
  const rolloutHosts = new Map((rollout ? hostsOf(state, rollout) : []).map((one) => [one.hostId, one]));
  const followedHosts = new Map(hosts.map((one) => [one.hostId, one]));
  return [...state.hosts()].flatMap(({ id, name }) => {
    const inRollout = rolloutHosts.get(id);
    const followed = followedHosts.get(id);
    if (inRollout === undefined && followed === undefined && !laggingHosts.has(name)) return [];
    // A host that the change has updated, or is still rolling back (`back`), runs the change's commit.
    if (change && (inRollout?.step === 'updated' || (inRollout?.back && !isHostDone(inRollout))))
      return {
        name,
        commit: change.commit,
        drift: null,
        pending: inRollout.back ? { step: inRollout.step, way: inRollout.way ?? null } : null,
      };
    const drift = followed?.runs === undefined ? null : `it runs another system: ${followed.runs}`;
    const pending = inRollout && !isHostDone(inRollout) ? { step: inRollout.step, way: inRollout.way ?? null } : null;
    return { name, commit: followed?.commit ?? null, drift, pending };
  });
}

/** Describes how an object differs from its declaration. Null if it matches. */
function driftOf(
  state: ClusterState,
  reference: Reference & { digest?: number | undefined },
  collection: string,
): string | null {
  const object = findDeclarable(state, reference);
  if (object === undefined) return 'it was deleted or renamed by hand';
  if (object.collection?.name !== collection)
    return `it is not in collection ${collection}, so the follow needs --take`;
  const digest = reference.digest ?? object.collection.digest;
  return digest === settingsDigest(object) ? null : 'it was changed by hand, or has rolled back';
}

/**
 * Returns a row for each object of the follow. Later layers overwrite earlier ones: the members of its collections, the
 * objects of the deployed commit, and the change in progress.
 */
function objectViews(state: ClusterState, { deployed, change, strays, collections }: Follow): FollowedObject[] {
  const views = new Map<string, FollowedObject>();
  const upsert = ({ kind, name }: Reference, collection: string, facts: Partial<FollowedObject>): void => {
    const before = views.get(referenceText({ kind, name })) ?? { commit: null, drift: null, pending: null };
    views.set(referenceText({ kind, name }), { ...before, kind, name, collection, ...facts });
  };
  // A stray is an object that still has the declaration of a failed or replaced commit.
  const strayCommits = new Map(strays.map((one) => [referenceText(one), one.commit]));
  for (const collection of collections)
    for (const one of membersOf(state, collection))
      upsert(one, collection, { drift: 'the deployed commit does not declare it' });
  for (const { name, objects } of deployed?.collections ?? []) {
    for (const one of objects) {
      const drift = driftOf(state, strayCommits.has(referenceText(one)) ? { ...one, digest: undefined } : one, name);
      upsert(one, name, { commit: deployed?.commit ?? null, drift });
    }
  }
  for (const [key, one] of views) views.set(key, { ...one, commit: strayCommits.get(key) ?? one.commit });
  if (change === undefined) return [...views.values()];
  const { steps, applied, undo, commit } = change;
  const appliedSteps = goesBack(change) ? undo : steps.slice(0, applied);
  for (const { collection, items } of appliedSteps)
    for (const one of items) upsert(one, collection, { commit, drift: null });
  for (const { collection, items, interrupts, deletes } of goesBack(change) ? [] : steps.slice(applied)) {
    for (const { action, fields, startsEmpty, harms, ...one } of items)
      upsert(one, collection, {
        pending: { action, fields, interrupts, deletes, ...(startsEmpty && { startsEmpty }), ...(harms && { harms }) },
      });
  }
  return [...views.values()];
}

/** Returns a follow with its hosts, and with the objects that the caller may see. */
export function followDetail(
  state: ClusterState,
  follow: Follow,
  nowMs: number,
  maySee: (object: Reference) => boolean,
): FollowDetail {
  // A lag says that a host or an object has stayed behind a commit.
  const lags = new Map(lagsOf(state, follow).map((one) => [`${one.kind} ${one.name}`, one]));
  const withLag = <Row extends { name: string }>(kind: string, row: Row): Row => {
    const lag = lags.get(`${kind} ${row.name}`);
    return lag === undefined ? row : { ...row, behind: { sinceMs: lag.sinceMs, message: lagText(follow, lag) } };
  };
  const hosts = hostViews(state, follow).map((one) => withLag('host', one));
  const outdated = outdatedOf(state, follow).filter(maySee);
  const outdatedByName = new Map(outdated.map((one) => [referenceText(one), one]));
  const objects = objectViews(state, follow).flatMap((one) => {
    // The commit of a guest is that of its build, and not that of its declaration.
    const built = outdatedByName.get(referenceText(one));
    return maySee(one) ? withLag(one.kind, built ? { ...one, commit: built.commit ?? null } : one) : [];
  });
  const unreached = outdated.map((one) => ({
    kind: one.kind,
    name: one.name,
    sinceMs: one.behindSinceMs,
    message: unreachedText(follow, one),
  }));
  const notes = notedCommits(follow).flatMap(({ commit, notes }) =>
    notes.filter(maySee).map((one) => ({ ...one, commit })),
  );
  return {
    ...followView(state, follow, nowMs),
    hosts,
    objects,
    ...(unreached.length > 0 && { unreached }),
    ...(notes.length > 0 && { notes }),
  };
}

/** The field `outdated` of a VM's view. */
export function outdatedView(state: ClusterState, vm: Vm): Pick<VmView, 'outdated'> {
  for (const follow of state.table('follow').all()) {
    const unreached = unreachedBy(state, follow, vm);
    if (isOutdated(unreached)) return { outdated: `follow ${follow.name} does not update it` };
    const behind = follow.behind?.filter(({ kind, name }) => kind !== 'host' && name === (vm.memberOf?.set ?? vm.name));
    if (behind?.length && lagsOf(state, { ...follow, behind }).length > 0)
      return { outdated: `follow ${follow.name} has left it behind` };
  }
  return {};
}
