/** Runs the reconciler of a host's mirrors. Like `volume-agent.ts`, it acts only while the state is known to be current. */
import { reconcileMirrors } from './reconcile.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import type { DriverOutcome } from '../../ports/driver.ts';
import type { FoundMirrors, MirrorAction, ObservedMirror } from '../../ports/mirrors.ts';
import type { Ports } from '../../ports/ports.ts';
import type { OwnProposals } from '../../loop/own-proposals.ts';

/** Time in ms before an action is repeated for the first time, and at most. A VM may be waiting, so both are short. */
const AGAIN_MS = 500;
const AGAIN_MAX_MS = 8_000;

/** The last action of a lane, while the reconciler keeps asking for it. */
interface Attempt {
  readonly type: MirrorAction['type'];
  readonly delayMs: number;
  readonly notBeforeMs: number;
  readonly failure?: string;
}

/** Answers have their own lane, because another action may wait for one. */
function laneOf({ type, mirror }: MirrorAction): string {
  return type === 'answer' ? `${mirror.name}/answer` : mirror.name;
}

/** The reconciler of a host's mirrors, with its memory. The memory is limited by the number of mirrors. */
export class MirrorWorker {
  readonly #hostId: number;
  readonly #ports: Pick<Ports, 'mirrors' | 'journal'>;
  readonly #own: Pick<OwnProposals, 'offer'>;
  readonly #inFlight = new Map<number, MirrorAction>();
  readonly #attempts = new Map<string, Attempt>();
  readonly #removed = new Set<string>();
  #observed: ReadonlyMap<string, ObservedMirror> | undefined;
  #storageAddress: FoundMirrors['storageAddress'];
  #nextToken = 1;
  #dirty = true;
  /** The index of the state in the last run. */
  #index = 0;
  /** Whether the last run left work that only time can bring about. */
  #isWaiting = false;

  constructor(hostId: number, ports: Pick<Ports, 'mirrors' | 'journal'>, own: Pick<OwnProposals, 'offer'>) {
    this.#hostId = hostId;
    this.#ports = ports;
    this.#own = own;
  }

  /** The mirrors as last found, by name; undefined before the first look, and on a host without mirrored pools. */
  get observed(): ReadonlyMap<string, ObservedMirror> | undefined {
    return this.#observed;
  }

  /** Handles a new observation. */
  look({ mirrors, storageAddress }: FoundMirrors): void {
    this.#observed = new Map(mirrors.map((mirror) => [mirror.name, mirror]));
    this.#storageAddress = storageAddress;
    this.#dirty = true;
  }

  /** Call this on every tick. */
  tick(): void {
    this.#dirty ||= this.#isWaiting;
  }

  /** Handles the end of an action. Even a successful action is not repeated immediately: it may not have helped. */
  done(token: number, outcome: DriverOutcome, nowMs: number): void {
    const action = this.#inFlight.get(token);
    if (action === undefined) return;
    this.#inFlight.delete(token);
    this.#dirty = true;
    const { type, mirror } = action;
    const before = this.#attempts.get(laneOf(action));
    const delayMs = before?.type === type ? Math.min(2 * before.delayMs, AGAIN_MAX_MS) : AGAIN_MS;
    const failure = outcome.ok ? {} : { failure: outcome.message };
    this.#attempts.set(laneOf(action), { type, delayMs, notBeforeMs: nowMs + delayMs, ...failure });
    if (outcome.ok && type === 'remove') this.#removed.add(mirror.name);
    if (!outcome.ok)
      this.#ports.journal.log('warn', 'host.mirrorFailed', { mirror: mirror.name, action: type, ...failure });
  }

  /** Reconciles, acts and reports, if anything has changed since the last run. */
  run(state: ClusterState, { nowMs, current }: { readonly nowMs: number; readonly current: boolean }): void {
    const port = this.#ports.mirrors;
    this.#dirty ||= state.index !== this.#index;
    if (!this.#dirty || !current || port === undefined || this.#observed === undefined) return;
    const host = state.host(this.#hostId);
    if (host === undefined) return;
    this.#dirty = false;
    this.#index = state.index;
    const { actions, proposals } = reconcileMirrors({
      ...{ state, host, observed: this.#observed, storageAddress: this.#storageAddress },
      isRemoved: (name) => this.#removed.has(name),
      failure: (name) => this.#attempts.get(name)?.failure,
    });
    this.#isWaiting = actions.length + proposals.length + this.#attempts.size > 0;
    const busy = new Set([...this.#inFlight.values()].map(laneOf));
    for (const action of actions) {
      const attempt = this.#attempts.get(laneOf(action));
      if (busy.has(laneOf(action)) || (attempt?.type === action.type && nowMs < attempt.notBeforeMs)) continue;
      const token = this.#nextToken++;
      this.#inFlight.set(token, action);
      this.#ports.journal.log('info', 'host.mirrorAction', { mirror: action.mirror.name, action: action.type });
      port.perform(token, action);
    }
    for (const { key, command } of proposals) this.#own.offer(key, command, nowMs);
    const wanted = new Set([...busy, ...actions.map(laneOf)]);
    for (const [lane, { notBeforeMs }] of this.#attempts) {
      if (!wanted.has(lane) && nowMs >= notBeforeMs) this.#attempts.delete(lane);
    }
    for (const name of this.#removed) if (state.table('mirror').get(name) === undefined) this.#removed.delete(name);
  }
}
