/** Tells from which backlog on a snapshot brings an agent up to date much sooner than the log. */

import type { LogIndex } from '../../raft/types.ts';
import type { RelayParts } from './parts.ts';

/** The entries must have so many times the bytes of the state, because a snapshot leaves a gap in the agent's audit log. */
const FACTOR = 2;
/** A larger state is not measured to its end, because that would hold up leases. It never replaces the log. */
const STATE_BYTES_MAX = 2 * 1024 * 1024;
/** Time in ms for which one measurement counts. */
const KEPT_MS = 10_000;

/** The backlogs of one relay. */
export class Backlog {
  readonly #parts: Pick<RelayParts, 'consensus' | 'state'>;
  #measuredMs = Number.NEGATIVE_INFINITY;
  #index: LogIndex = 0;

  constructor(parts: Pick<RelayParts, 'consensus' | 'state'>) {
    this.#parts = parts;
  }

  /** A snapshot is better for an agent that lacks the entry with this index. */
  longBefore(nowMs: number): LogIndex {
    if (nowMs - this.#measuredMs >= KEPT_MS) {
      this.#measuredMs = nowMs;
      this.#index = this.#measure();
    }
    return this.#index;
  }

  #measure(): LogIndex {
    let bytes = 0;
    for (const [key, value] of this.#parts.state().records()) {
      bytes += key.length + value.length;
      if (bytes > STATE_BYTES_MAX) return 0;
    }
    return this.#parts.consensus.indexLeaving(FACTOR * bytes);
  }
}
