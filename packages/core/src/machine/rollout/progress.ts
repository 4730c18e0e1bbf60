/**
 * Advances rollouts by applying the reports of hosts and the steps of the leader's controller. A host's "turn" is the
 * time in which it is out of service to drain and switch to its new system.
 *
 * Fields of a host's record in a rollout:
 * - `token`: the log index at which it was allowed to switch, which identifies that attempt.
 * - `way`: whether it activates its new system live or with a reboot.
 * - `back`: the rollout was aborted and rolls the host back, so this turn leads to its previous system.
 * - `ill`: it did not stay healthy after its update.
 * - `drained`: the rollout has cordoned it.
 *
 * An aborted rollout is `stopping`, or `returning` if it rolls its hosts back. `movedOn` refuses what comes too late.
 */
import { ERROR_CODES } from '../../base/errors.ts';
import { isFinished, isProceeding, needsRevision, type Rollout } from '../../model/rollout/rollout.ts';
import { isHostDone, isTaken, type RolloutHost, type RolloutStep } from '../../model/rollout/rollout-host.ts';
import { applyHostUndrain } from '../host/drain.ts';
import { sweepImages } from '../netboot/images.ts';
import { endTrial, wantTrialImage } from '../netboot/trials.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, notFound, unchanged, type Verdict } from '../verdict.ts';
import type { ControlOf, RolloutCommand, RolloutReport } from './commands.ts';
import { startDrain } from './drains.ts';
import { awaitsTurn, followOf, isUnattended } from './followed.ts';
import { hostOf, hostsOf } from './guard.ts';
import { revisionStep } from './revision.ts';
import { aboutRollout, movedOn, pauseRollout, scheduleRollback, setState, setStep } from './rollout.ts';
import { whyNotSwitch, whyNotYet } from './turns.ts';
import { giveUpWaiting, send, settleHost, withoutVmList } from './vm-steps.ts';
import { whoIsNotReady, withReadyVms } from './vms.ts';

/** Maximum number of times that a host repeats an interrupted turn in the rollout of a follow. */
const REPEATS_MAX = 3;

type ReportOf<T extends RolloutReport['type']> = Extract<RolloutReport, { type: T }>;

/** The rollout that a report or step is about. */
function findRollout(tx: Transaction, name: string, createdIndex: number): Rollout | undefined {
  const rollout = tx.state.table('rollout').get(name);
  return rollout?.createdIndex === createdIndex ? rollout : undefined;
}

/** Applies `rolloutReport`, in which a host reports its progress. */
export function applyRolloutReport(tx: Transaction, command: RolloutCommand<'rolloutReport'>): Verdict {
  const { name, createdIndex, hostId, report } = command;
  const rollout = findRollout(tx, name, createdIndex);
  const host = rollout === undefined ? undefined : hostOf(tx.state, rollout, hostId);
  if (rollout === undefined || host === undefined) return notFound('rollout', name, 'it was dropped');
  switch (report.type) {
    case 'locked':
      if (host.step !== 'building') return movedOn(rollout);
      if (!needsRevision(rollout)) return unchanged();
      tx.put({ ...rollout, locked: report.flake });
      return done();
    case 'built':
      return applyBuilt(tx, rollout, host, report);
    case 'failed':
      if (host.step !== 'building') return movedOn(rollout);
      setStep(tx, host, { step: 'failed', message: report.message });
      tx.event(aboutRollout(rollout), 'HostFailed', `${host.host} was not changed: ${report.message}`, 'error');
      return done();
    case 'retrying':
      if (host.step !== 'building' || !isUnattended(tx.state, rollout)) return movedOn(rollout);
      tx.put<RolloutHost>({ ...host, retrying: true, message: report.message });
      return done();
    case 'drifted':
      if (!awaitsTurn(rollout, host) || host.from !== report.from || !isUnattended(tx.state, rollout))
        return movedOn(rollout);
      buildAgain(tx, rollout, host, 'somebody has switched it since its build');
      return done();
    case 'passed':
      return applyPassed(tx, rollout, host, report);
    case 'ended':
      return applyEnded(tx, rollout, host, report);
    case 'ill':
      if (host.step !== 'updated' || host.back === true || isFinished(rollout)) return movedOn(rollout);
      if (host.ill === true) return unchanged();
      tx.put({ ...host, ill: true, message: report.message });
      tx.event(aboutRollout(rollout), 'HostFailed', `${host.host} did not stay healthy: ${report.message}`, 'error');
      return done();
  }
}

