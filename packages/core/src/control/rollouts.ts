/**
 * Advances rollouts: gives hosts their turn, a few at a time, and pauses when hosts fail. A host is "taken" while the
 * rollout has it out of service, and "settling" while its VMs return after its turn. Everything but the timers follows
 * from the state, so a new leader just continues. `apply` checks the limits of each step again.
 *
 * The leader counts soak times and ready timeouts on its monotonic clock. A new leader restarts them.
 */

import { rotatedBySeed } from '../base/in-turn.ts';
import type { RolloutControl } from '../machine/rollout/commands.ts';
import { busyServer, isServer, reachableServers, serverPauseMs } from '../machine/rollout/fleet.ts';
import { followBlocker, followOf } from '../machine/rollout/followed.ts';
import { hostsOf, listed, newFailuresOf, whyOnlyVoter } from '../machine/rollout/guard.ts';
import { nextTurn, whyNotSwitch } from '../machine/rollout/turns.ts';
import { isSettling } from '../machine/rollout/vms.ts';
import type { ClusterState } from '../machine/state/state.ts';
import type { Host } from '../model/host/host.ts';
import { isFinished, isProceeding, type Rollout } from '../model/rollout/rollout.ts';
import { isHostDone, isTaken, type RolloutHost } from '../model/rollout/rollout-host.ts';
import { CONTROL_OPTIONS, type Decision, type LeaderView, wasHeardWithin } from './decision.ts';
import { drainsTakeTurns, isMoveInFlight, wouldProgress } from './moves.ts';
import { overdueReboot, overdueVms, planNextReturn, type Timers } from './rollout-vms.ts';

/** One host in a rollout: `one` is the rollout's record of it, and `host` is the cluster's. */
interface Participant {
  readonly one: RolloutHost;
  readonly host: Host | undefined;
  /** Whether it was updated, and has not yet been healthy for the soak time. */
  readonly isSoaking: boolean;
  /** Whether it has been silent for too long since its turn began. */
  readonly isGone: boolean;
}

/** Time in ms that an updated host may be silent, for example while its n3xd restarts, before that is a failure. */
export const SILENT_MS = 60_000;
/**
 * Maximum extra time in ms, beyond the rollout's timeout, for which a switching host may be silent. After a live switch
 * it may have to reactivate its previous system. With a reboot it may restart twice: into the new system, and back.
 */
export const SWITCH_SILENCE_MS = { live: 900_000, reboot: 1_500_000 } as const;

/** Maximum number of hosts that go from their drain to their switch in one pass. For each, `apply` looks at all hosts of the rollout. */
const DRAINED_PER_PASS = 16;

/** Returns the time in ms for which a host may be silent at its current step. */
function allowedSilenceMs({ spec }: Rollout, one: RolloutHost): number {
  if (!isTaken(one)) return SILENT_MS;
  // A host that is being drained has not changed yet.
  const extraMs = one.step === 'draining' ? 0 : SWITCH_SILENCE_MS[one.way ?? 'live'];
  return SILENT_MS + spec.timeoutSeconds * 1000 + extraMs;
}

/**
 * Returns the voters that the leader does not hear from now, even if the state still shows them as reachable. At most
 * 16.
 */
function lostVoters(view: LeaderView, nowMs: number): number[] {
  const { voters } = view.confState;
  return voters.filter((id) => !wasHeardWithin(view, id, CONTROL_OPTIONS.backWithinMs, nowMs)).slice(0, 16);
}

/** Returns why the rollout must pause for a user; undefined if it can continue. */
function whyPause(state: ClusterState, rollout: Rollout, participants: readonly Participant[]): string | undefined {
  // `accepted` lists the hosts whose failure a user has accepted by resuming the rollout.
  const gone = participants
    .filter(({ one, isGone }) => isGone && !rollout.accepted.includes(one.hostId))
    .map(({ one }) => one);
  const failures = newFailuresOf(state, rollout);
  if (failures.length + gone.length === 0) return undefined;
  const names = listed([...failures, ...gone].map(({ host }) => host));
  const remedy = followOf(state, rollout) === undefined ? ', then resume or abort it' : '';
  return `${names} failed: see \`n3xctl rollout status ${rollout.name}\`${remedy}`;
}

