/** Connections that have not shown a valid key yet. */
import { partyOf } from './client-address.ts';

/** Maximum number of connections of unauthenticated clients, and the time in ms that each has from its first packet to a valid key. */
export const UNAUTHENTICATED_LIMITS = { connections: 64, timeMs: 10_000 };

/**
 * Limits the number and the time of unauthenticated clients. Every user begins as one, so a new connection is never refused. It
 * replaces the oldest one of the address that has the most.
 */
export class UnauthenticatedConnections {
  readonly #limits: typeof UNAUTHENTICATED_LIMITS;
  /** Oldest first. */
  readonly #waiting = new Set<{ readonly party: string; end(): void }>();

  constructor(limits = UNAUTHENTICATED_LIMITS) {
    this.#limits = limits;
  }

  /** Adds a connection from a plain address. Call the result when it shows a key or closes. */
  add(address: string, cut: () => void): () => void {
    const release = (): void => {
      clearTimeout(timer);
      this.#waiting.delete(connection);
    };
    const end = (): void => {
      release();
      cut();
    };
    const timer = setTimeout(end, this.#limits.timeMs).unref();
    const connection = { party: partyOf(address), end };
    this.#waiting.add(connection);
    if (this.#waiting.size > this.#limits.connections) {
      const parties = [...Map.groupBy(this.#waiting, ({ party }) => party).values()];
      parties.reduce((most, one) => (one.length > most.length ? one : most))[0]?.end();
    }
    return release;
  }
}
