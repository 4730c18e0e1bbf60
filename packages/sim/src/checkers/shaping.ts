/**
 * Checks traffic shaping, with which a user degrades the links of a host for a limited time. An *order* is such a
 * request. The shaping must end automatically, and the cluster's state must show it while it lasts.
 */
import type { ClusterState } from '@n3x/core/machine/state/state';
import { type ObservedHost, Violation } from '../world/observer.ts';
import { rule } from '../world/rule.ts';

export const SHAPING_ENDS = rule('shaping-ends', {
  summary: 'an order shapes its host for no longer than its time, also across restarts',
  promise: 'An order shapes a host for no longer than its time.',
  broken: 'A host began the order again, or with too much time. Look at the restarts of its daemon.',
  shows: ['entries', 'applies'],
});

export const SHAPING_SHOWN = rule('shaping-shown', {
  summary: 'while a host is shaped, the state says so',
  promise: 'The cluster shows that a host is shaped, for as long as it is.',
  broken: 'The order left the state before its host had ended it. Look at the last entries about that host.',
  shows: ['entries', 'applies'],
});

/** The rules about shaped hosts. */
export class ShapingChecker {
  readonly counts = { shapingsBegun: 0, shapingsExpired: 0, shapingsExpiredAlone: 0 };
  readonly #state: () => ClusterState | undefined;
  /** When each order first took effect, by its host's clock. */
  readonly #begunMs = new Map<number, number>();
  readonly #shaped = new Set<number>();

  constructor(state: () => ClusterState | undefined) {
    this.#state = state;
  }

  /**
   * Checks a host whose kernel begins to shape traffic at `nowMs`, for `forMs`. The total must not exceed the order's
   * `seconds`.
   */
  began(host: ObservedHost, order: { index: number; seconds: number }, nowMs: number, forMs: number): void {
    const firstMs = this.#begunMs.get(order.index) ?? nowMs;
    this.#begunMs.set(order.index, firstMs);
    this.#shaped.add(host.id);
    this.counts.shapingsBegun++;
    const totalMs = Math.floor(nowMs - firstMs + forMs);
    if (totalMs > order.seconds * 1000)
      throw new Violation(
        SHAPING_ENDS,
        `${host.name} is shaped until ${totalMs} ms after an order of ${order.seconds} s began`,
      );
  }

  /** A host's kernel has stopped shaping traffic. */
  ended(host: ObservedHost): void {
    this.#shaped.delete(host.id);
  }

  /** Checks after each entry that the state shows every host that is really shaped. */
  applied(): void {
    for (const id of this.#shaped) {
      const host = this.#state()?.host(id);
      if (host !== undefined && (host.shape === undefined || host.shape.step === 'failed'))
        throw new Violation(SHAPING_SHOWN, `${host.name} is shaped, and the cluster does not say so`);
    }
  }

  whyNotSettled(state: ClusterState): string | undefined {
    const stillShaped = [...state.hosts()].find(
      ({ shape, reachable }) => reachable && shape && shape.step !== 'failed',
    );
    return stillShaped && `${stillShaped.name} still counts as shaped`;
  }
}