/**
 * Whether the rollout can skip this host: it is no longer in the cluster, or it is unreachable and was not changed. In
 * the latter case, `othersAreThrough` must say that only unreachable hosts are left.
 */
function canSkip({ one, host, isGone }: Participant, rollout: Rollout, othersAreThrough: boolean): boolean {
  if (isHostDone(one)) return false;
  if (host === undefined || host.membership === 'lost') return true;
  // The host should have rolled back long ago, and an aborted rollout need not wait for its report.
  if (isTaken(one) && isGone && rollout.state === 'stopping') return true;
  // A host that must roll back is never skipped, however long it is unreachable.
  const mayWait = one.back === true || (rollout.spec.offline === 'wait' && rollout.state === 'running');
  return !isTaken(one) && !host.reachable && othersAreThrough && !mayWait;
}

/** One rollout in one pass of the leader. */
interface Situation {
  readonly state: ClusterState;
  readonly rollout: Rollout;
  readonly parts: readonly Participant[];
  readonly view: LeaderView;
  /** The voters that the leader does not hear from now. */
  readonly lost: readonly number[];
  readonly timers: Timers;
  /** The length of the pause between the turns of two servers, while it lasts. Otherwise 0. */
  readonly pauseMs: number;
  /** Whether no server has come or gone for the length of that pause. */
  readonly areServersSteady: boolean;
}

/** Whether a draining host may switch, or drops out after an abort. */
function isDrainOver({ state, rollout, view, lost, areServersSteady }: Situation, { one, host }: Participant): boolean {
  if (one.step !== 'draining' || host === undefined) return false;
  // The rollout was aborted, and this host is not being rolled back (`back`), so it drops out.
  if (rollout.state === 'stopping' || (rollout.state === 'returning' && one.back !== true)) return true;
  if (rollout.state === 'paused' || host.drain?.outcome === undefined) return false;
  if (isServer(host) && !areServersSteady) return false;
  // A stuck drain may be about to continue, because moves are in flight.
  if (host.drain.outcome === 'stuck' && isMoveInFlight(view)) return false;
  return whyNotSwitch(state, rollout, one, host, lost) === undefined;
}

/**
 * Returns the ids of the hosts whose drain is over. If a pass cannot examine all drains, a `stuck` outcome may be out
 * of date, so each pass rechecks one stuck drain.
 */
function drainedHosts(situation: Situation): number[] {
  const { state, rollout, parts, view } = situation;
  const drainedCandidates = parts.flatMap((part) => (isDrainOver(situation, part) ? (part.host ?? []) : []));
  const mayBeOutdated = drainedCandidates.length > 0 && rollout.state !== 'stopping' && drainsTakeTurns(state);
  const { sure = [], stuck = [] } = Object.groupBy(drainedCandidates, ({ drain }) =>
    mayBeOutdated && drain?.outcome === 'stuck' ? 'stuck' : 'sure',
  );
  const confirmed = rotatedBySeed(stuck, view.wallMs)
    .slice(0, 1)
    .filter((host) => !wouldProgress(state, host, view));
  return [...sure, ...confirmed].slice(0, DRAINED_PER_PASS).map(({ id }) => id);
}

/**
 * Returns the next step that sends VMs back to hosts whose turn is over. A host keeps its list of VMs until its soak
 * time ends, because some may fit only later.
 */
function nextSettling({ state, rollout, parts }: Situation, all: readonly RolloutHost[]): RolloutControl | undefined {
  for (const { one, host, isSoaking } of parts) {
    const next = isSettling(one) ? planNextReturn(state, rollout, all, one, host) : 'wait';
    if (typeof next !== 'string') return next;
    if (next === 'done' && !isSoaking) return { type: 'settle', hostId: one.hostId };
  }
  return undefined;
}

/**
 * Returns the step for hosts that are blocked only by being the sole voter, or by a set. A sole voter gets `yield`,
 * which hands its vote to another host. Returns nothing while another host is in progress.
 */
