/**
 * The worker that changes the NixOS system of a host for rollouts. A change is first "armed" with a timer on the host.
 * If this worker cannot finish the change in time, that timer rolls the host back.
 */

import type { BackoffLimits } from '../../base/backoff.ts';
import { awaitsLease } from '../../lease/planned-work.ts';
import type { RolloutReport } from '../../machine/rollout/commands.ts';
import { activeRolloutOf } from '../../machine/rollout/rollout.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import type { Rollout } from '../../model/rollout/rollout.ts';
import type { DriverInput } from '../../ports/driver-input.ts';
import type { ObservedSystem, SystemAction, SystemOutcome } from '../../ports/system.ts';
import { Attempts } from '../attempts.ts';
import { type Schedule, type WholeTurn, Worker } from '../worker.ts';
import { nextSystemStep, type SystemStep } from './system-change.ts';

/** The minimum and maximum back-off in ms after a failed action other than a build. */
const RETRY: BackoffLimits = [2_000, 60_000];
/**
 * The back-off in ms after a failed build. A build for a follow is repeated until it works, and may take hours or all
 * the memory.
 */
const REBUILD: BackoffLimits = [2_000, 600_000];
/** The only key of the back-off tables, because the worker runs one action at a time. */
const LANE = 'system';
/**
 * Maximum attempts to arm a change. The host is untouched until then, so it can give up and need not block the rollout
 * for ever.
 */
const ARM_ATTEMPTS = 5;

/** One action at a time. */
export class SystemWorker extends Worker<'system', SystemAction, WholeTurn> {
  #system: ObservedSystem | undefined;
  /** The last failure. It delays the same action, and ends a change that cannot begin. */
  readonly #failed = new Attempts<{ readonly outcome: SystemOutcome & { ok: false } }>(RETRY);
  /** The failed builds for one rollout. */
  readonly #builds = new Attempts<object>(REBUILD);
  protected override readonly schedule: Schedule = { settles: true };

  override handle(input: DriverInput, nowMs: number): void {
    if (input.type === 'systemDone') this.#done(input.token, input.outcome, nowMs);
    if (input.type !== 'systemObserved') return;
    this.#system = input.system;
    this.wake();
  }

  #done(token: number, outcome: SystemOutcome, nowMs: number): void {
    const action = this.ended(token);
    if (action === undefined) return;
    if (outcome.ok) {
      this.#failed.clear();
      this.#builds.clear();
      return;
    }
    if (action.type === 'build' || action.type === 'lock')
      this.#builds.record(LANE, `${action.createdIndex}`, nowMs, {});
    else this.#failed.record(LANE, action.type, nowMs, { outcome });
    this.host.ports.journal.log('warn', 'system.actionFailed', { action: action.type, message: outcome.message });
  }

  protected override isReady(): boolean {
    return this.#system !== undefined;
  }

  protected reconcile({ state, nowMs, lease }: WholeTurn): void {
    if (this.#system === undefined) return;
    this.#cancelUnwantedBuild(state);
    const step = nextSystemStep(state, this.host.id, this.#system);
    if (step === undefined) return;
    this.runAgain();
    if (!this.#mayTakeNow(step)) return;
    if (step.type === 'report') this.#report(step.rollout, step.report);
    else if (step.action.type !== 'activate' || !awaitsLease(state, this.host.id, lease))
      this.#perform(state, step, nowMs);
  }

  /** Cancels a build for a rollout that is over for this host. The next rollout would otherwise wait for it. */
  #cancelUnwantedBuild(state: ClusterState): void {
    for (const [token, action] of this.running) {
      if (action.type !== 'build' && action.type !== 'lock') continue;
      if (activeRolloutOf(state, this.host.id)?.createdIndex !== action.createdIndex)
        this.host.ports.system.cancel(token);
    }
  }

  /**
   * Whether the step can be taken while another action may be running. A rollback does not wait for an activation or
   * for checks, and a `watch` (the health check after an update) delays only another `watch`.
   */
  #mayTakeNow(step: SystemStep): boolean {
    const [running] = this.running.values();
    if (running === undefined || step.type === 'report') return true;
    const { type } = running;
    if (type === 'watch') return step.action.type !== 'watch';
    return (type === 'activate' || type === 'check') && step.type === 'act' && step.action.type === 'back';
  }

  #report({ name, createdIndex }: Rollout, report: RolloutReport): void {
    const command = { type: 'rolloutReport', name, createdIndex, hostId: this.host.id, report } as const;
    this.host.offer(`rolloutReport/${createdIndex}/${report.type}`, command);
  }

  #perform(state: ClusterState, { action }: Extract<SystemStep, { type: 'act' }>, nowMs: number): void {
    const failed = this.#failed.of(LANE, action.type);
    const wasLastAttempt = failed?.outcome.final === true || (failed?.attempts ?? 0) >= ARM_ATTEMPTS;
    if (failed !== undefined && action.type === 'arm' && wasLastAttempt) {
      this.#giveUp(state, action.change.token, failed.outcome.message);
      return;
    }
    const { id: hostId } = this.host;
    const netboot = state.host(hostId)?.netboot;
    if (action.type === 'activate' && netboot !== undefined && netboot.trial?.token !== action.change.token) {
      // A host that boots from the network gets its new system for one trial boot. Ask for that only now, when the
      // armed timer can roll the host back.
      this.host.offer('bootTrialAsk', { type: 'bootTrialAsk', hostId, token: action.change.token });
      return;
    }
    if (this.#failed.isWaiting(LANE, action.type, nowMs)) return;
    if ('createdIndex' in action && this.#builds.isWaiting(LANE, `${action.createdIndex}`, nowMs)) return;
    // The result of an action that this one overtakes no longer matters.
    this.running.clear();
    this.host.ports.journal.log('info', 'system.action', { action: action.type });
    this.begin(this.host.ports.system, action);
  }

  /** Reports a change that can never begin. Nothing was changed, so the new system may be tried again. */
  #giveUp(state: ClusterState, token: number, message: string): void {
    for (const rollout of state.table('rollout').all()) {
      if (rollout.finishedAtMs !== undefined || !rollout.hosts.includes(this.host.id)) continue;
      this.#report(rollout, { type: 'ended', token, kept: false, message: message.slice(0, 1024), interrupted: true });
    }
  }
}
