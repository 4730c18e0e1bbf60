/**
 * Performs the actions of a follow, which keeps the cluster at the newest commit of a Git branch. It fetches the
 * branch, plans a commit, and sends the rollout and apply requests.
 */
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { guestsBefore, planCommit } from '@n3x/core/collection/commit-plan';
import { applyRequest, rolloutRequest } from '@n3x/core/collection/follow-requests';
import { clusterPins } from '@n3x/core/model/cluster/sources';
import { commitRef } from '@n3x/core/model/follow/branch';
import { type CommitPlan, type DeployingFollow, type Follow, nextStepOf } from '@n3x/core/model/follow/follow';
import type { FollowAction, FollowOutcome } from '@n3x/core/ports/follow';
import { mkdir } from '../base/disk.ts';
import { slicedQueue } from '../base/sliced-queue.ts';
import { readFlake } from '../nix/flake-reader.ts';
import { findNixUser } from '../nix/nix-user.ts';
import type { FollowContext } from './context.ts';
import { fetchHead } from './git-branch.ts';

/** Runs long computations in slices, so that they do not block the daemon. */
const inSlices = slicedQueue();

async function fetchBranch({ nix, dataDir, name: host }: FollowContext, follow: Follow, signal: AbortSignal) {
  const user = await findNixUser(nix().user);
  const directory = join(user === undefined ? dataDir : join(user.home, '.cache/n3x'), 'follows', `${follow.name}.git`);
  return await fetchHead({ directory, user, host }, follow, signal);
}

/**
 * A commit with harms has waited for its approval. Its steps are not judged singly, because a later one may make up for an
 * earlier one, as when a schedule and its VMs get a new label.
 */
function requestFields(follow: Follow, commit: string) {
  return { followed: { follow, commit }, acceptsHarms: true };
}

/**
 * Sends the plan's apply requests as dry runs, to find out before any change whether the API or the follow's key would
 * refuse them.
 */
async function dryRunPlan(
  context: FollowContext,
  follow: Follow,
  commit: string,
  plan: CommitPlan,
  signal: AbortSignal,
) {
  const common = { ...requestFields(follow, commit), isDryRun: true };
  for (const [name, steps] of Map.groupBy(plan.steps, ({ collection }) => collection)) {
    const body = applyRequest(context.state(), follow, steps);
    await context.send({ ...common, operation: 'applyCollection', name, body }, signal);
  }
}

/** Evaluates the flake at `commit`, and returns the plan of its changes after a dry run. */
async function evaluateAndPlan(
  context: FollowContext,
  follow: Follow,
  commit: string,
  signal: AbortSignal,
): Promise<CommitPlan> {
  const state = context.state();
  // The cluster's own versions of nixpkgs and microvm.nix replace this host's.
  const sources = clusterPins(state.cluster?.sources).map(({ role, ref, locked }) => [role, locked ?? ref]);
  const images = [...state.table('image').all()].flatMap(({ name, content }) =>
    content ? [[name, content.bytes]] : [],
  );
  await mkdir(context.stateDir, { recursive: true });
  // Pass in the existing guests, which are built from earlier commits. Skip that for a commit that a user has accepted,
  // because a rewritten history may have lost those commits.
  const existing = follow.accepted === commit ? [] : guestsBefore(state, follow);
  const content = await readFlake({
    nix: { ...context.nix(), ...context.sources, ...Object.fromEntries(sources) },
    // Work in the state directory, because after a restart n3xd kills leftover programs that work there.
    directory: `${context.stateDir}/.`,
    imageBytes: Object.fromEntries(images),
    flake: commitRef(follow.settings.flake, commit),
    existing,
    timeoutMs: follow.settings.stepSeconds * 1000,
    signal,
  });
  const planned = await inSlices(planCommit(context.state(), follow, content, randomUUID), signal);
  await dryRunPlan(context, follow, commit, planned, signal);
  return planned;
}

/** Sends the request for the next apply step, or else creates the rollout. Returns whether anything changed. */
async function sendRequest(
  context: FollowContext,
  type: 'rollout' | 'apply',
  follow: DeployingFollow,
  signal: AbortSignal,
) {
  const { change } = follow;
  const common = requestFields(follow, change.commit);
  const step = type === 'apply' ? nextStepOf(change) : undefined;
  if (step === undefined)
    return await context.send(
      { ...common, operation: 'createRollout', body: rolloutRequest(context.state(), follow) },
      signal,
    );
  const body = applyRequest(context.state(), follow, [step], change.phase === 'stepsBack');
  return await context.send({ ...common, operation: 'applyCollection', name: step.collection, body }, signal);
}

/** Performs one action of a follow. Rejects with an `N3xError`, a `DriverFailure` or a system error. */
export async function performAction(
  context: FollowContext,
  action: FollowAction,
  signal: AbortSignal,
): Promise<FollowOutcome> {
  if (action.type === 'fetch') return { type: 'fetched', head: await fetchBranch(context, action.follow, signal) };
  if (action.type === 'plan')
    return { type: 'planned', plan: await evaluateAndPlan(context, action.follow, action.commit, signal) };
  return { type: 'requested', changed: await sendRequest(context, action.type, action.follow, signal) };
}
