/**
 * Handles the failure of a follow's commit. The setting `rollback` decides what is rolled back: only the hosts and
 * guests that have failed, or everything.
 *
 * A "change" is the deployment of one commit, and its "gate" lists the objects that must be ready before the next step.
 * `takesBack` is set if only a part is rolled back: what has `failed`, or all `hosts` too.
 */
import { shortCommit } from '../../model/follow/branch.ts';
import {
  type Change,
  type DeployingFollow,
  FOLLOW_TEXT_MAX,
  FOLLOWED_OBJECTS_MAX,
  type Follow,
  isAmong,
  nextStepOf,
} from '../../model/follow/follow.ts';
import { hasNewSystem, isTaken } from '../../model/rollout/rollout-host.ts';
import { failuresOf, hostsOf } from '../rollout/guard.ts';
import { applyRolloutAction } from '../rollout/rollout.ts';
import type { ClusterState } from '../state/state.ts';
import { clip, type Transaction } from '../state/transaction.ts';
import { advancedPastStep, changed, withLeftover, withSpared, withSplitStep, withStrays } from './change.ts';
import { abortRollout, aboutFollow, endCatchUp, endChange } from './endings.ts';
import { type GateBlock, gateBlockers } from './gate.ts';
import { rolloutOf } from './next.ts';

/**
 * Starts the rollback of the hosts. Hosts come last, because the guests' previous declarations have already run on the
 * new systems.
 */
export function rollBackHosts(tx: Transaction, follow: DeployingFollow): DeployingFollow {
  const next = changed(follow, { phase: 'hostsBack' });
  const rollout = rolloutOf(tx.state, follow.change);
  if (rollout === undefined) return next;
  const onlyUnhealthy = follow.change.takesBack === 'failed';
  // An `ill` host has not stayed healthy after its update.
  const back = !onlyUnhealthy || failuresOf(tx.state, rollout).some(({ ill }) => ill);
  const verdict = applyRolloutAction(tx, { name: rollout.name, action: 'abort', back }, onlyUnhealthy);
  if (verdict.ok) return next;
  abortRollout(tx, follow);
  return withLeftover(next, verdict.error.message);
}

/** Whether the change has reached its deletions. They come last, and cannot be rolled back. */
function hasReachedDeletions({ steps, applied, gate }: Change): boolean {
  // While a gate is set, the current step is the one that was applied last.
  return steps[gate === undefined ? applied : applied - 1]?.items[0]?.action === 'delete';
}

/** Whether a guest had a reachable host to run on. */
function wasTried({ stuck }: GateBlock): boolean {
  return stuck !== 'away' && stuck !== 'noHost';
}

/** Whether the rollout has paused because of guests, which still have their old builds, and not because of a host. */
function haveGuestsFailed(state: ClusterState, change: Change): boolean {
  const rollout = rolloutOf(state, change);
  if (rollout?.state !== 'paused' || failuresOf(state, rollout).length > 0) return false;
  const changedHosts = hostsOf(state, rollout).filter((one) => isTaken(one) || one.step === 'updated');
  return changedHosts.every(({ hostId }) => state.host(hostId)?.reachable === true);
}

