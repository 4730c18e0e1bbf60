/**
 * Decides what happens next in a follow's change, which is the deployment of one commit. The leader checks this before
 * it proposes a command, and `apply` checks it again. Users see the same reasons for waiting.
 *
 * A rollout first updates the hosts. Then each "step" applies some objects of one collection, and its "gate" waits
 * until they are ready. The "window" is the time in which hosts and guests may restart.
 */
import { firstFew } from '../../base/first-few.ts';
import { shortCommit } from '../../model/follow/branch.ts';
import {
  type Change,
  type DeployingFollow,
  type Follow,
  type FollowStep,
  isChanging,
  needsApproval,
  nextStepOf,
} from '../../model/follow/follow.ts';
import { windowText } from '../../model/follow/window.ts';
import { isFinished, type Rollout } from '../../model/rollout/rollout.ts';
import { isHostDone } from '../../model/rollout/rollout-host.ts';
import { referenceText } from '../collection/members.ts';
import { isWindowOpen } from '../rollout/followed.ts';
import { failuresOf, holdingUp, hostsOf, listed } from '../rollout/guard.ts';
import { activeRolloutOf } from '../rollout/rollout.ts';
import { nextTurn } from '../rollout/turns.ts';
import type { ClusterState } from '../state/state.ts';
import { awaitedBuilds } from './builds.ts';
import { gateBlockers } from './gate.ts';

/** What a change can wait for. `rollout` is an unrelated rollout, and `hosts` is the change's own rollout. */
export type Awaited = 'resume' | 'key' | 'git' | 'rollout' | 'builds' | 'approval' | 'window' | 'hosts' | 'guests';

/** The next move of a change. */
export type Next =
  | { readonly type: 'wait'; readonly on: Awaited; readonly message: string }
  /** The leader must request the plan of a rollout, or this apply. */
  | { readonly type: 'rollout' }
  | { readonly type: 'apply'; readonly step: FollowStep }
  /**
   * The state machine makes these moves without a request.
   * - `replan`: the planned rollout is gone.
   * - `begin`: the deployment can start.
   * - `goOn`: a pause is over.
   * - `hostsDone`, `stepsDone`: that phase is complete.
   * - `passed`: the objects of the gate are ready.
   * - `returned`: the rollback is complete.
   */
  | { readonly type: 'replan' | 'begin' | 'goOn' | 'hostsDone' | 'passed' | 'stepsDone' | 'returned' }
  | { readonly type: 'fail'; readonly message: string };

/** Maximum number of objects that a message names. */
const NAMED_MAX = 4;

function wait(on: Awaited, message: string): Next {
  return { type: 'wait', on, message };
}

/** The rollout of a change, unless a later one has pushed it out of the history. */
export function rolloutOf(state: ClusterState, { rollout }: Change): Rollout | undefined {
  const found = rollout && state.table('rollout').get(rollout.name);
  return found?.createdIndex === rollout?.createdIndex ? found : undefined;
}

/** Why the key of a follow does not work at `atMs`; undefined when it does. Without `atMs`, it cannot have expired. */
export function keyProblem(state: ClusterState, { name, key }: Follow, atMs = 0): string | undefined {
  const found = state.table('key').get(key.id);
  const user = found?.user === undefined ? { disabled: false } : state.table('user').get(found.user);
  if (found !== undefined && found.expiresAtMs > atMs && user?.disabled === false) return undefined;
  return `its key is revoked or has expired, or its user is disabled: give it another with \`n3xctl follow set ${name} --key KEY\``;
}

function namesIn(steps: readonly FollowStep[]): string[] {
  return steps.flatMap(({ items }) => items.map(referenceText));
}

/**
 * Returns a wait for an approval or for the window, if `steps` or the reboots of `hosts` need one. Otherwise undefined.
 */
function permissionWait(
  follow: DeployingFollow,
  steps: readonly FollowStep[],
  hosts: readonly string[],
): Next | undefined {
  const { name, settings, change } = follow;
  const commit = `commit ${shortCommit(change.commit)}`;
  const deleted = steps
    .flatMap(({ deletes, items }) => (deletes ? items : []))
    .map((item) => `${item.action === 'delete' ? '' : 'VMs or data of '}${referenceText(item)}`);
  if (steps.some(needsApproval) && !change.approved) {
    const empty = steps.flatMap(({ items }) => items.filter(({ startsEmpty }) => startsEmpty).map(referenceText));
    const harmed = steps.flatMap(({ items }) =>
      items.flatMap((item) => item.harms?.map((code) => `${code} of ${referenceText(item)}`) ?? []),
    );
    const effects = [
      deleted.length > 0 && `deletes ${firstFew(deleted, NAMED_MAX)}`,
      empty.length > 0 && `gives ${firstFew(empty, NAMED_MAX)} an empty volume beside a kept one`,
      harmed.length > 0 && `needs consent to ${firstFew(harmed, NAMED_MAX)}`,
    ];
    const what = `${commit} ${effects.filter(Boolean).join(', and ')}`;
    const other =
      empty.length > 0
        ? `for the kept data, push the "from" that \`n3xctl follow show ${name}\` names`
        : 'push another commit';
    return wait('approval', `${what}: run \`n3xctl follow approve ${name}\`, or ${other}`);
  }
  const restarted = [...hosts.map((host) => `host ${host}`), ...namesIn(steps.filter(({ interrupts }) => interrupts))];
  if (restarted.length === 0 || settings.window === undefined || isWindowOpen(follow)) return undefined;
  const what = `${commit} restarts or stops ${firstFew(restarted, NAMED_MAX)}`;
  return wait('window', `${what}, so it waits for the window ${windowText(settings.window)}`);
}