/**
 * Sends a host back to the `building` step. It compares the new system with the one that it runs now, and then waits
 * for a turn again.
 */
function buildAgain(tx: Transaction, rollout: Rollout, host: RolloutHost, why: string): void {
  const { token: _token, from: _from, to: _to, way: _way, changes: _changes, yields: _yields, ...rest } = host;
  setStep(tx, rest, { step: 'building', message: why });
  tx.event(aboutRollout(rollout), 'HostRepeats', `${host.host} builds again: ${why}`, 'warning');
}

/**
 * Returns the name of another stored rollout in which this host tried the system `to` and rolled back from it, if any.
 */
function earlierFailedRollout(tx: Transaction, { hostId, rollout }: RolloutHost, to: string): string | undefined {
  for (const other of tx.state.table('rollout').all()) {
    if (other.name === rollout) continue;
    const one = hostOf(tx.state, other, hostId);
    const hasRolledBack = one?.step === 'returned' && one.back !== true && one.interrupted !== true;
    if (hasRolledBack && one.to === to) return other.name;
  }
  return undefined;
}

/**
 * Records a host's build. The host becomes ready for its turn, unless it already runs that system or has rolled back
 * from it before.
 */
function applyBuilt(tx: Transaction, rollout: Rollout, host: RolloutHost, report: ReportOf<'built'>): Verdict {
  if (host.step !== 'building' || revisionStep(tx.state, rollout, host.hostId) !== 'build') return movedOn(rollout);
  const { from, to, way, changes, unchanged: isUnchanged } = report;
  const buildResult = { from, to, way, ...(changes === '' ? {} : { changes }) };
  if (isUnchanged) {
    setStep(tx, host, { ...buildResult, step: 'unchanged', message: 'runs this system already' });
    return done();
  }
  const { action, retry } = rollout.spec;
  const failedRollout = action === 'switch' && retry !== true ? earlierFailedRollout(tx, host, to) : undefined;
  if (failedRollout !== undefined) {
    // For a follow, the follow's warning gives the advice.
    const wayOut = followOf(tx.state, rollout) ? '' : ': change the configuration, or start the rollout with --retry';
    const message = `it rolled back from this system in rollout ${failedRollout}${wayOut}`;
    setStep(tx, host, { ...buildResult, step: 'failed', message });
    tx.event(aboutRollout(rollout), 'HostFailed', `${host.host} was not changed: ${message}`, 'error');
    return done();
  }
  setStep(tx, host, { ...buildResult, step: 'ready' });
  // A host that boots from the network needs an image of the new system on the boot servers.
  wantTrialImage(tx, rollout, host.hostId, to);
  return done();
}

/**
 * Allows a host that has passed its checks to keep its new system, unless the rollout is rolling back or only tests the
 * system.
 */
function applyPassed(tx: Transaction, rollout: Rollout, host: RolloutHost, { token }: ReportOf<'passed'>): Verdict {
  if (host.token !== token) return movedOn(rollout);
  if (host.step === 'keeping') return unchanged();
  const mustRollBack = rollout.state === 'returning' && host.back !== true;
  if (host.step !== 'switching' || mustRollBack || rollout.spec.action === 'test') return movedOn(rollout);
  setStep(tx, host, { step: 'keeping', message: 'passed its checks' });
  return done();
}

/**
 * The event reason and text for each outcome of a turn. After an update: `kept`, or `gone` if the host rolled back.
 * After a requested rollback: `back`, or `stuck` if it failed.
 */
const TURN_OUTCOMES = {
  kept: ['HostUpdated', 'runs its new system'],
  gone: ['HostReturned', 'rolled back to its previous system'],
  back: ['HostReturned', 'rolled back to its previous system'],
  stuck: ['HostFailed', 'could not roll back, and still runs the system of the rollout'],
} as const;

/**
 * Records the outcome of a host's turn and ends the rollout's cordon. In the rollout of a follow, an interrupted turn
 * is repeated.
 */
