/** The progress of rollouts: reports of hosts, and steps of the leader's controller. */
import { ERROR_CODES } from '../../base/errors.ts';
import { goesOn, isFinished, needsRevision, type Rollout } from '../../model/rollout/rollout.ts';
import { isTaken, isThrough, type RolloutHost, type RolloutStep } from '../../model/rollout/rollout-host.ts';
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
import { aboutRollout, movedOn, pause, setState, setStep, takeBack } from './rollout.ts';
import { whyNotSwitch, whyNotYet } from './turns.ts';
import { giveUpWaiting, send, settle, settled } from './vm-steps.ts';
import { whoIsNotReady, withReadyVms } from './vms.ts';

/** How often a host of a follow begins again after a turn that was interrupted. */
const REPEATS_MAX = 3;

type ReportOf<T extends RolloutReport['type']> = Extract<RolloutReport, { type: T }>;

/** The rollout that a report or step is about. */
function find(tx: Transaction, name: string, createdIndex: number): Rollout | undefined {
  const rollout = tx.state.table('rollout').get(name);
  return rollout?.createdIndex === createdIndex ? rollout : undefined;
}

/** `rolloutReport`. */
export function applyRolloutReport(tx: Transaction, command: RolloutCommand<'rolloutReport'>): Verdict {
  const { name, createdIndex, hostId, report } = command;
  const rollout = find(tx, name, createdIndex);
  const host = rollout === undefined ? undefined : hostOf(tx.state, rollout, hostId);
  if (rollout === undefined || host === undefined) return notFound('rollout', name, 'it was dropped');
  switch (report.type) {
    case 'locked':
      if (host.step !== 'building') return movedOn(rollout);
      if (!needsRevision(rollout)) return unchanged();
      tx.put({ ...rollout, locked: report.flake });
      return done();
    case 'built':
      return built(tx, rollout, host, report);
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
      return passed(tx, rollout, host, report);
    case 'ended':
      return ended(tx, rollout, host, report);
    case 'ill':
      if (host.step !== 'updated' || host.back === true || isFinished(rollout)) return movedOn(rollout);
      if (host.ill === true) return unchanged();
      tx.put({ ...host, ill: true, message: report.message });
      tx.event(aboutRollout(rollout), 'HostFailed', `${host.host} did not stay healthy: ${report.message}`, 'error');
      return done();
  }
}

/** The host compares the new system with the one that it runs now, and then waits for a turn. */
function buildAgain(tx: Transaction, rollout: Rollout, host: RolloutHost, why: string): void {
  const { token: _token, from: _from, to: _to, way: _way, changes: _changes, yields: _yields, ...rest } = host;
  setStep(tx, rest, { step: 'building', message: why });
  tx.event(aboutRollout(rollout), 'HostRepeats', `${host.host} builds again: ${why}`, 'warning');
}

/** The last time that this host went back from this system, in any rollout that is stored. */
function failedBefore(tx: Transaction, { hostId, rollout }: RolloutHost, to: string): string | undefined {
  for (const other of tx.state.table('rollout').all()) {
    if (other.name === rollout) continue;
    const one = hostOf(tx.state, other, hostId);
    const isRefused = one?.step === 'returned' && one.back !== true && one.interrupted !== true;
    if (isRefused && one.to === to) return other.name;
  }
  return undefined;
}

function built(tx: Transaction, rollout: Rollout, host: RolloutHost, report: ReportOf<'built'>): Verdict {
  if (host.step !== 'building' || revisionStep(tx.state, rollout, host.hostId) !== 'build') return movedOn(rollout);
  const { from, to, way, changes, unchanged: isUnchanged } = report;
  const found = { from, to, way, ...(changes === '' ? {} : { changes }) };
  if (isUnchanged) {
    setStep(tx, host, { ...found, step: 'unchanged', message: 'runs this system already' });
    return done();
  }
  const { action, retry } = rollout.spec;
  const before = action === 'switch' && retry !== true ? failedBefore(tx, host, to) : undefined;
  if (before !== undefined) {
    // The warning of a follow has its own way out.
    const wayOut = followOf(tx.state, rollout) ? '' : ': change the configuration, or start the rollout with --retry';
    const message = `it rolled back from this system in rollout ${before}${wayOut}`;
    setStep(tx, host, { ...found, step: 'failed', message });
    tx.event(aboutRollout(rollout), 'HostFailed', `${host.host} was not changed: ${message}`, 'error');
    return done();
  }
  setStep(tx, host, { ...found, step: 'ready' });
  wantTrialImage(tx, rollout, host.hostId, to);
  return done();
}

