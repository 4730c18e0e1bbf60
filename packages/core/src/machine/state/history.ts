/** The history in the state: the latest events, and the results of the latest requests. */

import type { ClusterEvent } from '../../model/event.ts';
import type { RequestRecord } from './record-codec.ts';
import { Ring } from './ring.ts';

/**
 * How much history is kept. The limits belong to the command format: every host must keep the same amount, or their
 * states would differ.
 */
export interface StateLimits {
  readonly events: number;
  /** Number of results of requests that are kept, so that a repeated request gets the same answer. */
  readonly requests: number;
}

/** The limits of all command formats so far. */
export const STATE_LIMITS: StateLimits = { events: 4096, requests: 16_384 };

/** The latest events and results. */
export class History {
  readonly #events: Ring<ClusterEvent>;
  readonly #requests: Ring<RequestRecord>;
  readonly #byId = new Map<string, RequestRecord>();

  constructor(limits: StateLimits) {
    this.#events = new Ring(limits.events);
    this.#requests = new Ring(limits.requests);
  }

  /** Number of kept events. */
  get eventCount(): number {
    return this.#events.size;
  }

  /** Events with an index of at least `fromIndex`, oldest first. Invalid after the next change. */
  events(fromIndex: number): Generator<ClusterEvent> {
    return this.#events.from(this.#events.firstNot((event) => event.index < fromIndex));
  }

  /** The newest event. */
  get lastEvent(): ClusterEvent | undefined {
    return this.#events.at(this.#events.size - 1);
  }

  /** Number of kept results. */
  get requestCount(): number {
    return this.#requests.size;
  }

  /** Results, oldest first. Invalid after the next change. */
  requests(): Generator<RequestRecord> {
    return this.#requests.from(0);
  }

  /** The result of a request, while it is kept. */
  request(requestId: string): RequestRecord | undefined {
    return this.#byId.get(requestId);
  }

  /** Adds an event. Returns the event that was dropped for it. */
  pushEvent(event: ClusterEvent): ClusterEvent | undefined {
    return this.#events.push(event);
  }

  /** Adds a result. Returns the result that was dropped for it. */
  pushRequest(request: RequestRecord): RequestRecord | undefined {
    const evicted = this.#requests.push(request);
    if (evicted !== undefined) this.#byId.delete(evicted.requestId);
    this.#byId.set(request.requestId, request);
    return evicted;
  }
}
