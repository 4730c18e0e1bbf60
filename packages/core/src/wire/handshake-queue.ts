/**
 * Limits the rate at which new connections begin their handshakes. A handshake costs as much as a hundred lease
 * renewals, and hundreds of agents may dial together. The process earns credit for handshakes while it is idle, so a
 * busy host begins few.
 */

/** Idle time in ms that earns one handshake. */
const IDLE_MS_PER_HANDSHAKE = 10;
/** Minimum share of elapsed time that counts as idle, so that a busy host still lets a few peers in. */
const IDLE_SHARE_MIN = 0.02;
/** Maximum number of handshakes for which a host can save credit. */
const BURST_MAX = 8;
/**
 * Maximum number of concurrent handshakes, and for how many ms each counts towards it. This keeps slow peers, or their
 * shared link, from getting more than they can finish.
 */
const AT_ONCE = { count: 8, ms: 3_000 };
/**
 * Maximum number of concurrent handshakes from one address. Otherwise a scanner with silent connections would keep all
 * members out.
 */
const PER_ADDRESS_MAX = 4;
/** Longest wait in ms. The peer gives up after 4 s, so a later handshake would be wasted. */
const WAIT_MAX_MS = 2_500;
/** Maximum number of waiting connections. */
const WAITING_MAX = 1_024;

/** Time in ms between two calls of {@link HandshakeQueue.run} while connections wait. */
export const HANDSHAKE_TURN_MS = 20;

/** What the queue needs from its transport. Times are monotonic, in ms. */
export interface HandshakeTransport<Connection> {
  nowMs(): number;
  /** How long the process has waited for work, in total. */
  idleMs(): number;
  addressOf(connection: Connection): string | number;
  /** Whether the peer has given up, or the handshake is complete. */
  isOver(connection: Connection): boolean;
  begin(connection: Connection): void;
  /** Closes a connection. Its peer dials again after a pause. */
  refuse(connection: Connection): void;
}

/** The new connections of one host, oldest first. */
export class HandshakeQueue<Connection> {
  readonly #parts: HandshakeTransport<Connection>;
  /** The waiting connections, each with the time at which it arrived. */
  readonly #waiting = new Map<Connection, number>();
  /** The handshakes in progress, each with the time at which it began. */
  readonly #begun = new Map<Connection, number>();
  #creditMs = BURST_MAX * IDLE_MS_PER_HANDSHAKE;
  /** The clocks at the last `run`. */
  #last: { readonly nowMs: number; readonly idleMs: number };

  constructor(parts: HandshakeTransport<Connection>) {
    this.#parts = parts;
    this.#last = { nowMs: parts.nowMs(), idleMs: parts.idleMs() };
  }

  get isEmpty(): boolean {
    return this.#waiting.size === 0;
  }

  /** Takes a new connection. One from a server never waits, because the quorum may depend on it. */
  add(connection: Connection, isFromServer: boolean): void {
    if (isFromServer) this.#parts.begin(connection);
    else if (this.#waiting.size >= WAITING_MAX) this.#parts.refuse(connection);
    else {
      this.#waiting.set(connection, this.#parts.nowMs());
      this.run();
    }
  }

  /** Begins the handshakes that the host has earned, and refuses connections that have waited too long. */
  run(): void {
    const parts = this.#parts;
    const now = { nowMs: parts.nowMs(), idleMs: parts.idleMs() };
    const idleMs = Math.max(now.idleMs - this.#last.idleMs, (now.nowMs - this.#last.nowMs) * IDLE_SHARE_MIN);
    this.#creditMs = Math.min(BURST_MAX * IDLE_MS_PER_HANDSHAKE, this.#creditMs + idleMs);
    this.#last = now;
    for (const [connection, sinceMs] of this.#begun) {
      if (parts.isOver(connection) || now.nowMs - sinceMs >= AT_ONCE.ms) this.#begun.delete(connection);
    }
    for (const [connection, sinceMs] of this.#waiting) {
      const isStillWaiting = !parts.isOver(connection) && now.nowMs - sinceMs < WAIT_MAX_MS;
      if (isStillWaiting && (this.#creditMs < IDLE_MS_PER_HANDSHAKE || this.#begun.size >= AT_ONCE.count)) return;
      if (isStillWaiting && this.#handshakesFrom(parts.addressOf(connection)) >= PER_ADDRESS_MAX) continue;
      this.#waiting.delete(connection);
      if (isStillWaiting) {
        this.#creditMs -= IDLE_MS_PER_HANDSHAKE;
        this.#begun.set(connection, now.nowMs);
        parts.begin(connection);
      } else parts.refuse(connection);
    }
  }

  /** Refuses all connections that wait. */
  clear(): void {
    for (const connection of this.#waiting.keys()) this.#parts.refuse(connection);
    this.#waiting.clear();
  }

  #handshakesFrom(address: string | number): number {
    let count = 0;
    for (const connection of this.#begun.keys()) if (this.#parts.addressOf(connection) === address) count += 1;
    return count;
  }
}
