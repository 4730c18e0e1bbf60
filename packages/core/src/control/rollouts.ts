/**
 * Moves rollouts on: gives hosts their turn, a few at a time, and stops when hosts fail. Everything but the timers
 * follows from the state, so a new leader just continues. `apply` checks the limits of each step again.
 *
 * The leader counts soak times and ready timeouts on its monotonic clock. A new leader has seen none of them, so it starts them again.
 */

import { inTurn } from '../base/in-turn.ts';
import { inForce } from '../machine/in-force.ts';
import type { RolloutControl } from '../machine/rollout/commands.ts';
import { busyServer, isServer, presentServers, serverPauseMs } from '../machine/rollout/fleet.ts';
import { followBlocker, followOf } from '../machine/rollout/followed.ts';
import { hostsOf, listed, newFailuresOf, whyOnlyVoter } from '../machine/rollout/guard.ts';
import { nextTurn, whyNotSwitch } from '../machine/rollout/turns.ts';
import { isSettling } from '../machine/rollout/vms.ts';
import type { ClusterState } from '../machine/state/state.ts';
import type { Host } from '../model/host/host.ts';
import { goesOn, isFinished, type Rollout } from '../model/rollout/rollout.ts';
import { isTaken, isThrough, type RolloutHost } from '../model/rollout/rollout-host.ts';
import { CONTROL_OPTIONS, type Decision, heard, type LeaderView } from './decision.ts';
import { drainsTakeTurns, isMoveInFlight, wouldProgress } from './moves.ts';
import { nextReturn, overdueReboot, overdueVms, type Timers } from './rollout-vms.ts';

/** One host of a rollout, with its member of the cluster. */
interface Part {
  readonly one: RolloutHost;
  readonly host: Host | undefined;
  /** Whether it was updated, and has not been well for the soak time yet. */
  readonly isSoaking: boolean;
  /** Whether it has been silent for too long since its turn began. */
  readonly isGone: boolean;
}

/** Time in ms that an updated host may be silent, for example while its n3xd restarts, before that is a failure. */
export const SILENT_MS = 60_000;
/**
 * Longest time in ms, beyond the time limit of the rollout, until a host that is changing can be heard again. Live, it
 * may have to activate its previous system. With a reboot it restarts twice: into the new system, and back.
 */
export const RETURN_MS = { live: 900_000, reboot: 1_500_000 } as const;

/** Maximum number of hosts that go from their drain to their switch in one pass. For each, `apply` looks at all hosts of the rollout. */
const DRAINED_PER_PASS = 16;

/** Time in ms that a host may be silent since its turn began. */
function silenceOf({ spec }: Rollout, one: RolloutHost): number {
  if (!isTaken(one)) return SILENT_MS;
  // A host that is being drained has not changed yet.
  const returnMs = one.step === 'draining' ? 0 : RETURN_MS[one.way ?? 'live'];
  return SILENT_MS + spec.timeoutSeconds * 1000 + returnMs;
}

/** Voters that the leader does not hear from now, whatever the state says yet. */
function lostVoters(view: LeaderView, nowMs: number): number[] {
  const { voters } = view.confState;
  return voters.filter((id) => !heard(view, id, CONTROL_OPTIONS.backWithinMs, nowMs)).slice(0, 16);
}

/** Why the rollout needs a user; undefined when it can go on. */
function whyPause(state: ClusterState, rollout: Rollout, parts: readonly Part[]): string | undefined {
  const gone = parts
    .filter(({ one, isGone }) => isGone && !rollout.accepted.includes(one.hostId))
    .map(({ one }) => one);
  const failures = newFailuresOf(state, rollout);
  if (failures.length + gone.length === 0) return undefined;
  const names = listed([...failures, ...gone].map(({ host }) => host));
  const wayOut = followOf(state, rollout) === undefined ? ', then resume or abort it' : '';
  return `${names} failed: see \`n3xctl rollout status ${rollout.name}\`${wayOut}`;
}

/** Whether the rollout can do without this host: it is gone, or it is away and was not changed. */
function canSkip({ one, host, isGone }: Part, rollout: Rollout, othersAreThrough: boolean): boolean {
  if (isThrough(one)) return false;
  if (host === undefined || host.membership === 'lost') return true;
  // It should have gone back long ago, and nobody has to wait for its report after an abort.
  if (isTaken(one) && isGone && rollout.state === 'stopping') return true;
  // A host that was updated must go back, however long it is away.
  const mayWait = one.back === true || (rollout.spec.offline === 'wait' && rollout.state === 'running');
  return !isTaken(one) && !host.reachable && othersAreThrough && !mayWait;
}

