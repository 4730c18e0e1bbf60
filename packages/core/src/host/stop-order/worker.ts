/**
 * Tells the driver which guests must wait for their successors (the VMs that start after them) when the host shuts
 * down.
 */
import { same } from '../../machine/state/difference.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import type { ObservedVm, ShutdownOrder } from '../../ports/driver.ts';
import type { DriverInput } from '../../ports/driver-input.ts';
import { type Schedule, type Turn, Worker } from '../worker.ts';
import { orderAtShutdown, orderInAdvance } from './rules.ts';

/**
 * After this many ms without a current state, successors on other hosts are no longer awaited. A change of leader takes
 * less.
 */
const STALE_STATE_MS = 5_000;

/** Runs even on a stale state: a power failure may have cost the quorum, and the order on this host still applies. */
export class StopOrderWorker extends Worker<'driver'> {
  protected override readonly schedule: Schedule = {
    runsAlways: true,
    revision: ({ index, indexes }) => (indexes.successors.size === 0 ? 0 : index),
  };
  #observed: readonly ObservedVm[] = [];
  #lastSentOrder: ShutdownOrder | undefined;
  /** Monotonic times of the start of the shutdown, and of the last current state since then. */
  #downSinceMs: number | undefined;
  #lastCurrentMs = Number.NEGATIVE_INFINITY;

  /** Call this when the host begins to shut down. */
  beginShutdown(nowMs: number): void {
    this.#downSinceMs ??= nowMs;
    this.#lastCurrentMs = nowMs;
    this.wake();
  }

  override handle(input: DriverInput): void {
    if (input.type !== 'observed') return;
    this.#observed = input.vms;
    if (this.#downSinceMs !== undefined) this.wake();
  }

  protected override isSettled(): boolean {
    return this.#downSinceMs === undefined;
  }

  protected reconcile({ state, current, nowMs }: Turn): void {
    if (current) this.#lastCurrentMs = nowMs;
    const order =
      this.#downSinceMs === undefined
        ? orderInAdvance(state, this.host.id)
        : this.#atShutdown(state, nowMs, nowMs - this.#downSinceMs);
    if (same(order, this.#lastSentOrder)) return;
    this.#lastSentOrder = order;
    this.host.ports.driver.orderShutdown(order);
  }

  #atShutdown(state: ClusterState, nowMs: number, waitedMs: number): ShutdownOrder {
    const isInformed = nowMs - this.#lastCurrentMs < STALE_STATE_MS;
    const order = orderAtShutdown({ state, hostId: this.host.id, observed: this.#observed, isInformed, waitedMs });
    // Hold only guests that were held before, because the others may have begun to shut down.
    return { ...order, held: order.held.filter((name) => this.#lastSentOrder?.held.includes(name)) };
  }
}