function hostFailure(state: ClusterState, rollout: Rollout): Next | undefined {
  const [first] = failuresOf(state, rollout);
  if (first === undefined) return undefined;
  const verb = first.step === 'returned' ? 'has rolled back' : 'has failed';
  return { type: 'fail', message: `host ${first.host} ${verb} in rollout ${rollout.name}: ${first.message}` };
}

/** Returns a wait or a failure if guests of `steps` are not built yet, and otherwise undefined. */
function nextOfBuilds(state: ClusterState, change: Change, steps: readonly FollowStep[]): Next | undefined {
  const awaited = awaitedBuilds(state, change, steps);
  const firstProblem =
    awaited.find(({ result }) => result === 'failed') ?? awaited.find(({ result }) => result === 'retrying');
  if (firstProblem?.result === 'failed')
    return { type: 'fail', message: `VM ${firstProblem.name} does not build: ${firstProblem.message}` };
  if (firstProblem !== undefined)
    return wait(
      'builds',
      `host ${firstProblem.host} cannot build VM ${firstProblem.name} yet: ${firstProblem.message}`,
    );
  const names = awaited.map(({ name }) => name);
  return names.length === 0 ? undefined : wait('builds', `guests are being built: ${firstFew(names, NAMED_MAX)}`);
}

/** Why a reachable host repeats its build, in one line; undefined when none does. */
function buildRetryText(state: ClusterState, rollout: Rollout): string | undefined {
  const one = hostsOf(state, rollout).find(({ retrying, hostId }) => retrying && state.host(hostId)?.reachable);
  return one && `host ${one.host} cannot build its system yet: ${one.message}`;
}

/** Whether a build that the change waits for has had a transient failure, and is being retried. */
export function retriesBuilds(state: ClusterState, change: Change): boolean {
  const rollout = rolloutOf(state, change);
  if (rollout !== undefined && buildRetryText(state, rollout) !== undefined) return true;
  return awaitedBuilds(state, change, change.steps.slice(change.applied)).some(({ result }) => result === 'retrying');
}

function nextPlanned(state: ClusterState, follow: DeployingFollow): Next {
  const { change, trouble } = follow;
  // `trouble` says that the branch cannot be fetched or evaluated.
  if (trouble !== undefined) return wait('git', trouble.message);
  const guests = nextOfBuilds(state, change, change.steps);
  if (guests?.type === 'fail') return guests;
  if (change.hosts.length === 0) return guests ?? permissionWait(follow, change.steps, []) ?? { type: 'begin' };
  if (change.rollout === undefined) {
    const [other] = change.hosts.flatMap((name) => activeRolloutOf(state, state.hostByName(name)?.id) ?? []);
    if (other === undefined) return { type: 'rollout' };
    const wayOut = `let it finish, or run \`n3xctl rollout abort ${other.name}\``;
    return wait('rollout', `its hosts are part of rollout ${other.name}, which is ${other.state}: ${wayOut}`);
  }
  const rollout = rolloutOf(state, change);
  if (rollout?.state !== 'planned') return { type: 'replan' };
  const failure = hostFailure(state, rollout);
  if (failure !== undefined) return failure;
  const hosts = hostsOf(state, rollout);
  const building = hosts.filter(({ step, hostId }) => step === 'building' && state.host(hostId)?.reachable === true);
  if (building.length > 0)
    return wait(
      'builds',
      buildRetryText(state, rollout) ?? `hosts are building: ${listed(building.map(({ host }) => host))}`,
    );
  // `way` is how a host activates its new system.
  const rebooting = hosts.filter(({ step, way }) => step === 'ready' && way === 'reboot').map(({ host }) => host);
  return guests ?? permissionWait(follow, change.steps, rebooting) ?? { type: 'begin' };
}

/**
 * Why the change's rollout is stalled: no host is being updated, and none can start. Undefined if it is not stalled.
 */