/** The host may keep its new system, unless the rollout was aborted to go back. */
function passed(tx: Transaction, rollout: Rollout, host: RolloutHost, { token }: ReportOf<'passed'>): Verdict {
  if (host.token !== token) return movedOn(rollout);
  if (host.step === 'keeping') return unchanged();
  const goesBack = rollout.state === 'returning' && host.back !== true;
  if (host.step !== 'switching' || goesBack || rollout.spec.action === 'test') return movedOn(rollout);
  setStep(tx, host, { step: 'keeping', message: 'passed its checks' });
  return done();
}

/** Reasons and texts of events: with the new system, without it, and the same for hosts that are taken back. */
const ENDS = {
  kept: ['HostUpdated', 'runs its new system'],
  gone: ['HostReturned', 'rolled back to its previous system'],
  back: ['HostReturned', 'rolled back to its previous system'],
  stuck: ['HostFailed', 'could not roll back, and still runs the system of the rollout'],
} as const;

function ended(tx: Transaction, rollout: Rollout, host: RolloutHost, report: ReportOf<'ended'>): Verdict {
  const { token, kept, message } = report;
  if (host.token !== token || !isTaken(host)) return movedOn(rollout);
  let step: RolloutStep = kept ? 'updated' : 'returned';
  if (host.back === true) step = kept ? 'returned' : 'updated';
  if (rollout.spec.action === 'test' && !kept && message === '') step = 'tried';
  endTrial(tx, host, kept);
  release(tx, host);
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
  if (rollout.state === 'returning' && step === 'updated' && host.back !== true) takeBack(tx, rest);
  const [reason, text] = ENDS[host.back === true ? (kept ? 'back' : 'stuck') : kept ? 'kept' : 'gone'];
  const why = message === '' ? '' : `: ${message}`;
  const isWell = (kept || step === 'tried') && report.ill !== true;
  tx.event(aboutRollout(rollout), reason, `${host.host} ${text}${why}`, isWell ? 'info' : 'error');
  return done();
}

/** Lets the host take VMs again, if the rollout has cordoned it. */
function release(tx: Transaction, { drained, hostId }: RolloutHost): void {
  const host = tx.state.host(hostId);
  if (drained === true && host !== undefined) applyHostUndrain(tx, { type: 'hostUndrain', name: host.name });
}

/** `rolloutControl`. */
export function applyRolloutControl(tx: Transaction, command: RolloutCommand<'rolloutControl'>): Verdict {
  const { name, createdIndex, step } = command;
  const rollout = find(tx, name, createdIndex);
  if (rollout === undefined || isFinished(rollout)) return movedOn({ name });
  switch (step.type) {
    case 'begin':
      return begin(tx, rollout, step);
    case 'drained':
      return drained(tx, rollout, step);
    case 'skip':
      return skip(tx, rollout, step);
    case 'pause':
      if (rollout.state !== 'running') return movedOn(rollout);
      pause(tx, rollout, step.message);
      return done();
    case 'yield':
      return yieldVote(tx, rollout, step);
    case 'send':
      return send(tx, rollout, step);
    case 'settle':
      return settle(tx, rollout, step);
    case 'overdue':
      return leaveOut(tx, rollout, step) ?? giveUpWaiting(tx, rollout, step);
    case 'finish':
      return finish(tx, rollout);
  }
}

/** A set that cannot spare its VMs says nothing about a new system. So a follow goes on without that host. */
function leaveOut(tx: Transaction, rollout: Rollout, { hostId, message }: ControlOf<'overdue'>): Verdict | undefined {
  const one = hostId === undefined || !isUnattended(tx.state, rollout) ? undefined : hostOf(tx.state, rollout, hostId);
  if (one?.step !== 'ready' && one?.step !== 'draining') return undefined;
  release(tx, one);
  const { drained: _, ...rest } = one;
  setStep(tx, rest, { step: 'skipped', message });
  tx.event(aboutRollout(rollout), 'HostSkipped', message, 'warning');
  return done();
}

