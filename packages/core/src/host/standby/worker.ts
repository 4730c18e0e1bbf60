/**
 * The worker for the runners that a host holds in advance: as the standby host of other hosts' VMs, and for a follow's
 * Git commit that waits to be applied. A copy of a runner is the action `hold`.
 */

import type { BackoffLimits } from '../../base/backoff.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import { clip } from '../../machine/state/transaction.ts';
import { FOLLOW_TEXT_MAX } from '../../model/follow/follow.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { CANCELLED, type DriverOutcome } from '../../ports/driver.ts';
import type { DriverInput } from '../../ports/driver-input.ts';
import { NOT_BUILT, NOT_COPIED, OVER_LIMIT, type StandbyAction } from '../../ports/standby.ts';
import { Attempts } from '../attempts.ts';
import type { Schedule } from '../worker.ts';
import { type Turn, Worker } from '../worker.ts';
import { type AheadFailure, reconcileAhead } from './ahead.ts';
import { reconcileStandby, type StandbyFailure } from './reconcile.ts';

/**
 * After a lack of space, no copy begins for this many ms. Thousands of VMs may lack it, and each attempt runs Nix. The
 * same pause follows every other failed copy or release, except for the case below.
 */
const NO_SPACE_PAUSE_MS = 2_000;
/** After a copy for which no host has sent the runner, no copy begins for this many ms. */
const NOT_COPIED_PAUSE_MS = 500;

/** The back-off between two builds for a commit. A build may take hours, or use all the memory. */
const REBUILD: BackoffLimits = [2_000, 600_000];

/** Runs one action at a time for each VM. */
export class StandbyWorker extends Worker<'standby', StandbyAction> {
  /** Failed copies and releases, by VM. */
  readonly #standbyFailures = new Attempts<Pick<StandbyFailure, 'runner' | 'problem'>>();
  /** Failed builds in advance, by VM. Each entry's `purpose` is the commit that was built. */
  readonly #buildFailures = new Attempts<AheadFailure>(REBUILD);
  /** The held runners, by VM. Null before the first observation. */
  #held: ReadonlyMap<string, string> | null = null;
  #pausedUntilMs = Number.NEGATIVE_INFINITY;
  /** Index of the state in which nothing was left to do; -1 while there is work. */
  #settledIndex = -1;
  /**
   * The worker polls, so other log entries cost nothing here. Only a change of the VM whose runner is being copied
   * triggers a run at once.
   */
  protected override readonly schedule: Schedule = {
    needs: 'standby',
    revision: (state) => this.#vmBeingCopied(state)?.modifiedIndex ?? 0,
  };

  /** The VM whose copy is in progress. After a rollback, the copy would replace the runner that the VM needs. */
  #vmBeingCopied(state: ClusterState): Vm | undefined {
    for (const { type, name } of this.running.values()) if (type === 'hold') return state.vm(name);
    return undefined;
  }

  override handle(input: DriverInput, nowMs: number): void {
    if (input.type === 'standbyDone') this.#done(input.token, input.outcome, nowMs);
    if (input.type !== 'standbyObserved') return;
    this.#held = new Map(input.held.map(({ name, runner }) => [name, runner]));
    this.#settledIndex = -1;
  }

  #done(token: number, outcome: DriverOutcome, nowMs: number): void {
    const action = this.ended(token);
    if (action === undefined) return;
    const { name, type } = action;
    if (type === 'build') {
      this.#buildDone(name, action.runner, outcome, nowMs);
      return;
    }
    if (outcome.ok) {
      this.#standbyFailures.delete(name);
      if (type === 'release') this.#spaceFreed(nowMs);
      return;
    }
    const { reason, message } = outcome;
    if (reason === CANCELLED) return;
    const runner = type === 'hold' ? action.runner : undefined;
    const purpose = runner ?? 'release';
    const before = this.#standbyFailures.of(name, purpose);
    const problem = { reason: clip(reason, 64), message: clip(message, 256) };
    this.#standbyFailures.record(name, purpose, nowMs, {
      runner,
      problem,
      retriable: outcome.retriable || reason !== NOT_BUILT,
    });
    this.#pausedUntilMs = nowMs + (reason === NOT_COPIED ? NOT_COPIED_PAUSE_MS : NO_SPACE_PAUSE_MS);
    if (before?.problem.reason === reason) return;
    this.host.ports.journal.log('warn', 'host.standbyFailed', { vm: name, action: type, reason, message });
  }

  #buildDone(name: string, commit: string, outcome: DriverOutcome, nowMs: number): void {
    if (outcome.ok) this.#buildFailures.delete(name);
    if (outcome.ok || outcome.reason === CANCELLED) return;
    const { reason, message, retriable } = outcome;
    this.#buildFailures.record(name, commit, nowMs, { retriable, message: clip(message, FOLLOW_TEXT_MAX) });
    this.host.ports.journal.log('warn', 'host.buildAheadFailed', { vm: name, commit, reason, message });
  }

  /** Ends the back-off of the copies that failed on the space limit. */
  #spaceFreed(nowMs: number): void {
    for (const [name, trouble] of this.#standbyFailures) {
      if (trouble.problem.reason === OVER_LIMIT) this.#standbyFailures.set(name, { ...trouble, notBeforeMs: nowMs });
    }
  }

  protected override isReady(): boolean {
    return this.#held !== null;
  }

  protected override isSettled(state: ClusterState): boolean {
    return this.#settledIndex === state.index;
  }

  protected reconcile({ state, nowMs }: Turn): void {
    const port = this.host.ports.standby;
    const held = this.#held;
    const hostId = this.host.id;
    const troubles = this.#standbyFailures;
    if (port === undefined || held === null) return;
    const names = state.indexes.standbyOn(hostId);
    // Forget a failed release once the runner is gone, and a failed copy once this host no longer stands by for the VM.
    troubles.forget((name, { runner }) => (runner === undefined ? !held.has(name) : !names.has(name)));
    const running = this.lanes(({ name }) => name);
    const ahead = reconcileAhead({ state, hostId, nowMs, held, running, failures: this.#buildFailures });
    this.#buildFailures.forget((name, { purpose }) => ahead.wanted.get(name) !== purpose);
    if (ahead.action !== undefined) {
      this.begin(port, ahead.action);
      running.set(ahead.action.name, ahead.action);
    }
    for (const command of ahead.reports) this.host.offer(`followBuilt/${command.name}`, command);
    const input = { state, hostId, nowMs, held, running, troubles, ahead: ahead.needed };
    const { actions, reports, unwanted } = reconcileStandby(input);
    for (const [token, { name }] of this.running) if (name === unwanted || name === ahead.unwanted) port.cancel(token);
    for (const action of actions) if (action.type !== 'hold' || nowMs >= this.#pausedUntilMs) this.begin(port, action);
    if (reports.length > 0) this.host.offer('standbyReport', { type: 'standbyReport', hostId, reports });
    const pendingCount =
      actions.length + reports.length + troubles.size + ahead.reports.length + this.#buildFailures.size;
    this.#settledIndex = pendingCount === 0 ? state.index : -1;
  }
}