function applyEnded(tx: Transaction, rollout: Rollout, host: RolloutHost, report: ReportOf<'ended'>): Verdict {
  const { token, kept, message } = report;
  if (host.token !== token || !isTaken(host)) return movedOn(rollout);
  let step: RolloutStep = kept ? 'updated' : 'returned';
  // In a requested rollback, the system that the host keeps is its previous one, so the outcomes are swapped.
  if (host.back === true) step = kept ? 'returned' : 'updated';
  // A test always rolls back. It has succeeded if the host reports no reason.
  if (rollout.spec.action === 'test' && !kept && message === '') step = 'tried';
  endTrial(tx, host, kept);
  endCordon(tx, host);
  const { drained: _, ...rest } = host;
  const repeats = (host.repeats ?? 0) + 1;
  if (report.interrupted && !kept && repeats <= REPEATS_MAX && isUnattended(tx.state, rollout)) {
    buildAgain(tx, rollout, { ...rest, repeats }, message);
    return done();
  }
  const isInterrupted = report.interrupted === true || (rollout.state === 'returning' && host.back !== true);
  const ill = report.ill === true && step === 'updated' ? ({ ill: true } as const) : {};
  setStep(tx, rest, { step, message, ...ill, ...(isInterrupted && !kept ? { interrupted: true } : {}) });
  // The rollout was aborted after this host had been allowed to keep its new system.
  if (rollout.state === 'returning' && step === 'updated' && host.back !== true) scheduleRollback(tx, rest);
  const [reason, text] = TURN_OUTCOMES[host.back === true ? (kept ? 'back' : 'stuck') : kept ? 'kept' : 'gone'];
  const why = message === '' ? '' : `: ${message}`;
  const isSuccess = (kept || step === 'tried') && report.ill !== true;
  tx.event(aboutRollout(rollout), reason, `${host.host} ${text}${why}`, isSuccess ? 'info' : 'error');
  return done();
}

/** Lets the host take VMs again, if the rollout has cordoned it. */
function endCordon(tx: Transaction, { drained, hostId }: RolloutHost): void {
  const host = tx.state.host(hostId);
  if (drained === true && host !== undefined) applyHostUndrain(tx, { type: 'hostUndrain', name: host.name });
}

/** Applies `rolloutControl`, one step of the leader's controller. */
export function applyRolloutControl(tx: Transaction, command: RolloutCommand<'rolloutControl'>): Verdict {
  const { name, createdIndex, step } = command;
  const rollout = findRollout(tx, name, createdIndex);
  if (rollout === undefined || isFinished(rollout)) return movedOn({ name });
  switch (step.type) {
    case 'begin':
      return beginTurn(tx, rollout, step);
    case 'drained':
      return drained(tx, rollout, step);
    case 'skip':
      return skipHost(tx, rollout, step);
    case 'pause':
      if (rollout.state !== 'running') return movedOn(rollout);
      pauseRollout(tx, rollout, step.message);
      return done();
    case 'yield':
      return yieldVote(tx, rollout, step);
    case 'send':
      return send(tx, rollout, step);
    case 'settle':
      return settleHost(tx, rollout, step);
    case 'overdue':
      return skipBlockedHost(tx, rollout, step) ?? giveUpWaiting(tx, rollout, step);
    case 'finish':
      return finishRollout(tx, rollout);
  }
}

/**
 * In the rollout of a follow, skips a host that cannot reboot because a set cannot spare its VMs. That is no fault of
 * the new system, so the rollout continues. Returns undefined in all other cases.
 */
function skipBlockedHost(
  tx: Transaction,
  rollout: Rollout,
  { hostId, message }: ControlOf<'overdue'>,
): Verdict | undefined {
  const one = hostId === undefined || !isUnattended(tx.state, rollout) ? undefined : hostOf(tx.state, rollout, hostId);
  if (one?.step !== 'ready' && one?.step !== 'draining') return undefined;
  endCordon(tx, one);
  const { drained: _, ...rest } = one;
  setStep(tx, rest, { step: 'skipped', message });
  tx.event(aboutRollout(rollout), 'HostSkipped', message, 'warning');
  return done();
}

/** Sets `yields` on the only voter, so that the leader gives its vote to another host before its turn. */
function yieldVote(tx: Transaction, rollout: Rollout, { hostId }: ControlOf<'yield'>): Verdict {
  const one = hostOf(tx.state, rollout, hostId);
  if ((one?.step !== 'ready' && one?.step !== 'draining') || !isProceeding(rollout)) return movedOn(rollout);
  if (one.yields === true) return unchanged();
  tx.put({ ...one, yields: true });
  tx.event(aboutRollout(rollout), 'VoteMoves', `${one.host} is the only voter, so its vote moves before its turn`);
  return done();
}