/** One rollout in one pass of the leader. */
interface Situation {
  readonly state: ClusterState;
  readonly rollout: Rollout;
  readonly parts: readonly Part[];
  readonly view: LeaderView;
  readonly lost: readonly number[];
  readonly timers: Timers;
  /** The length of the pause between two servers, while it lasts. Otherwise 0. */
  readonly pauseMs: number;
  /** Whether no server has come or gone for the length of that pause. */
  readonly areServersSteady: boolean;
}

/** Whether a draining host may switch, or drops out after an abort. */
function isDrainOver({ state, rollout, view, lost, areServersSteady }: Situation, { one, host }: Part): boolean {
  if (one.step !== 'draining' || host === undefined) return false;
  if (rollout.state === 'stopping' || (rollout.state === 'returning' && one.back !== true)) return true;
  if (rollout.state === 'paused' || host.drain?.outcome === undefined) return false;
  if (isServer(host) && !areServersSteady) return false;
  // A drain that was stuck may be about to go on.
  if (host.drain.outcome === 'stuck' && isMoveInFlight(view)) return false;
  return whyNotSwitch(state, rollout, one, host, lost) === undefined;
}

/** Ids of the hosts whose drain is over. If drains take turns, `stuck` may be out of date, so each pass confirms one. */
function drainedHosts(situation: Situation): number[] {
  const { state, rollout, parts, view } = situation;
  const over = parts.flatMap((part) => (isDrainOver(situation, part) ? (part.host ?? []) : []));
  const isUnsure = over.length > 0 && rollout.state !== 'stopping' && drainsTakeTurns(state);
  const { sure = [], stuck = [] } = Object.groupBy(over, ({ drain }) =>
    isUnsure && drain?.outcome === 'stuck' ? 'stuck' : 'sure',
  );
  const confirmed = inTurn(stuck, view.wallMs)
    .slice(0, 1)
    .filter((host) => !wouldProgress(state, host, view));
  return [...sure, ...confirmed].slice(0, DRAINED_PER_PASS).map(({ id }) => id);
}

/** Sends VMs to the hosts whose turn is over. A host keeps its list through its soak time, for VMs that fit only later. */
function nextSettling({ state, rollout, parts }: Situation, all: readonly RolloutHost[]): RolloutControl | undefined {
  for (const { one, host, isSoaking } of parts) {
    const next = isSettling(one) ? nextReturn(state, rollout, all, one, host) : 'wait';
    if (typeof next !== 'string') return next;
    if (next === 'done' && !isSoaking) return { type: 'settle', hostId: one.hostId };
  }
  return undefined;
}

