/**
 * Runs the reconciler of the runners that a host holds in advance. Like the others, it acts only while the state is known
 * to be current, so it releases nothing because of an old state.
 */
import { backoffDelay } from '../vm/backoff.ts';
import { reconcileStandby, type StandbyTrouble } from './reconcile.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import { clip } from '../../machine/state/transaction.ts';
import { CANCELLED, type DriverOutcome } from '../../ports/driver.ts';
import type { Ports } from '../../ports/ports.ts';
import { type HeldRunner, NOT_COPIED, OVER_LIMIT, type StandbyAction } from '../../ports/standby.ts';
import type { OwnProposals } from '../../loop/own-proposals.ts';
import type { VolumeRun } from '../volumes/worker.ts';

/** Ticks between two looks at the state. Entries in between cost nothing here. */
const LOOK_TICKS = 10;
/** After a lack of space, no copy begins for this many ms. Thousands of VMs may lack it, and each attempt runs Nix. */
const NO_SPACE_PAUSE_MS = 2_000;
/** The same after any other failure. */
const FAILURE_PAUSE_MS = 500;

/** The reconciler with its memory, which is limited by the number of VMs. */
export class StandbyWorker {
  readonly #hostId: number;
  readonly #ports: Pick<Ports, 'standby' | 'journal'>;
  readonly #own: OwnProposals;
  readonly #byToken = new Map<number, StandbyAction>();
  readonly #troubles = new Map<string, StandbyTrouble>();
  /** Null before the first look. */
  #held: ReadonlyMap<string, string> | null = null;
  #pausedUntilMs = Number.NEGATIVE_INFINITY;
  #nextToken = 1;
  #dirty = true;
  #ticks = 0;
  /** Index of the state in which nothing was left to do; -1 while there is work. */
  #settledAt = -1;

  constructor(hostId: number, ports: Pick<Ports, 'standby' | 'journal'>, own: OwnProposals) {
    this.#hostId = hostId;
    this.#ports = ports;
    this.#own = own;
  }

  /** Handles a new observation of the driver. */
  look(held: readonly HeldRunner[]): void {
    this.#held = new Map(held.map(({ name, runner }) => [name, runner]));
    this.#settledAt = -1;
  }

  /** Call this on every tick. */
  tick(): void {
    this.#ticks += 1;
  }

  /** Handles the end of an action. */
  done(token: number, outcome: DriverOutcome, nowMs: number): void {
    const action = this.#byToken.get(token);
    if (action === undefined) return;
    const { name, type } = action;
    this.#byToken.delete(token);
    this.#dirty = true;
    if (outcome.ok) {
      this.#troubles.delete(name);
      if (type === 'release') this.#spaceFreed(nowMs);
      return;
    }
    const { reason, message } = outcome;
    if (reason === CANCELLED) return;
    const runner = type === 'hold' ? action.runner : undefined;
    const last = this.#troubles.get(name);
    const before = last?.runner === runner ? last : undefined;
    const attempts = (before?.attempts ?? 0) + 1;
    const problem = { reason: clip(reason, 64), message: clip(message, 256) };
    this.#troubles.set(name, { runner, problem, attempts, notBeforeMs: nowMs + backoffDelay(attempts) });
    this.#pausedUntilMs = nowMs + (reason === NOT_COPIED ? FAILURE_PAUSE_MS : NO_SPACE_PAUSE_MS);
    if (before?.problem.reason === reason) return;
    this.#ports.journal.log('warn', 'host.standbyFailed', { vm: name, action: type, reason, message });
  }

  #spaceFreed(nowMs: number): void {
    for (const [name, trouble] of this.#troubles) {
      if (trouble.problem.reason === OVER_LIMIT) this.#troubles.set(name, { ...trouble, notBeforeMs: nowMs });
    }
  }

  /** Reconciles, acts and reports, if there may be something to do. */
  run(state: ClusterState, { nowMs, current }: VolumeRun): void {
    const isDue = this.#dirty || (this.#ticks >= LOOK_TICKS && this.#settledAt !== state.index);
    const [port, held, hostId] = [this.#ports.standby, this.#held, this.#hostId];
    if (!isDue || !current || port === undefined || held === null) return;
    [this.#dirty, this.#ticks] = [false, 0];
    const names = state.indexes.standbyOn(hostId);
    for (const [name, { runner }] of this.#troubles) {
      if (runner === undefined ? !held.has(name) : !names.has(name)) this.#troubles.delete(name);
    }
    const running = new Map([...this.#byToken.values()].map((action) => [action.name, action]));
    const troubles = this.#troubles;
    const { actions, reports, unwanted } = reconcileStandby({ state, hostId, nowMs, held, running, troubles });
    for (const [token, { name }] of this.#byToken) if (name === unwanted) port.cancel(token);
    for (const action of actions) {
      if (action.type === 'hold' && nowMs < this.#pausedUntilMs) continue;
      const token = this.#nextToken++;
      this.#byToken.set(token, action);
      port.perform(token, action);
    }
    if (reports.length > 0) this.#own.offer('standbyReport', { type: 'standbyReport', hostId, reports }, nowMs);
    this.#settledAt = actions.length + reports.length + troubles.size === 0 ? state.index : -1;
  }
}
