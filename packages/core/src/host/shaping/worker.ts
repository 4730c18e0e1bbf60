/**
 * Executes an order to shape this host's traffic (to imitate a slow or lossy link), at most once. The shaping port
 * enforces the time limit. See docs/internals/decisions/shaping.md.
 */
import type { ClusterState } from '../../machine/state/state.ts';
import { clip } from '../../machine/state/transaction.ts';
import { linkParamsOf } from '../../model/host/link-profile.ts';
import { type HostShape, SHAPE_FAILURE_MAX } from '../../model/host/shaping.ts';
import { parseAddress } from '../../model/network/ip.ts';
import type { DriverInput } from '../../ports/driver-input.ts';
import { SHAPING_MIN_MS, type ShapingAction } from '../../ports/shaping.ts';
import { type Schedule, type Turn, Worker } from '../worker.ts';

/** Time in ms between two checks that the shaping is still in place. */
const CHECK_INTERVAL_MS = 2_000;
const MISSED = 'the host was unreachable or has restarted, so its traffic may never have been shaped';
const REMOVED = 'something on the host has removed it early, such as a reload of the firewall';

/** What this daemon knows of an order. */
interface Order {
  /** The log index of the order, which identifies it. */
  readonly index: number;
  readonly untilMs: number;
  /** Whether the log already had the shaping as active when this daemon first saw the order. */
  readonly wasConfirmed: boolean;
  /** `over`: the shaping has no effect any more. `gone`: the port has also cleaned up after it. */
  stage: 'new' | 'on' | 'over' | 'gone';
  /** When the port last answered, or the order was first seen. */
  lookedMs: number;
  failure?: string | undefined;
}

/** Returns the IP addresses of all other hosts, without loopback and IPv6 link-local ones. */
function peersOf(state: ClusterState, hostId: number): string[] {
  const all = [...state.hosts()].flatMap(({ id, addresses }) => (id === hostId ? [] : addresses));
  const texts = new Set(all.map((address) => address.split('/')[2] ?? ''));
  return [...texts].filter((text) => parseAddress(text) !== undefined && !/^(127\.|::1$|fe80:)/.test(text));
}

/** The shaping of one host. */
export class ShapingWorker extends Worker<'shaping', ShapingAction> {
  protected override readonly schedule: Schedule = { needs: 'shaping', pollTicks: 2 };
  /** When it last saw a current state. */
  #ranMs: number | undefined;
  #order: Order | undefined;

  override handle(input: DriverInput, nowMs: number): void {
    if (input.type !== 'shapingDone') return;
    const action = this.ended(input.token);
    const order = this.#order;
    if (action === undefined || order === undefined) return;
    order.lookedMs = nowMs;
    order.failure ??= input.failure;
    if (action.type === 'end') order.stage = 'gone';
    else if (input.index === order.index) order.stage = 'on';
    else {
      // The shaping is not in effect. That is a failure if its time is not up yet, or if it was never seen in effect.
      if (nowMs < order.untilMs - CHECK_INTERVAL_MS) order.failure ??= REMOVED;
      if (order.stage === 'new' && !order.wasConfirmed) order.failure ??= MISSED;
      order.stage = 'over';
    }
  }

  protected override isSettled(state: ClusterState): boolean {
    return state.host(this.host.id)?.shape === undefined;
  }

  /** A settled worker still notes the time, because an order counts from it. */
  override run(turn: Turn): boolean {
    if (turn.current && this.isIdle && this.isSettled(turn.state)) this.#ranMs = turn.nowMs;
    return super.run(turn);
  }

  protected reconcile({ state, nowMs }: Turn): void {
    if (this.running.size > 0) return;
    const shape = state.host(this.host.id)?.shape;
    // The duration counts from the last run that saw no such order. A restarted daemon has had no such run, so it
    // treats the order as expired.
    const fromMs = this.#ranMs ?? Number.NEGATIVE_INFINITY;
    this.#ranMs = nowMs;
    if (shape === undefined || shape.step === 'failed') return;
    if (this.#order?.index !== shape.index) {
      const untilMs = fromMs + shape.seconds * 1000;
      const wasConfirmed = shape.step === 'active';
      this.#order = { index: shape.index, untilMs, wasConfirmed, stage: 'new', lookedMs: nowMs };
    }
    this.#report(shape, this.#order);
    const action = this.#nextAction(state, shape, this.#order, nowMs);
    if (action !== undefined) this.begin(this.host.ports.shaping, action);
  }

  /** Reports that the shaping has begun, or that it has ended and is cleaned up. */
  #report({ index, step }: HostShape, { stage, failure }: Order): void {
    const isOn = stage === 'on' && step === 'asked';
    if (!isOn && stage !== 'gone') return;
    const why = failure === undefined ? {} : { failure: clip(failure, SHAPE_FAILURE_MAX) };
    this.host.offer(`hostShaped/${index}`, { type: 'hostShaped', hostId: this.host.id, index, isOn, ...why });
  }

  /** Returns the next action for the order, if one is due. */
  #nextAction(
    state: ClusterState,
    { index, step, profile }: HostShape,
    order: Order,
    nowMs: number,
  ): ShapingAction | undefined {
    if (order.stage === 'gone') return undefined;
    if (order.stage === 'over' || step === 'ending') return { type: 'end' };
    if (order.stage === 'on') return nowMs - order.lookedMs < CHECK_INTERVAL_MS ? undefined : { type: 'look' };
    const links = linkParamsOf(state.cluster, profile);
    const forMs = Math.floor(order.untilMs - nowMs);
    // With an unknown profile or too little time left, only check whether the shaping is already in effect.
    if (links === undefined || forMs < SHAPING_MIN_MS) return { type: 'look' };
    return { type: 'begin', index, links, peers: peersOf(state, this.host.id), forMs };
  }
}