function nextForBlocked(
  { state, rollout, parts, timers }: Situation,
  ready: readonly RolloutHost[],
): RolloutControl | undefined {
  const emptied = parts.filter(({ one, host }) => one.step === 'draining' && host?.drain?.outcome !== undefined);
  const isBusy = (part: Participant) =>
    part.isSoaking || isSettling(part.one) || (isTaken(part.one) && !emptied.includes(part));
  if (parts.some(isBusy)) return undefined;
  const blockedHosts = emptied.length > 0 ? emptied.map(({ one }) => one) : ready;
  for (const one of blockedHosts) {
    const host = state.host(one.hostId);
    if (host?.reachable !== true || followBlocker(state, rollout, one) !== undefined) continue;
    if (one.yields !== true && whyOnlyVoter(state, host) !== undefined) return { type: 'yield', hostId: host.id };
    const rebootsNext = one.step === 'draining' || rollout.spec.drainSeconds === 0;
    const step = rebootsNext ? overdueReboot(state, rollout, one, timers) : undefined;
    if (step !== undefined) return step;
  }
  return undefined;
}

/** The next steps of one rollout, at most one for each host. */
function nextControls(situation: Situation): RolloutControl[] {
  const { state, rollout, parts, view, lost, timers } = situation;
  const all = parts.map(({ one }) => one);
  const unreachableHosts = parts.filter(
    ({ one, host }) => !isTaken(one) && !isHostDone(one) && host?.reachable === false,
  );
  const unfinished = parts.filter(({ one }) => !isHostDone(one));
  const isWaitingForUser = rollout.state === 'planned' || rollout.state === 'paused';
  const skips = parts
    .filter((part) => canSkip(part, rollout, !isWaitingForUser && unreachableHosts.length === unfinished.length))
    .map(({ one }): RolloutControl => ({ type: 'skip', hostId: one.hostId }));
  if (skips.length > 0 || isWaitingForUser) return skips;
  const isOver =
    unfinished.length === 0 && parts.every(({ one, isSoaking, isGone }) => !isSoaking && !isGone && one.ill !== true);
  // Do not pause after the last host, because there would be nothing to resume.
  const message = rollout.state === 'running' && !isOver ? whyPause(state, rollout, parts) : undefined;
  if (message !== undefined) return [{ type: 'pause', message }];
  const vmStep = isProceeding(rollout)
    ? (overdueVms(state, rollout, all, timers) ?? nextSettling(situation, all))
    : undefined;
  if (vmStep !== undefined) return [vmStep];
  const lostExcept = (hostId: number) => lost.filter((id) => id !== hostId);
  const drained = drainedHosts(situation);
  if (drained.length > 0) return drained.map((hostId) => ({ type: 'drained', hostId, lost: lostExcept(hostId) }));
  if (unfinished.length === 0) {
    const waits = parts.some(({ one, isSoaking }) => isSoaking || (isProceeding(rollout) && isSettling(one)));
    return waits ? [] : [{ type: 'finish' }];
  }
  if (rollout.state === 'stopping') return [];
  // Handing over the only vote changes the leader, which restarts the soak timers. They had already run out before the
  // handover, so ignore them.
  const hasYielded = all.some(({ step, yields }) => step === 'ready' && yields === true);
  const countsAsSoaking = ({ host, isSoaking }: Participant) => isSoaking && !(hasYielded && host?.reachable === true);
  const soaking = new Set(parts.filter(countsAsSoaking).map(({ one }) => one.hostId));
  const next = nextTurn(state, rollout, view.selfId, { lost, soaking, serverPauseMs: situation.pauseMs });
  if (!('why' in next)) return [{ type: 'begin', ...next, lost: lostExcept(next.hostId) }];
  const step = nextForBlocked(situation, next.held ?? []);
  return step === undefined ? [] : [step];
}

function keyOf({ name }: Rollout, step: RolloutControl): string {
  return step.type === 'skip' || step.type === 'drained' ? `rollout/${name}/${step.hostId}` : `rollout/${name}`;
}

/** Advances all rollouts while this host is leader. */
export class Rollouts {
  /** When each of this leader's timers began. */
  #timerStartsMs = new Map<string, number>();
  /** Number of turns that this leader has given to servers. The state shows a turn only later. */
  #serverTurns = 0;
  readonly #directHosts: number;

