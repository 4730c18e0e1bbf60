/** Tracks the connections to the other members, and since when each is open or closed. */
import type { NodeId } from '@n3x/core/raft/types';

/** The connection to one member. */
export interface Contact {
  readonly connected: boolean;
  /** When it opened or closed. This is wall-clock time in ms, for display. */
  readonly sinceMs: number;
}

/** The connections during one run of n3xd. */
export class Contacts {
  readonly #startedAtMs = Date.now();
  readonly #byMember = new Map<NodeId, Contact>();

  /** A connection has opened or closed. */
  changed(id: NodeId, connected: boolean): void {
    if (this.#byMember.get(id)?.connected !== connected) this.#byMember.set(id, { connected, sinceMs: Date.now() });
  }

  /** The connection to this member. */
  to(id: NodeId): Contact {
    return this.#byMember.get(id) ?? { connected: false, sinceMs: this.#startedAtMs };
  }
}