function whyRolloutStalls(state: ClusterState, change: Change): string | undefined {
  const rollout = rolloutOf(state, change);
  if (rollout?.state !== 'running' || holdingUp(state, rollout).length > 0) return undefined;
  const turn = nextTurn(state, rollout, 0, { lost: [], soaking: new Set() });
  if (!('why' in turn)) return undefined;
  // `held` lists the hosts that could begin, but have a reason to wait.
  if (turn.held !== undefined) return turn.why;
  const unfinished = hostsOf(state, rollout).filter((one) => !isHostDone(one));
  const areAllStuck =
    unfinished.length > 0 && unfinished.every(({ retrying, hostId }) => retrying || !state.host(hostId)?.reachable);
  return areAllStuck ? (buildRetryText(state, rollout) ?? turn.why) : undefined;
}

/**
 * Whether a new head of the branch can replace the follow's current commit. A commit that has begun is replaceable only
 * while it waits for something that may take days: between two hosts, between two steps, or for guests that cannot
 * start.
 */
export function isReplaceable(state: ClusterState, follow: Follow): boolean {
  if (!isChanging(follow) || follow.change.phase === 'planned') return true;
  const { change } = follow;
  if (change.phase === 'hosts') return whyRolloutStalls(state, change) !== undefined;
  if (change.phase !== 'steps') return false;
  if (change.gate !== undefined) {
    const held = gateBlockers(state, change.gate);
    return held.length > 0 && held.every(({ stuck, hasFailed }) => stuck && !hasFailed);
  }
  const step = nextStepOf(change);
  return step !== undefined && (change.wasPaused === true || stepObstacle(state, follow, step)?.type === 'wait');
}

/** Returns what keeps a forward step from being applied, or undefined if nothing does. */
function stepObstacle(state: ClusterState, follow: DeployingFollow, step: FollowStep): Next | undefined {
  return nextOfBuilds(state, follow.change, [step]) ?? permissionWait(follow, [step], []);
}

function nextOfHosts(state: ClusterState, change: Change): Next {
  const rollout = rolloutOf(state, change);
  if (rollout === undefined) return { type: 'hostsDone' };
  const { name, state: now, message } = rollout;
  const failure = hostFailure(state, rollout);
  if (failure !== undefined) return failure;
  if (now === 'running') {
    const why = whyRolloutStalls(state, change);
    return wait('hosts', why === undefined ? `rollout ${name} updates the hosts` : `rollout ${name} waits: ${why}`);
  }
  if (now === 'done') return { type: 'hostsDone' };
  return {
    type: 'fail',
    message: now === 'paused' ? `rollout ${name}: ${message}` : `a user has aborted rollout ${name}`,
  };
}

function nextOfSteps(state: ClusterState, follow: DeployingFollow): Next {
  const { change } = follow;
  if (change.gate !== undefined) {
    const all = gateBlockers(state, change.gate);
    // If only failed guests are rolled back, wait until each guest of the step has its own result.
    const awaitsEachGuest = follow.settings.rollback === 'failed' && change.phase === 'steps';
    const held = all.find(({ hasFailed, stuck }) => awaitsEachGuest && !hasFailed && !stuck) ?? all[0];
    if (held === undefined) return { type: 'passed' };
    return held.hasFailed ? { type: 'fail', message: held.message } : wait('guests', held.message);
  }
  const step = nextStepOf(change);
  if (step === undefined) return { type: 'stepsDone' };
  return (change.phase === 'steps' ? stepObstacle(state, follow, step) : undefined) ?? { type: 'apply', step };
}

/** The next move of a follow's change. `atMs` is the wall clock, by which its key may have expired. */
export function nextOf(state: ClusterState, follow: DeployingFollow, atMs?: number): Next {
  const { name, change } = follow;
  if (follow.paused) return wait('resume', `it is paused: run \`n3xctl follow resume ${name}\``);
  if (change.wasPaused && isReplaceable(state, follow)) return { type: 'goOn' };
  const next = nextInPhase(state, follow);
  const needsKey = next.type === 'begin' || next.type === 'rollout' || next.type === 'apply';
  const problem = needsKey ? keyProblem(state, follow, atMs) : undefined;
  if (problem === undefined) return next;
  return change.phase === 'planned' ? wait('key', problem) : wait('key', `it has stopped halfway, because ${problem}`);
}

function nextInPhase(state: ClusterState, follow: DeployingFollow): Next {
  const { change } = follow;
  switch (change.phase) {
    case 'planned':
      return nextPlanned(state, follow);
    case 'hosts':
      return nextOfHosts(state, change);
    case 'steps':
    case 'stepsBack':
      return nextOfSteps(state, follow);
    case 'hostsBack': {
      const rollout = rolloutOf(state, change);
      const isOver = rollout === undefined || isFinished(rollout);
      return isOver ? { type: 'returned' } : wait('hosts', `rollout ${rollout.name} rolls the hosts back`);
    }
  }
}