/** Gives a host its turn. A host that must reboot and has VMs drains first, if the rollout allows time for that. */
function beginTurn(tx: Transaction, rollout: Rollout, { hostId, lost }: ControlOf<'begin'>): Verdict {
  const host = tx.state.host(hostId);
  const one = hostOf(tx.state, rollout, hostId);
  if (host === undefined || one?.step !== 'ready' || !isProceeding(rollout)) return movedOn(rollout);
  const why = whyNotYet(tx.state, rollout, host, { lost, soaking: new Set(), atMs: tx.atMs });
  if (why !== undefined) return no(ERROR_CODES.refused, why, { name: rollout.name, host: host.name });
  const { drainSeconds } = rollout.spec;
  const vms = withReadyVms(tx.state, one);
  if (one.way === 'reboot' && drainSeconds > 0 && [...tx.state.vmsOnHost(hostId)].length > 0) {
    const mustUncordon = startDrain(tx, host, drainSeconds);
    setStep(tx, one, { step: 'draining', ...vms, ...(mustUncordon ? { drained: true } : {}) });
    return done();
  }
  setStep(tx, one, { step: 'switching', token: tx.index, ...vms });
  return done();
}

/**
 * Lets a drained host switch, or skips it if the rollout was aborted. The conditions are checked again, because the
 * quorum may have changed while its VMs moved.
 */
function drained(tx: Transaction, rollout: Rollout, { hostId, lost }: ControlOf<'drained'>): Verdict {
  const host = tx.state.host(hostId);
  const one = hostOf(tx.state, rollout, hostId);
  if (host === undefined || one?.step !== 'draining') return movedOn(rollout);
  const isAborted = rollout.state === 'stopping' || (rollout.state === 'returning' && one.back !== true);
  if (isAborted) {
    endCordon(tx, one);
    const { drained: _, ...rest } = one;
    setStep(tx, rest, { step: 'skipped', message: 'the rollout was aborted' });
    return done();
  }
  const why = whyNotSwitch(tx.state, rollout, one, host, lost);
  if (why !== undefined) return no(ERROR_CODES.refused, why, { name: rollout.name, host: host.name });
  setStep(tx, one, { step: 'switching', token: tx.index, ...withReadyVms(tx.state, one) });
  return done();
}

/**
 * Skips an unreachable or removed host. A host whose turn has begun stays in the rollout until it reports or is no
 * longer a member. After an abort, the leader also gives up on such a host if it has been silent for too long. The host
 * then rolls back on its own.
 */
function skipHost(tx: Transaction, rollout: Rollout, { hostId }: ControlOf<'skip'>): Verdict {
  const host = tx.state.host(hostId);
  const one = hostOf(tx.state, rollout, hostId);
  if (one === undefined || isHostDone(one)) return movedOn(rollout);
  const isGone = host === undefined || host.membership === 'lost';
  const isGivenUp = isTaken(one) && rollout.state === 'stopping';
  // A member is not skipped while it is in its turn (unless given up), must be rolled back, or is reachable.
  if (!isGone && ((isTaken(one) && !isGivenUp) || one.back === true || host.reachable)) return movedOn(rollout);
  const message = isGone
    ? 'the host is no longer a member'
    : isGivenUp
      ? 'the host has been unreachable since its update began: see `n3xctl host drift` when it is back'
      : 'the host was unreachable';
  endCordon(tx, one);
  const { drained: _, ...rest } = one;
  setStep(tx, rest, { step: 'skipped', message });
  tx.event(aboutRollout(rollout), 'HostSkipped', `${one.host}: ${message}`, 'warning');
  return done();
}

/**
 * Ends a rollout once all its hosts have finished. Unless it was aborted without a rollback, their VMs must be ready
 * again too.
 */
function finishRollout(tx: Transaction, rollout: Rollout): Verdict {
  const all = hostsOf(tx.state, rollout);
  if (rollout.state === 'planned' || rollout.state === 'paused' || !all.every(isHostDone)) return movedOn(rollout);
  const why = isProceeding(rollout) ? whoIsNotReady(tx.state, rollout, all) : undefined;
  if (why !== undefined) return no(ERROR_CODES.refused, why, { name: rollout.name });
  for (const one of all) if (one.vms !== undefined) tx.put(withoutVmList(one));
  const counts = new Map<RolloutStep, number>();
  for (const { step } of all) counts.set(step, (counts.get(step) ?? 0) + 1);
  const message = [...counts].map(([step, count]) => `${count} ${step}`).join(', ');
  const next = rollout.state === 'running' ? 'done' : 'aborted';
  setState(tx, rollout, next, message);
  sweepImages(tx);
  tx.event(aboutRollout(rollout), next === 'done' ? 'Finished' : 'Ended', message);
  return done();
}
