/** The worker that runs the reconciler of a host's mirrors and starts its actions. */

import type { BackoffLimits } from '../../base/backoff.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import type { DriverOutcome } from '../../ports/driver.ts';
import type { DriverInput } from '../../ports/driver-input.ts';
import type { FoundMirrors, MirrorAction, ObservedMirror } from '../../ports/mirrors.ts';
import { Attempts } from '../attempts.ts';
import { type Schedule, type Turn, type WholeTurn, Worker } from '../worker.ts';
import { ComparedPart } from './comparison.ts';
import type { Growth } from './growth.ts';
import { reconcileMirrors } from './reconcile.ts';

/** The back-off in ms before an action is repeated. It is short, because a VM may be waiting. */
const RETRY: BackoffLimits = [500, 8_000];

/** Ticks between two runs on a host that leads comparisons, and has no other work. */
const COMPARE_TICKS = 20;

type MirrorTurn = Turn & Pick<WholeTurn, 'wallMs'>;

/**
 * Returns the lane of an action. A lane runs one action at a time. Answers to DRBD's requests have their own lane,
 * because another action may wait for one. So do comparisons of the two images, so that a failed one blocks nothing.
 */
function laneOf({ type, mirror }: MirrorAction): string {
  return type === 'answer' || type === 'compare' ? `${mirror.name}/${type}` : mirror.name;
}

/**
 * Whether an action must wait for the running action of its lane. A DRBD `close` may overtake a `format`: once the peer
 * of a deleted volume is gone, DRBD holds the writes of the `format` until a `close` releases them.
 */
function mustWait(action: MirrorAction, running: MirrorAction | undefined): boolean {
  const releasesWrites = action.type === 'close' && action.isTakenOver && action.mirror.engine === 'drbd';
  return running !== undefined && !(releasesWrites && running.type === 'format');
}

/** Runs one action and one answer at a time for each mirror. The host leads one comparison at a time. */
export class MirrorWorker extends Worker<'mirrors', MirrorAction, MirrorTurn> {
  /** The last action of each lane, while the reconciler keeps asking for it. */
  readonly #attempts = new Attempts<{ readonly failure?: string }>(RETRY);
  /** The mirrors of which this host has deleted its part, by name. */
  readonly #removed = new Set<string>();
  readonly #growths = new Map<string, Growth>();
  readonly #comparedPart = new ComparedPart();
  #hasDrbd = false;
  #observed: ReadonlyMap<string, ObservedMirror> | undefined;
  #storageAddress: FoundMirrors['storageAddress'];
  /** Whether the last run left actions, proposals or back-offs pending, so that the worker must run again. */
  #hasPendingWork = false;
  protected override readonly schedule: Schedule = { needs: 'mirrors', pollTicks: 1, revision: (state) => state.index };

  /** The mirrors as last found, by name; undefined before the first look, and on a host without mirrored pools. */
  get observed(): ReadonlyMap<string, ObservedMirror> | undefined {
    return this.#observed;
  }

  override handle(input: DriverInput, nowMs: number): void {
    if (input.type === 'mirrorDone') this.#done(input.token, input.outcome, nowMs);
    if (input.type !== 'mirrorsObserved') return;
    this.#observed = new Map(input.mirrors.map((mirror) => [mirror.name, mirror]));
    this.#storageAddress = input.storageAddress;
    this.#hasDrbd = input.mirrors.some(({ drbd }) => drbd !== undefined);
    this.#comparedPart.observe(this.#observed);
    this.wake();
  }

  /** Records the outcome of an action. Even a successful action gets a back-off, because it may not have helped. */
  #done(token: number, outcome: DriverOutcome, nowMs: number): void {
    const action = this.ended(token);
    if (action === undefined) return;
    const { type, mirror } = action;
    const failure = outcome.ok ? {} : { failure: outcome.message };
    if (outcome.ok && type === 'compare') this.#attempts.delete(laneOf(action));
    else this.#attempts.record(laneOf(action), type, nowMs, failure);
    if (type === 'compare') this.#comparedPart.started(outcome.ok, this.#observed);
    if (outcome.ok && type === 'remove') this.#removed.add(mirror.name);
    // A former peer may become the peer again.
    if (type === 'setUp') this.#removed.delete(mirror.name);
    if (outcome.ok && type === 'announce') this.#growths.set(mirror.name, { shownMib: mirror.sizeMib });
    if (!outcome.ok)
      this.host.ports.journal.log('warn', 'host.mirrorFailed', { mirror: mirror.name, action: type, ...failure });
  }

  protected override isReady(state: ClusterState): boolean {
    return this.#observed !== undefined && state.host(this.host.id) !== undefined;
  }

  protected override isSettled(): boolean {
    return !this.#hasPendingWork && (!this.#hasDrbd || this.ticks.sinceRun < COMPARE_TICKS);
  }

  #begin(state: ClusterState, action: MirrorAction, nowMs: number): void {
    const { type, mirror } = action;
    if (type === 'compare') {
      const record = state.table('mirror').get(mirror.name);
      if (record === undefined || !this.#comparedPart.isFree(nowMs)) return;
      this.#comparedPart.begin(record, action, nowMs);
    } else this.host.ports.journal.log('info', 'host.mirrorAction', { mirror: mirror.name, action: type });
    this.begin(this.host.ports.mirrors, action);
  }

  protected reconcile({ state, nowMs, wallMs }: MirrorTurn): void {
    const host = state.host(this.host.id);
    if (host === undefined || this.#observed === undefined) return;
    const { actions, proposals } = reconcileMirrors({
      state,
      host,
      observed: this.#observed,
      storageAddress: this.#storageAddress,
      wallMs,
      ended: this.#comparedPart.ended,
      isRemoved: (name) => this.#removed.has(name),
      growth: (name) => this.#growths.get(name),
      failure: (name) => {
        const last = this.#attempts.get(name);
        return last?.failure === undefined ? undefined : { message: last.failure, count: last.attempts };
      },
    });
    this.#hasPendingWork = actions.some(({ type }) => type !== 'compare') || proposals.length + this.#attempts.size > 0;
    const runningByLane = this.lanes(laneOf);
    for (const action of actions) {
      if (
        mustWait(action, runningByLane.get(laneOf(action))) ||
        this.#attempts.isWaiting(laneOf(action), action.type, nowMs)
      )
        continue;
      if (action.type === 'grow') this.#growths.set(action.mirror.name, { begunMib: action.mirror.sizeMib });
      this.#begin(state, action, nowMs);
    }
    for (const { key, command } of proposals) this.host.offer(key, command);
    const wanted = new Set([...runningByLane.keys(), ...actions.map(laneOf)]);
    this.#attempts.forget((lane, { notBeforeMs }) => !wanted.has(lane) && nowMs >= notBeforeMs);
    for (const name of this.#removed) if (state.table('mirror').get(name) === undefined) this.#removed.delete(name);
    for (const name of this.#growths.keys()) if (this.#observed.get(name)?.isOpen !== true) this.#growths.delete(name);
  }
}
