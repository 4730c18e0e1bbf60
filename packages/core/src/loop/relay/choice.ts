/**
 * Chooses the relay of an agent. The agent also stays connected to a spare relay, because after a failure no server
 * could accept hundreds of new connections before the leases end. A "review" is the periodic check that moves the agent
 * to the best two relays.
 */

import { NONE } from '../../base/none.ts';
import { recordHash } from '../../machine/state/record-hash.ts';
import type { NodeId } from '../../raft/types.ts';

/** Time in ms for which a failure counts against a relay. */
export const FAILURE_MEMORY_MS = 30_000;

/** What an agent knows about the relays. Times are monotonic. */
export interface RelayView {
  readonly relays: readonly NodeId[];
  readonly connected: ReadonlySet<NodeId>;
  readonly leader: NodeId;
  readonly nowMs: number;
  isReachable(id: NodeId): boolean;
  zoneOf(id: NodeId): string | undefined;
}

/** The choice of one agent. */
export class RelayChoice {
  /** The relay in use. */
  relay: NodeId = NONE;
  /** The relays to connect to. A change replaces the list. */
  linked: readonly NodeId[] = [];
  readonly #hostId: NodeId;
  readonly #failedMs = new Map<NodeId, number>();

  constructor(hostId: NodeId) {
    this.#hostId = hostId;
  }

  /** Call this when the relays or the connections have changed. */
  update(view: RelayView): void {
    for (const id of this.#failedMs.keys()) if (!view.relays.includes(id)) this.#failedMs.delete(id);
    const kept = this.linked.filter((id) => view.relays.includes(id));
    this.linked = kept.length > 0 ? kept : this.#bestTwo(view);
    const isUsable = this.linked.includes(this.relay) && view.connected.has(this.relay);
    if (!isUsable || this.#hasFailed(this.relay, view)) this.#takeNext(view);
  }

  /** A relay has confirmed a heartbeat. */
  answered(id: NodeId): void {
    this.#failedMs.delete(id);
  }

  /**
   * Switches to the spare after a relay has confirmed a heartbeat later than the next was due. Only trying the spare
   * shows whose link is slow.
   */
  answeredLate(id: NodeId, view: RelayView): void {
    const spare = this.linked.find(
      (one) => one !== id && one !== view.leader && view.connected.has(one) && !this.#hasFailed(one, view),
    );
    if (id !== this.relay || spare === undefined) return;
    this.#failedMs.set(id, view.nowMs);
    this.relay = spare;
  }

  /** The relay in use does not answer. Takes the spare, or connects to one more relay if that has failed too. */
  failed(view: RelayView): void {
    this.#failedMs.set(this.relay, view.nowMs);
    this.#failUnconnected(view);
    if (this.linked.every((id) => this.#hasFailed(id, view))) {
      const unlinked = this.#byFailure(this.#ranked(view).filter((id) => !this.linked.includes(id)));
      this.linked = [...this.linked, ...unlinked.slice(0, 1)];
    }
    this.#takeNext(view);
  }

  /** Connects to every relay, until the next review. */
  linkAll({ relays }: RelayView): void {
    if (this.linked.length < relays.length) this.linked = relays;
  }

  /**
   * Stops dialling unconnected relays, until the next review or failure. If that leaves only the leader, one other
   * relay is still dialled.
   */
  keepConnected(view: RelayView): void {
    const kept = this.linked.filter((id) => id === this.relay || view.connected.has(id));
    const others = this.#ranked(view).filter((id) => id !== view.leader && view.isReachable(id));
    this.linked = kept.some((id) => id !== view.leader) ? kept : [...kept, ...others.slice(0, 1)];
  }

  /**
   * Moves towards the two best relays. No connection is dropped before both are connected. With `linksAll`, the agent
   * connects to every relay.
   */
  review(view: RelayView, linksAll = false): void {
    this.#failUnconnected(view);
    const isOpen = (id: NodeId): boolean => view.connected.has(id);
    const best = this.#bestTwo(view);
    const works = (id: NodeId): boolean => isOpen(id) && view.isReachable(id) && !this.#hasFailed(id, view);
    this.relay = best.find(works) ?? this.relay;
    const kept = best.every(isOpen) ? [] : this.linked.filter(isOpen);
    this.linked = [...new Set([this.relay, ...best, ...(linksAll ? view.relays : kept)])];
  }

  #failUnconnected({ connected, nowMs }: RelayView): void {
    for (const id of this.linked) if (!connected.has(id)) this.#failedMs.set(id, nowMs);
  }

  #takeNext({ connected }: RelayView): void {
    this.relay = this.#byFailure(this.linked).find((id) => connected.has(id)) ?? this.linked[0] ?? NONE;
  }

  #hasFailed(id: NodeId, { nowMs }: RelayView): boolean {
    return nowMs - (this.#failedMs.get(id) ?? Number.NEGATIVE_INFINITY) < FAILURE_MEMORY_MS;
  }

  /** Sorts relays so that the one with the latest failure comes last. */
  #byFailure(ids: readonly NodeId[]): NodeId[] {
    return ids.toSorted((a, b) => (this.#failedMs.get(a) ?? -1) - (this.#failedMs.get(b) ?? -1));
  }

  #bestTwo(view: RelayView): NodeId[] {
    const [first = NONE] = this.#ranked(view);
    return [
      first,
      ...this.#ranked(view, first)
        .filter((id) => id !== first)
        .slice(0, 1),
    ];
  }

  /**
   * Sorts the relays, best first: reachable ones, then the leader, then unreachable ones, then those that have failed
   * and are not connected. Among equals, a spare should be in a different zone from `relay`, and then a hash spreads
   * the agents.
   */
  #ranked(view: RelayView, relay = NONE): NodeId[] {
    const sameZonePenalty = (id: NodeId): number => Number(view.zoneOf(id) === view.zoneOf(relay));
    const penalty = (id: NodeId): number => {
      if (!view.connected.has(id) && this.#hasFailed(id, view)) return 3;
      return view.isReachable(id) ? Number(id === view.leader) : 2;
    };
    const hash = (id: NodeId): number => recordHash('relay', [this.#hostId, id]);
    return view.relays.toSorted(
      (a, b) => penalty(a) - penalty(b) || sameZonePenalty(a) - sameZonePenalty(b) || hash(a) - hash(b),
    );
  }
}
