/**
 * Handles the failure of a follow's commit. The setting `rollback` decides what is rolled back: only the hosts and
 * guests that have failed, or everything.
 */
import { shortCommit } from '../../model/follow/branch.ts';
import {
  type Change,
  type Changing,
  FOLLOW_TEXT_MAX,
  FOLLOWED_OBJECTS_MAX,
  type Follow,
  isAmong,
  nextStepOf,
  UNATTENDED_SINCE,
} from '../../model/follow/follow.ts';
import { hasNewSystem, isTaken } from '../../model/rollout/rollout-host.ts';
import { inForce } from '../in-force.ts';
import { failuresOf, hostsOf } from '../rollout/guard.ts';
import { setRollout } from '../rollout/rollout.ts';
import type { ClusterState } from '../state/state.ts';
import { clip, type Transaction } from '../state/transaction.ts';
import { changed, pastStep, withLeftover, withSpared, withSplitStep, withStrays } from './change.ts';
import { abortRollout, aboutFollow, endCatchUp, endChange } from './endings.ts';
import { gateBlockers, type Holding } from './gate.ts';
import { rolloutOf } from './next.ts';

/**
 * Starts the rollback of the hosts. Hosts come last, because the guests' previous declarations have already run on the
 * new systems.
 */
export function rollBackHosts(tx: Transaction, follow: Changing): Changing {
  const next = changed(follow, { phase: 'hostsBack' });
  const rollout = rolloutOf(tx.state, follow.change);
  if (rollout === undefined) return next;
  const onlyIll = follow.change.takesBack === 'failed';
  const back = !onlyIll || failuresOf(tx.state, rollout).some(({ ill }) => ill);
  const verdict = setRollout(tx, { name: rollout.name, action: 'abort', back }, onlyIll);
  if (verdict.ok) return next;
  abortRollout(tx, follow);
  return withLeftover(next, verdict.error.message);
}

/** Whether the change has reached its deletions. They come last, and cannot be rolled back. */
function isPastReturn({ steps, applied, gate }: Change): boolean {
  return steps[gate === undefined ? applied : applied - 1]?.items[0]?.action === 'delete';
}

/** Whether a guest had a reachable host to run on. */
function wasTried({ stuck }: Holding): boolean {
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
function withOnlyFailed(state: ClusterState, follow: Changing): Changing {
  const { change } = follow;
  if (change.phase === 'hosts')
    return changed(follow, { takesBack: haveGuestsFailed(state, change) ? 'hosts' : 'failed' });
  const held = gateBlockers(state, change.gate).filter(({ stuck, hasFailed }) => hasFailed || stuck !== 'away');
  const culprits = change.gate === undefined ? (nextStepOf(change)?.items ?? []) : held;
  const undo = change.undo
    .map((step) => ({ ...step, items: step.items.filter((one) => isAmong(culprits, one)) }))
    .filter(({ items }) => items.length > 0);
  const arrived = change.steps.slice(0, change.applied).flatMap(({ items }) => items);
  // A new guest has no old build that could show that the hosts are not at fault.
  const created = arrived.filter(({ action }) => action === 'create');
  const takesBack = held.some((one) => wasTried(one) && isAmong(created, one)) ? 'hosts' : 'failed';
  const guests = culprits.filter(({ kind }) => kind === 'vm' || kind === 'vmset');
  const untried = (follow.failed ?? []).filter((one) => !isAmong(arrived, one) && !isAmong(guests, one));
  const failed = [...untried, ...guests.map(({ kind, name }) => ({ kind, name }))];
  const staying = arrived.filter((one) => !isAmong(culprits, one));
  return {
    ...changed(withStrays(follow, staying), { undo, takesBack }),
    failed: failed.length === 0 ? undefined : failed.slice(-FOLLOWED_OBJECTS_MAX),
  };
}

/**
 * Handles a failure during a rollback or among the deletions: records it, and lets the change continue with the rest.
 */
function continueAfterFailure(state: ClusterState, follow: Changing, message: string): Changing {
  const { change } = follow;
  if (change.gate === undefined) {
    // One object that cannot be rolled back must not block the other objects of its step.
    const split = change.phase === 'stepsBack' ? withSplitStep(follow) : undefined;
    const stuck = change.phase === 'stepsBack' ? (nextStepOf(change)?.items ?? []) : [];
    return split ?? pastStep(withStrays(withLeftover(follow, message), stuck));
  }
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
export function fail(tx: Transaction, follow: Changing, message: string): Follow | undefined {
  const { state } = tx;
  const { change, settings } = follow;
  if (change.phase === 'hostsBack') return undefined;
  if (change.phase === 'planned') {
    abortRollout(tx, follow);
    if (change.catchesUp) return endCatchUp(tx, follow, message);
    return endChange(tx, { ...follow, retries: undefined }, { ...change, result: 'refused', message });
  }
  if (change.phase === 'stepsBack' || (change.phase === 'steps' && isPastReturn(change)))
    return continueAfterFailure(state, follow, message);
  // A host that became unreachable during the step is not evidence against the commit.
  const held = inForce(state, UNATTENDED_SINCE) ? gateBlockers(state, change.gate) : [];
  if (held.length > 0 && held.every(({ stuck, hasFailed }) => stuck === 'away' && !hasFailed))
    return changed(withSpared(follow, held), { gate: undefined });
  tx.event(aboutFollow(follow), 'Failed', `commit ${shortCommit(change.commit)} rolls back: ${message}`, 'error');
  const failure = clip(message, FOLLOW_TEXT_MAX);
  const limited = settings.rollback === 'failed' ? withOnlyFailed(state, follow) : follow;
  const failed = changed(limited, { phase: 'stepsBack', failure, gate: undefined, opening: undefined });
  return failed.change.undo.length === 0 ? rollBackHosts(tx, failed) : failed;
}