/** The step for hosts that only their vote or a set holds up, once no other host is under way. */
function nextForHeld(
  { state, rollout, parts, timers }: Situation,
  ready: readonly RolloutHost[],
): RolloutControl | undefined {
  const emptied = parts.filter(({ one, host }) => one.step === 'draining' && host?.drain?.outcome !== undefined);
  const isBusy = (part: Part) =>
    part.isSoaking || isSettling(part.one) || (isTaken(part.one) && !emptied.includes(part));
  if (parts.some(isBusy)) return undefined;
  const held = emptied.length > 0 ? emptied.map(({ one }) => one) : ready;
  for (const one of held) {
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
  const away = parts.filter(({ one, host }) => !isTaken(one) && !isThrough(one) && host?.reachable === false);
  const open = parts.filter(({ one }) => !isThrough(one));
  const isStill = rollout.state === 'planned' || rollout.state === 'paused';
  const skips = parts
    .filter((part) => canSkip(part, rollout, !isStill && away.length === open.length))
    .map(({ one }): RolloutControl => ({ type: 'skip', hostId: one.hostId }));
  if (skips.length > 0 || isStill) return skips;
  const isOver =
    open.length === 0 && parts.every(({ one, isSoaking, isGone }) => !isSoaking && !isGone && one.ill !== true);
  // After the last host there is nothing to resume.
  const message = rollout.state === 'running' && !isOver ? whyPause(state, rollout, parts) : undefined;
  if (message !== undefined) return [{ type: 'pause', message }];
  const aboutVms = goesOn(rollout)
    ? (overdueVms(state, rollout, all, timers) ?? nextSettling(situation, all))
    : undefined;
  if (aboutVms !== undefined) return [aboutVms];
  const others = (hostId: number) => lost.filter((id) => id !== hostId);
  const drained = drainedHosts(situation);
  if (drained.length > 0) return drained.map((hostId) => ({ type: 'drained', hostId, lost: others(hostId) }));
  if (open.length === 0) {
    const waits = parts.some(({ one, isSoaking }) => isSoaking || (goesOn(rollout) && isSettling(one)));
    return waits ? [] : [{ type: 'finish' }];
  }
  if (rollout.state === 'stopping') return [];
  // The leader changes with the only vote. The soak times were over before that, and need not start again.
  const hasYielded = all.some(({ step, yields }) => step === 'ready' && yields === true);
  const soaks = ({ host, isSoaking }: Part) => isSoaking && !(hasYielded && host?.reachable === true);
  const soaking = new Set(parts.filter(soaks).map(({ one }) => one.hostId));
  const next = nextTurn(state, rollout, view.selfId, { lost, soaking, serverPauseMs: situation.pauseMs });
  if (!('why' in next)) return [{ type: 'begin', ...next, lost: others(next.hostId) }];
  const step = inForce(state, 6) ? nextForHeld(situation, next.held ?? []) : undefined;
  return step === undefined ? [] : [step];
}

function keyOf({ name }: Rollout, step: RolloutControl): string {
  return step.type === 'skip' || step.type === 'drained' ? `rollout/${name}/${step.hostId}` : `rollout/${name}`;
}

/** Moves all rollouts on while this host is leader. */
export class Rollouts {
  /** When each of this leader's timers began. */
  #sinceMs = new Map<string, number>();
  /** Number of turns that it has given to servers. The state shows a turn only later. */
  #serverTurns = 0;
  readonly #directHosts: number;

  /** `directHosts` is the option of the loop. */
  constructor(directHosts = Number.POSITIVE_INFINITY) {
    this.#directHosts = directHosts;
  }

  /** Call this when this host stops being leader. */
  clear(): void {
    this.#sinceMs = new Map();
  }

  /** The next steps of all rollouts. */
  plan(state: ClusterState, nowMs: number, view: LeaderView): Decision[] {
    if (state.table('rollout').size + this.#sinceMs.size === 0) return [];
    const before = this.#sinceMs;
    this.#sinceMs = new Map();
    const timers: Timers = {
      runs: (key) => before.has(key),
      elapsedMs: (key) => {
        const sinceMs = before.get(key) ?? nowMs;
        this.#sinceMs.set(key, sinceMs);
        return nowMs - sinceMs;
      },
    };
    const decisions: Decision[] = [];
    for (const rollout of state.table('rollout').all()) {
      if (isFinished(rollout)) continue;
      const { name, createdIndex } = rollout;
      const parts = hostsOf(state, rollout).map((one) => this.#part(state, rollout, one, view, timers, nowMs));
      const situation = { state, rollout, parts, view, lost: lostVoters(view, nowMs), timers };
      for (const step of nextControls({ ...situation, ...this.#pause(state, timers) })) {
        const key = keyOf(rollout, step);
        const command = { type: 'rolloutControl', name, createdIndex, step } as const;
        if (view.inFlight.has(key)) continue;
        decisions.push({ type: 'command', key, command });
        const begins = step.type === 'begin' ? state.host(step.hostId) : undefined;
        if (begins !== undefined && isServer(begins)) this.#serverTurns += 1;
      }
    }
    return decisions;
  }

  /** Agents return to a server one after the other. If their other server went meanwhile, their VMs would be frozen. */
  #pause(state: ClusterState, timers: Timers): Pick<Situation, 'pauseMs' | 'areServersSteady'> {
    const pauseMs = serverPauseMs(state, this.#directHosts);
    if (pauseMs === 0) return { pauseMs, areServersSteady: true };
    const key = `servers ${presentServers(state).map(({ id }) => id)}`;
    const isOver = busyServer(state) === undefined && timers.elapsedMs(`${key} ${this.#serverTurns}`) >= pauseMs;
    return { pauseMs: isOver ? 0 : pauseMs, areServersSteady: timers.elapsedMs(key) >= pauseMs };
  }

  #part(
    state: ClusterState,
    rollout: Rollout,
    one: RolloutHost,
    view: LeaderView,
    timers: Timers,
    nowMs: number,
  ): Part {
    const host = state.host(one.hostId);
    const mayFail = isTaken(one) || one.step === 'updated';
    if (!mayFail || one.back === true || host === undefined) return { one, host, isSoaking: false, isGone: false };
    if (!host.reachable) {
      const awayMs = nowMs - (view.peers.get(host.id)?.unreachableSinceMs ?? nowMs);
      const isGone = awayMs > silenceOf(rollout, one);
      return { one, host, isSoaking: !isGone && !isTaken(one), isGone };
    }
    if (isTaken(one)) return { one, host, isSoaking: false, isGone: false };
    const wellMs = timers.elapsedMs(`${one.rollout}.${one.hostId}.${one.token}.${one.ill}`);
    return { one, host, isSoaking: wellMs < rollout.spec.soakSeconds * 1000, isGone: false };
  }
}
