/** Decides when an agent is so far behind that a snapshot brings it up to date much sooner than the log. */

import type { LogIndex } from '../../raft/types.ts';
import type { RelayParts } from './parts.ts';

/**
 * The missing entries must be this many times the size of the state, because a snapshot leaves a gap in the agent's
 * audit log.
 */
const BACKLOG_FACTOR = 2;
/** Measuring stops at this size, because it would delay leases. For a larger state, the log is always preferred. */
const STATE_BYTES_MAX = 2 * 1024 * 1024;
/** Time in ms for which one measurement counts. */
const MEASUREMENT_VALID_MS = 10_000;

/** Caches, for one relay, the index below which a snapshot is preferred. */
export class Backlog {
  readonly #parts: Pick<RelayParts, 'consensus' | 'state'>;
  #measuredMs = Number.NEGATIVE_INFINITY;
  #index: LogIndex = 0;

  constructor(parts: Pick<RelayParts, 'consensus' | 'state'>) {
    this.#parts = parts;
  }

  /** Returns the index below which an agent's backlog is long. An agent that lacks this entry should get a snapshot. */
  snapshotThreshold(nowMs: number): LogIndex {
    if (nowMs - this.#measuredMs >= MEASUREMENT_VALID_MS) {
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
    return this.#parts.consensus.indexLeaving(BACKLOG_FACTOR * bytes);
  }
}
