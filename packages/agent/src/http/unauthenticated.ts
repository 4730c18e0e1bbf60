/** Limits the connections that have not presented a valid API key yet. */
import { clientKeyOf } from './client-address.ts';

/** Maximum number of connections of unauthenticated clients, and the time in ms that each has from its first packet to a valid key. */
export const UNAUTHENTICATED_LIMITS = { connections: 64, timeMs: 10_000 };

/**
 * Limits how many unauthenticated connections exist, and for how long. Every user's connection begins unauthenticated,
 * so a new one is never refused. Instead, the oldest connection of the address with the most connections is closed.
 */
export class UnauthenticatedConnections {
  readonly #limits: typeof UNAUTHENTICATED_LIMITS;
  /** The unauthenticated connections, oldest first. `party` groups the addresses of one client. */
  readonly #waiting = new Set<{ readonly party: string; end(): void }>();

  constructor(limits = UNAUTHENTICATED_LIMITS) {
    this.#limits = limits;
  }

  /**
   * Tracks a connection from a normalised IP address. `closeConnection` closes it. Call the returned function when it presents a
   * valid key or closes.
   */
  add(address: string, closeConnection: () => void): () => void {
    const release = (): void => {
      clearTimeout(timer);
      this.#waiting.delete(connection);
    };
    const end = (): void => {
      release();
      closeConnection();
    };
    const timer = setTimeout(end, this.#limits.timeMs).unref();
    const connection = { party: clientKeyOf(address), end };
    this.#waiting.add(connection);
    if (this.#waiting.size > this.#limits.connections) {
      const parties = [...Map.groupBy(this.#waiting, ({ party }) => party).values()];
      parties.reduce((largest, one) => (one.length > largest.length ? one : largest))[0]?.end();
    }
    return release;
  }
}