/** The membership controller moves the vote of a host with this mark. */
function yieldVote(tx: Transaction, rollout: Rollout, { hostId }: ControlOf<'yield'>): Verdict {
  const one = hostOf(tx.state, rollout, hostId);
  if ((one?.step !== 'ready' && one?.step !== 'draining') || !goesOn(rollout)) return movedOn(rollout);
  if (one.yields === true) return unchanged();
  tx.put({ ...one, yields: true });
  tx.event(aboutRollout(rollout), 'VoteMoves', `${one.host} is the only voter, so its vote moves before its turn`);
  return done();
}

function begin(tx: Transaction, rollout: Rollout, { hostId, lost }: ControlOf<'begin'>): Verdict {
  const host = tx.state.host(hostId);
  const one = hostOf(tx.state, rollout, hostId);
  if (host === undefined || one?.step !== 'ready' || !goesOn(rollout)) return movedOn(rollout);
  const why = whyNotYet(tx.state, rollout, host, { lost, soaking: new Set(), atMs: tx.atMs });
  if (why !== undefined) return no(ERROR_CODES.refused, why, { name: rollout.name, host: host.name });
  const { drainSeconds } = rollout.spec;
  const vms = withReadyVms(tx.state, one);
  if (one.way === 'reboot' && drainSeconds > 0 && [...tx.state.vmsOnHost(hostId)].length > 0) {
    const cordons = startDrain(tx, host, drainSeconds);
    setStep(tx, one, { step: 'draining', ...vms, ...(cordons ? { drained: true } : {}) });
    return done();
  }
  setStep(tx, one, { step: 'switching', token: tx.index, ...vms });
  return done();
}

/** The host switches now. The quorum may have changed while its VMs moved. */
function drained(tx: Transaction, rollout: Rollout, { hostId, lost }: ControlOf<'drained'>): Verdict {
  const host = tx.state.host(hostId);
  const one = hostOf(tx.state, rollout, hostId);
  if (host === undefined || one?.step !== 'draining') return movedOn(rollout);
  const isAborted = rollout.state === 'stopping' || (rollout.state === 'returning' && one.back !== true);
  if (isAborted) {
    release(tx, one);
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
 * Only hosts that have not been changed can be left out. Others count until they have reported, or are no members. After an
 * abort, the leader gives up hosts that have been silent for too long. They go back without the cluster.
 */
function skip(tx: Transaction, rollout: Rollout, { hostId }: ControlOf<'skip'>): Verdict {
  const host = tx.state.host(hostId);
  const one = hostOf(tx.state, rollout, hostId);
  if (one === undefined || isThrough(one)) return movedOn(rollout);
  const isGone = host === undefined || host.membership === 'lost';
  const isGivenUp = isTaken(one) && rollout.state === 'stopping';
  if (!isGone && ((isTaken(one) && !isGivenUp) || one.back === true || host.reachable)) return movedOn(rollout);
  const message = isGone
    ? 'the host is no longer a member'
    : isGivenUp
      ? 'the host has been unreachable since its update began: see `n3xctl host drift` when it is back'
      : 'the host was unreachable';
  release(tx, one);
  const { drained: _, ...rest } = one;
  setStep(tx, rest, { step: 'skipped', message });
  tx.event(aboutRollout(rollout), 'HostSkipped', `${one.host}: ${message}`, 'warning');
  return done();
}

function finish(tx: Transaction, rollout: Rollout): Verdict {
  const all = hostsOf(tx.state, rollout);
  if (rollout.state === 'planned' || rollout.state === 'paused' || !all.every(isThrough)) return movedOn(rollout);
  const why = goesOn(rollout) ? whoIsNotReady(tx.state, rollout, all) : undefined;
  if (why !== undefined) return no(ERROR_CODES.refused, why, { name: rollout.name });
  for (const one of all) if (one.vms !== undefined) tx.put(settled(one));
  const counts = new Map<RolloutStep, number>();
  for (const { step } of all) counts.set(step, (counts.get(step) ?? 0) + 1);
  const message = [...counts].map(([step, count]) => `${count} ${step}`).join(', ');
  const next = rollout.state === 'running' ? 'done' : 'aborted';
  setState(tx, rollout, next, message);
  sweepImages(tx);
  tx.event(aboutRollout(rollout), next === 'done' ? 'Finished' : 'Ended', message);
  return done();
}
