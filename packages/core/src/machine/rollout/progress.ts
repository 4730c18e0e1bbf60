/** The progress of rollouts: reports of hosts, and steps of the leader's controller. */
import { ERROR_CODES } from '../../base/errors.ts';
import { DRAIN_PARALLEL } from '../../model/drain.ts';
import type { Host } from '../../model/host.ts';
import { isFinished, needsRevision, type Rollout } from '../../model/rollout.ts';
import { isTaken, isThrough, type RolloutHost, type RolloutStep } from '../../model/rollout-host.ts';
import { applyHostDrain, applyHostUndrain } from '../host/drain.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, notFound, unchanged, type Verdict } from '../verdict.ts';
import type { RolloutCommand, RolloutControl, RolloutReport } from './commands.ts';
import { hostOf, hostsOf, whyNeeded } from './guard.ts';
import { revisionStep } from './revision.ts';
import { aboutRollout, setState, setStep, takeBack } from './rollout.ts';
import { whyNotYet } from './turns.ts';

type ReportOf<T extends RolloutReport['type']> = Extract<RolloutReport, { type: T }>;
type ControlOf<T extends RolloutControl['type']> = Extract<RolloutControl, { type: T }>;

function movedOn({ name }: Pick<Rollout, 'name'>): Verdict {
  return no(ERROR_CODES.conflict, `rollout ${name} has moved on`, { name });
}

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
    case 'passed':
      return passed(tx, rollout, host, report);
    case 'ended':
      return ended(tx, rollout, host, report);
    case 'ill':
      if (host.step !== 'updated' || host.back === true || isFinished(rollout)) return movedOn(rollout);
      if (host.ill === true) return unchanged();
      tx.put({ ...host, ill: true, message: report.message });
      tx.event(aboutRollout(rollout), 'HostFailed', `${host.host} did not stay well: ${report.message}`, 'error');
      return done();
  }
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
    const message = `it went back from this system in rollout ${before}: change the configuration, or start the rollout with --retry`;
    setStep(tx, host, { ...found, step: 'failed', message });
    tx.event(aboutRollout(rollout), 'HostFailed', `${host.host} was not changed: ${message}`, 'error');
    return done();
  }
  setStep(tx, host, { ...found, step: 'ready' });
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
  gone: ['HostReturned', 'went back to its previous system'],
  back: ['HostReturned', 'went back to its previous system'],
  stuck: ['HostFailed', 'could not go back, and still runs the system of the rollout'],
} as const;

function ended(tx: Transaction, rollout: Rollout, host: RolloutHost, report: ReportOf<'ended'>): Verdict {
  const { token, kept, message } = report;
  if (host.token !== token || !isTaken(host)) return movedOn(rollout);
  let step: RolloutStep = kept ? 'updated' : 'returned';
  if (host.back === true) step = kept ? 'returned' : 'updated';
  if (rollout.spec.action === 'test' && !kept && message === '') step = 'tried';
  release(tx, host);
  const { drained: _, ...rest } = host;
  const isInterrupted = report.interrupted === true || (rollout.state === 'returning' && host.back !== true);
  setStep(tx, rest, { step, message, ...(isInterrupted && !kept ? { interrupted: true } : {}) });
  // The rollout was aborted after this host had been allowed to keep its new system.
  if (rollout.state === 'returning' && step === 'updated' && host.back !== true) takeBack(tx, rest);
  const [reason, text] = ENDS[host.back === true ? (kept ? 'back' : 'stuck') : kept ? 'kept' : 'gone'];
  const why = message === '' ? '' : `: ${message}`;
  tx.event(aboutRollout(rollout), reason, `${host.host} ${text}${why}`, kept || step === 'tried' ? 'info' : 'error');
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
      setState(tx, rollout, 'paused', step.message);
      tx.event(aboutRollout(rollout), 'Paused', step.message, 'error');
      return done();
    case 'finish':
      return finish(tx, rollout);
  }
}

/** Drains a host that has to reboot. Returns whether the rollout must end the drain again. */
function startDrain(tx: Transaction, { name, cordonedSinceMs }: Host, seconds: number): boolean {
  const deadlineMs = tx.atMs + seconds * 1000;
  applyHostDrain(tx, { type: 'hostDrain', name, mode: 'drain', parallel: DRAIN_PARALLEL, deadlineMs });
  return cordonedSinceMs === undefined;
}

function begin(tx: Transaction, rollout: Rollout, { hostId, lost }: ControlOf<'begin'>): Verdict {
  const host = tx.state.host(hostId);
  const one = hostOf(tx.state, rollout, hostId);
  const goes = rollout.state === 'running' || rollout.state === 'returning';
  if (host === undefined || one?.step !== 'ready' || !goes) return movedOn(rollout);
  const why = whyNotYet(tx.state, rollout, host, { lost, soaking: new Set() });
  if (why !== undefined) return no(ERROR_CODES.refused, why, { name: rollout.name, host: host.name });
  const { drainSeconds } = rollout.spec;
  if (one.way === 'reboot' && drainSeconds > 0 && [...tx.state.vmsOnHost(hostId)].length > 0) {
    const cordons = startDrain(tx, host, drainSeconds);
    setStep(tx, one, { step: 'draining', ...(cordons ? { drained: true } : {}) });
    return done();
  }
  setStep(tx, one, { step: 'switching', token: tx.index });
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
  const why = whyNeeded(tx.state, host, lost);
  if (why !== undefined) return no(ERROR_CODES.refused, why, { name: rollout.name, host: host.name });
  setStep(tx, one, { step: 'switching', token: tx.index });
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
    ? 'the host is no member any more'
    : isGivenUp
      ? 'the host has been silent since its turn: see `n3xctl host drift` when it is back'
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
  const counts = new Map<RolloutStep, number>();
  for (const { step } of all) counts.set(step, (counts.get(step) ?? 0) + 1);
  const message = [...counts].map(([step, count]) => `${count} ${step}`).join(', ');
  const next = rollout.state === 'running' ? 'done' : 'aborted';
  setState(tx, rollout, next, message);
  tx.event(aboutRollout(rollout), next === 'done' ? 'Finished' : 'Ended', message);
  return done();
}
