/**
 * Changes the NixOS system of this host for rollouts. It performs one action at a time, and acts only while the state is
 * known to be current. Otherwise the timer on the host decides.
 */
import { nextSystemStep, type SystemStep } from './system-change.ts';
import type { RolloutReport } from '../../machine/rollout/commands.ts';
import { activeOf } from '../../machine/rollout/rollout.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import type { Rollout } from '../../model/rollout.ts';
import type { Ports } from '../../ports/ports.ts';
import type { ObservedSystem, SystemAction, SystemOutcome } from '../../ports/system.ts';
import type { OwnProposals } from '../../loop/own-proposals.ts';

/** Shortest and longest pause in ms before a failed action is tried again. */
const RETRY_MS: readonly [number, number] = [2_000, 60_000];
/** Attempts to begin a change. Nothing has happened to the host until then, so a rollout need not wait for ever. */
const ARM_ATTEMPTS = 5;
/** Ticks between two looks without news: a report may be lost, and a failed action is tried again. */
const LOOK_TICKS = 10;

/** The system of one host. */
export class SystemWorker {
  readonly #hostId: number;
  readonly #ports: Pick<Ports, 'system' | 'journal'>;
  readonly #own: OwnProposals;
  #system: ObservedSystem | undefined;
  #running: { readonly token: number; readonly action: SystemAction } | undefined;
  /** The last failure. It delays the same action, and ends a change that cannot begin. */
  #failed:
    | {
        readonly action: SystemAction;
        readonly outcome: SystemOutcome & { ok: false };
        readonly count: number;
        readonly untilMs: number;
      }
    | undefined;
  #nextToken = 1;
  #dirty = true;
  #ticks = 0;

  constructor(hostId: number, ports: Pick<Ports, 'system' | 'journal'>, own: OwnProposals) {
    this.#hostId = hostId;
    this.#ports = ports;
    this.#own = own;
  }

  /** Handles a new observation. */
  observed(system: ObservedSystem): void {
    this.#system = system;
    this.#dirty = true;
  }

  /** Call this when the applied state has changed. */
  stateChanged(): void {
    this.#dirty = true;
  }

  /** Call this on every tick. */
  tick(): void {
    this.#ticks += 1;
    if (this.#ticks >= LOOK_TICKS) this.#dirty = true;
  }

  /** Handles the end of an action. */
  done(token: number, outcome: SystemOutcome, nowMs: number): void {
    if (this.#running?.token !== token) return;
    const { action } = this.#running;
    this.#running = undefined;
    this.#dirty = true;
    if (outcome.ok) {
      this.#failed = undefined;
      return;
    }
    const count = this.#failed?.action.type === action.type ? this.#failed.count + 1 : 1;
    const [shortest, longest] = RETRY_MS;
    const untilMs = nowMs + Math.min(longest, shortest * 2 ** Math.min(count - 1, 10));
    this.#failed = { action, outcome, count, untilMs };
    this.#ports.journal.log('warn', 'system.actionFailed', { action: action.type, message: outcome.message });
  }

  /** Takes the next step, if there is one. */
  run(state: ClusterState, { nowMs, current }: { readonly nowMs: number; readonly current: boolean }): void {
    if (!this.#dirty || !current || this.#system === undefined) return;
    this.#dirty = false;
    this.#ticks = 0;
    this.#endUnwanted(state);
    const step = nextSystemStep(state, this.#hostId, this.#system);
    if (step === undefined || !this.#isFree(step)) return;
    if (step.type === 'report') this.#report(step.rollout, step.report, nowMs);
    else this.#perform(state, step, nowMs);
  }

  /** Ends a build for a rollout that is over for this host. The next rollout would wait for it. */
  #endUnwanted(state: ClusterState): void {
    if (this.#running === undefined) return;
    const { token, action } = this.#running;
    if (action.type !== 'build' && action.type !== 'lock') return;
    if (activeOf(state, this.#hostId)?.createdIndex !== action.createdIndex) this.#ports.system.cancel(token);
  }

  /** Whether the step can be taken now. Going back does not wait for an activation or for checks. */
  #isFree(step: SystemStep): boolean {
    if (this.#running === undefined || step.type === 'report') return true;
    const { type } = this.#running.action;
    if (type === 'watch') return step.action.type !== 'watch';
    return (type === 'activate' || type === 'check') && step.type === 'act' && step.action.type === 'back';
  }

  #report({ name, createdIndex }: Rollout, report: RolloutReport, nowMs: number): void {
    const command = { type: 'rolloutReport', name, createdIndex, hostId: this.#hostId, report } as const;
    this.#own.offer(`rolloutReport/${createdIndex}/${report.type}`, command, nowMs);
  }

  #perform(state: ClusterState, { action }: Extract<SystemStep, { type: 'act' }>, nowMs: number): void {
    const failed = this.#failed?.action.type === action.type ? this.#failed : undefined;
    const isLast = failed?.outcome.final === true || (failed?.count ?? 0) >= ARM_ATTEMPTS;
    if (failed !== undefined && action.type === 'arm' && isLast) {
      this.#giveUp(state, action.change.token, failed.outcome.message, nowMs);
      return;
    }
    if (failed !== undefined && nowMs < failed.untilMs) return;
    const token = this.#nextToken++;
    this.#running = { token, action };
    this.#ports.journal.log('info', 'system.action', { action: action.type });
    this.#ports.system.perform(token, action);
  }

  /** Reports a change that can never begin. Nothing was changed, so the new system may be tried again. */
  #giveUp(state: ClusterState, token: number, message: string, nowMs: number): void {
    for (const rollout of state.table('rollout').all()) {
      if (rollout.finishedAtMs !== undefined || !rollout.hosts.includes(this.#hostId)) continue;
      this.#report(
        rollout,
        { type: 'ended', token, kept: false, message: message.slice(0, 1024), interrupted: true },
        nowMs,
      );
    }
  }
}