/** Returns the follow with its rollback limited to the guests that have failed. Everything else keeps the commit. */
function withOnlyFailed(state: ClusterState, follow: DeployingFollow): DeployingFollow {
  const { change } = follow;
  if (change.phase === 'hosts')
    return changed(follow, { takesBack: haveGuestsFailed(state, change) ? 'hosts' : 'failed' });
  // A guest whose host is merely unreachable is not to blame.
  const blockers = gateBlockers(state, change.gate).filter(({ stuck, hasFailed }) => hasFailed || stuck !== 'away');
  const culprits = change.gate === undefined ? (nextStepOf(change)?.items ?? []) : blockers;
  const undo = change.undo
    .map((step) => ({ ...step, items: step.items.filter((one) => isAmong(culprits, one)) }))
    .filter(({ items }) => items.length > 0);
  const arrived = change.steps.slice(0, change.applied).flatMap(({ items }) => items);
  // If a new guest has failed, the hosts are rolled back too: it has no old build that could show that they are not at
  // fault.
  const created = arrived.filter(({ action }) => action === 'create');
  const takesBack = blockers.some((one) => wasTried(one) && isAmong(created, one)) ? 'hosts' : 'failed';
  const guests = culprits.filter(({ kind }) => kind === 'vm' || kind === 'vmset');
  const earlierFailures = (follow.failed ?? []).filter((one) => !isAmong(arrived, one) && !isAmong(guests, one));
  const failed = [...earlierFailures, ...guests.map(({ kind, name }) => ({ kind, name }))];
  const staying = arrived.filter((one) => !isAmong(culprits, one));
  return {
    ...changed(withStrays(follow, staying), { undo, takesBack }),
    failed: failed.length === 0 ? undefined : failed.slice(-FOLLOWED_OBJECTS_MAX),
  };
}

/**
 * Handles a failure during a rollback or among the deletions: records it, and lets the change continue with the rest.
 */
function continueAfterFailure(state: ClusterState, follow: DeployingFollow, message: string): DeployingFollow {
  const { change } = follow;
  if (change.gate === undefined) {
    // One object that cannot be rolled back must not block the other objects of its step.
    const split = change.phase === 'stepsBack' ? withSplitStep(follow) : undefined;
    const stuck = change.phase === 'stepsBack' ? (nextStepOf(change)?.items ?? []) : [];
    return split ?? advancedPastStep(withStrays(withLeftover(follow, message), stuck));
  }
  // If a guest fails on updated hosts even with its previous build, the hosts are rolled back too. Otherwise the
  // failure is only recorded.
  const rollout = change.takesBack && rolloutOf(state, change);
  const isOnNewHosts = rollout && hostsOf(state, rollout).some(hasNewSystem);
  if (!isOnNewHosts || !gateBlockers(state, change.gate).some(wasTried))
    return changed(withLeftover(follow, message), { gate: undefined });
  const failure = clip(`${change.failure}. With its previous build, ${message}`, FOLLOW_TEXT_MAX);
  return changed(follow, { gate: undefined, takesBack: 'hosts', failure });
}

/**
 * Handles a failure of the follow's change, usually by starting the rollback. Returns the updated follow, or undefined
 * if the failure makes no difference.
 */
export function fail(tx: Transaction, follow: DeployingFollow, message: string): Follow | undefined {
  const { state } = tx;
  const { change, settings } = follow;
  if (change.phase === 'hostsBack') return undefined;
  if (change.phase === 'planned') {
    abortRollout(tx, follow);
    if (change.catchesUp) return endCatchUp(tx, follow, message);
    return endChange(tx, { ...follow, retries: undefined }, { ...change, result: 'refused', message });
  }
  if (change.phase === 'stepsBack' || (change.phase === 'steps' && hasReachedDeletions(change)))
    return continueAfterFailure(state, follow, message);
  // A host that became unreachable during the step is not evidence against the commit.
  const blockers = gateBlockers(state, change.gate);
  if (blockers.length > 0 && blockers.every(({ stuck, hasFailed }) => stuck === 'away' && !hasFailed))
    return changed(withSpared(follow, blockers), { gate: undefined });
  tx.event(aboutFollow(follow), 'Failed', `commit ${shortCommit(change.commit)} rolls back: ${message}`, 'error');
  const failure = clip(message, FOLLOW_TEXT_MAX);
  const limited = settings.rollback === 'failed' ? withOnlyFailed(state, follow) : follow;
  const failed = changed(limited, { phase: 'stepsBack', failure, gate: undefined, opening: undefined });
  return failed.change.undo.length === 0 ? rollBackHosts(tx, failed) : failed;
}