  /**
   * `directHosts` is the option of the control loop: the number of hosts up to which agents follow the leader without a
   * relay.
   */
  constructor(directHosts = Number.POSITIVE_INFINITY) {
    this.#directHosts = directHosts;
  }

  /** Call this when this host stops being leader. */
  clear(): void {
    this.#timerStartsMs = new Map();
  }

  /** Whether a timer runs. */
  get isBusy(): boolean {
    return this.#timerStartsMs.size > 0;
  }

  /** The next steps of all rollouts. */
  plan(state: ClusterState, nowMs: number, view: LeaderView): Decision[] {
    if (state.table('rollout').size + this.#timerStartsMs.size === 0) return [];
    const before = this.#timerStartsMs;
    this.#timerStartsMs = new Map();
    const timers: Timers = {
      runs: (key) => before.has(key),
      elapsedMs: (key) => {
        const sinceMs = before.get(key) ?? nowMs;
        this.#timerStartsMs.set(key, sinceMs);
        return nowMs - sinceMs;
      },
    };
    const decisions: Decision[] = [];
    for (const rollout of state.table('rollout').all()) {
      if (isFinished(rollout)) continue;
      const { name, createdIndex } = rollout;
      const parts = hostsOf(state, rollout).map((one) => this.#participantOf(state, rollout, one, view, timers, nowMs));
      const situation = { state, rollout, parts, view, lost: lostVoters(view, nowMs), timers };
      for (const step of nextControls({ ...situation, ...this.#serverPause(state, timers) })) {
        const key = keyOf(rollout, step);
        const command = { type: 'rolloutControl', name, createdIndex, step } as const;
        if (view.inFlight.has(key)) continue;
        decisions.push({ type: 'command', key, command });
        const startingHost = step.type === 'begin' ? state.host(step.hostId) : undefined;
        if (startingHost !== undefined && isServer(startingHost)) this.#serverTurns += 1;
      }
    }
    return decisions;
  }

  /**
   * Enforces the pause between the turns of two servers. Agents reconnect to a server gradually. If their other server
   * went down in the meantime, their VMs would be frozen.
   */
  #serverPause(state: ClusterState, timers: Timers): Pick<Situation, 'pauseMs' | 'areServersSteady'> {
    const pauseMs = serverPauseMs(state, this.#directHosts);
    if (pauseMs === 0) return { pauseMs, areServersSteady: true };
    // The keys contain the present servers and the number of turns, so a change of either starts a new timer.
    const key = `servers ${reachableServers(state).map(({ id }) => id)}`;
    const isOver = busyServer(state) === undefined && timers.elapsedMs(`${key} ${this.#serverTurns}`) >= pauseMs;
    return { pauseMs: isOver ? 0 : pauseMs, areServersSteady: timers.elapsedMs(key) >= pauseMs };
  }

  /** Determines whether a host is still in its soak time, or has been silent for too long. */
  #participantOf(
    state: ClusterState,
    rollout: Rollout,
    one: RolloutHost,
    view: LeaderView,
    timers: Timers,
    nowMs: number,
  ): Participant {
    const host = state.host(one.hostId);
    const mayFail = isTaken(one) || one.step === 'updated';
    if (!mayFail || one.back === true || host === undefined) return { one, host, isSoaking: false, isGone: false };
    if (!host.reachable) {
      const awayMs = nowMs - (view.peers.get(host.id)?.unreachableSinceMs ?? nowMs);
      const isGone = awayMs > allowedSilenceMs(rollout, one);
      return { one, host, isSoaking: !isGone && !isTaken(one), isGone };
    }
    if (isTaken(one)) return { one, host, isSoaking: false, isGone: false };
    // The soak timer starts again with a new attempt (`token`), or when the host has failed its health check (`ill`).
    const healthyMs = timers.elapsedMs(`${one.rollout}.${one.hostId}.${one.token}.${one.ill}`);
    return { one, host, isSoaking: healthyMs < rollout.spec.soakSeconds * 1000, isGone: false };
  }
}
