/**
 * Moves rollouts on: gives hosts their turn, a few at a time, and stops when hosts fail. Everything but the soak times
 * follows from the state, so a new leader just continues. `apply` checks the limits of each step again.
 *
 * The leader counts soak times on its monotonic clock. A new leader has seen none of them, so it starts them again.
 */
import type { RolloutControl } from '../machine/rollout/commands.ts';
import { hostsOf, listed, newFailuresOf } from '../machine/rollout/guard.ts';
import { nextTurn } from '../machine/rollout/turns.ts';
import type { ClusterState } from '../machine/state/state.ts';
import type { Host } from '../model/host.ts';
import { isFinished, type Rollout } from '../model/rollout.ts';
import { isTaken, isThrough, type RolloutHost } from '../model/rollout-host.ts';
import { CONTROL_OPTIONS, type Decision, heard, type LeaderView } from './decision.ts';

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
  return `${names} failed: see \`n3xctl rollout status ${rollout.name}\`, then resume or abort it`;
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

/** The next steps of one rollout, at most one for each host. */
function nextControls(
  state: ClusterState,
  rollout: Rollout,
  parts: readonly Part[],
  view: LeaderView,
  nowMs: number,
): RolloutControl[] {
  const lost = lostVoters(view, nowMs);
  const steps: RolloutControl[] = [];
  for (const { one, host } of parts) {
    const isEmptied = one.step === 'draining' && host !== undefined && host.drain?.outcome !== undefined;
    const others = lost.filter((id) => id !== one.hostId);
    if (isEmptied) steps.push({ type: 'drained', hostId: one.hostId, lost: others });
  }
  const away = parts.filter(({ one, host }) => !isTaken(one) && !isThrough(one) && host?.reachable === false);
  const open = parts.filter(({ one }) => !isThrough(one));
  const isStill = rollout.state === 'planned' || rollout.state === 'paused';
  for (const part of parts) {
    if (canSkip(part, rollout, !isStill && away.length === open.length)) {
      steps.push({ type: 'skip', hostId: part.one.hostId });
    }
  }
  if (steps.length > 0 || isStill) return steps;
  const isOver =
    open.length === 0 && parts.every(({ one, isSoaking, isGone }) => !isSoaking && !isGone && one.ill !== true);
  // After the last host there is nothing to resume.
  const message = rollout.state === 'running' && !isOver ? whyPause(state, rollout, parts) : undefined;
  if (message !== undefined) return [{ type: 'pause', message }];
  if (open.length === 0) return parts.some(({ isSoaking }) => isSoaking) ? [] : [{ type: 'finish' }];
  if (rollout.state === 'stopping') return [];
  const soaking = new Set(parts.flatMap(({ one, isSoaking }) => (isSoaking ? [one.hostId] : [])));
  const next = nextTurn(state, rollout, view.selfId, { lost, soaking });
  return 'why' in next ? [] : [{ type: 'begin', ...next, lost: lost.filter((id) => id !== next.hostId) }];
}

function keyOf({ name }: Rollout, step: RolloutControl): string {
  return step.type === 'skip' || step.type === 'drained' ? `rollout/${name}/${step.hostId}` : `rollout/${name}`;
}

/** Moves all rollouts on while this host is leader. */
export class Rollouts {
  /** When this leader first saw an updated host well, by the host's record. */
  #wellSinceMs = new Map<string, number>();

  /** Call this when this host stops being leader. */
  clear(): void {
    this.#wellSinceMs = new Map();
  }

  /** The next steps of all rollouts. */
  plan(state: ClusterState, nowMs: number, view: LeaderView): Decision[] {
    const before = this.#wellSinceMs;
    this.#wellSinceMs = new Map();
    const decisions: Decision[] = [];
    for (const rollout of state.table('rollout').all()) {
      if (isFinished(rollout)) continue;
      const { name, createdIndex } = rollout;
      const parts = hostsOf(state, rollout).map((one) => this.#part(state, rollout, one, view, before, nowMs));
      for (const step of nextControls(state, rollout, parts, view, nowMs)) {
        const key = keyOf(rollout, step);
        const command = { type: 'rolloutControl', name, createdIndex, step } as const;
        if (!view.inFlight.has(key)) decisions.push({ type: 'command', key, command });
      }
    }
    return decisions;
  }

  #part(
    state: ClusterState,
    rollout: Rollout,
    one: RolloutHost,
    view: LeaderView,
    before: ReadonlyMap<string, number>,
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
    const key = `${one.rollout}.${one.hostId}.${one.modifiedIndex}`;
    const sinceMs = before.get(key) ?? nowMs;
    this.#wellSinceMs.set(key, sinceMs);
    return { one, host, isSoaking: nowMs - sinceMs < rollout.spec.soakSeconds * 1000, isGone: false };
  }
}
