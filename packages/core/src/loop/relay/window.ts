/**
 * Flow control: limits how far the log may run ahead of the agents. After an election, an agent needs every entry for
 * its next lease, so it should never lack more than it can receive in about a second.
 *
 * The "window" is the number of bytes that may still enter the log. It grows by the last second's entries that all
 * agents have applied, and shrinks by the entries that some agent lacks.
 */

import { NONE } from '../../base/none.ts';
import { CONTROL_OPTIONS } from '../../control/decision.ts';
import type { LogIndex, NodeId } from '../../raft/types.ts';

/** Time in ms for which entries widen the window, once all agents have them. */
const SPAN_MS = 1_000;
/** The window of a quiet cluster. */
const MIN_WINDOW_BYTES = 16 * 1024;
/**
 * The minimum rate, which no single agent can block, however slow it is or claims to be. `control/pace.ts` leaves
 * capacity for it.
 */
const MIN_BYTES_PER_MS = 24;
/** An agent lags if it lacks an entry that is this many ms old. */
const LAG_MS = CONTROL_OPTIONS.lostAfterMs;
/** Maximum number of agents that may lag without slowing the others down, even if they are the majority. */
const FEW_AGENTS = 8;
/** Time in ms for which an unused part of the minimum rate is kept, to bridge two ticks. */
const SAVED_MS = 100;
/** Time in ms after which an agent that is silent or stuck no longer counts. */
const STUCK_MS = 2 * CONTROL_OPTIONS.lostAfterMs;

/** The entries of one tick, up to `index`. */
interface TickBatch {
  readonly index: LogIndex;
  readonly bytes: number;
  readonly atMs: number;
}

/** The window of one leader in one term. Times are monotonic, in ms. */
export class Window {
  /** The agent that was furthest behind at the last tick with entries in flight. */
  slowest: NodeId = NONE;
  /** The last entry that most agents have. Infinite while no entry is in flight. */
  appliedByMost: LogIndex = Number.POSITIVE_INFINITY;
  /**
   * Each agent's applied index, when it last made progress or was up to date (`movedMs`), and when it last reported.
   */
  readonly #agents = new Map<NodeId, { applied: LogIndex; movedMs: number; heardMs: number }>();
  /** The last entry that has been in flight for `LAG_MS`. */
  #overdue: LogIndex = 0;
  #batches: TickBatch[] = [];
  #roomBytes = MIN_WINDOW_BYTES;
  #tickBytes = 0;
  #nowMs: number;
  /** The time from which the minimum rate allows another entry. */
  #nextAllowedMs: number;

  constructor(nowMs: number) {
    this.#nowMs = nowMs;
    this.#nextAllowedMs = nowMs;
    // A placeholder under the id `NONE` represents the agents that a new leader has not heard yet. It has applied
    // nothing, and stops counting after half of `STUCK_MS`.
    this.#agents.set(NONE, { applied: 0, movedMs: nowMs - STUCK_MS / 2, heardMs: Number.NEGATIVE_INFINITY });
  }

  /** Whether most agents lag. They then share a bottleneck, and each further entry delays their leases. */
  get isCongested(): boolean {
    return this.appliedByMost < this.#overdue;
  }

  /**
   * Admits and counts an entry unless the window is full. One free byte is enough, so that a large entry does not wait
   * forever.
   */
  admits(bytes: number): boolean {
    // A full window still admits entries at the minimum rate, unless most agents lag.
    if (this.#tickBytes >= this.#roomBytes && (this.isCongested || this.#nowMs < this.#nextAllowedMs)) return false;
    const fromMs = Math.min(this.#nowMs, Math.max(this.#nextAllowedMs, this.#nowMs - SAVED_MS));
    this.#nextAllowedMs = fromMs + Math.min(bytes / MIN_BYTES_PER_MS, CONTROL_OPTIONS.lostAfterMs);
    this.count(bytes);
    return true;
  }

  /** Counts an entry that cannot wait. */
  count(bytes: number): void {
    this.#tickBytes += bytes;
  }

  /** Records how far an agent has applied the log. */
  reported(id: NodeId, applied: LogIndex, committed: LogIndex): void {
    const agent = this.#agents.get(id) ?? { applied, movedMs: this.#nowMs, heardMs: 0 };
    if (applied >= committed || applied !== agent.applied) agent.movedMs = this.#nowMs;
    agent.applied = applied;
    agent.heardMs = this.#nowMs;
    this.#agents.set(id, agent);
  }

  /** Ends the current tick, and computes the window anew. `lastIndex` is the end of the leader's log. */
  tick(nowMs: number, lastIndex: LogIndex): void {
    if (this.#tickBytes > 0) this.#batches.push({ index: lastIndex, bytes: this.#tickBytes, atMs: this.#nowMs });
    this.#tickBytes = 0;
    this.#nowMs = nowMs;
    if (this.#batches.length === 0 && !this.isCongested) {
      this.appliedByMost = Number.POSITIVE_INFINITY;
      return;
    }
    this.#overdue = this.#batches.findLast(({ atMs }) => nowMs - atMs >= LAG_MS)?.index ?? this.#overdue;
    this.appliedByMost = this.#median();
    const applied = this.#appliedByAll();
    // Entries that some agent lacks count for `STUCK_MS`, and the others for `SPAN_MS`.
    this.#batches = this.#batches.filter(({ index, atMs }) => nowMs - atMs <= (index > applied ? STUCK_MS : SPAN_MS));
    this.#roomBytes = MIN_WINDOW_BYTES;
    for (const { index, bytes } of this.#batches) this.#roomBytes += index > applied ? -bytes : bytes;
  }

  /**
   * Returns the median of the agents' applied indexes, ignoring at least the `FEW_AGENTS` slowest. Agents that are
   * silent or stuck do not count, because fewer entries would not help them.
   */
  #median(): LogIndex {
    const indexes: LogIndex[] = [];
    for (const { applied, movedMs, heardMs } of this.#agents.values()) {
      if (this.#nowMs - heardMs <= LAG_MS && this.#nowMs - movedMs <= STUCK_MS) indexes.push(applied);
    }
    return Float64Array.from(indexes).sort()[Math.max(FEW_AGENTS, indexes.length >> 1)] ?? Number.POSITIVE_INFINITY;
  }

  /** Returns the lowest applied index among the agents that are not stuck, and sets `slowest`. */
  #appliedByAll(): LogIndex {
    let lowest = Number.POSITIVE_INFINITY;
    for (const [id, { applied, movedMs }] of this.#agents) {
      if (applied >= lowest || this.#nowMs - movedMs > STUCK_MS) continue;
      lowest = applied;
      this.slowest = id;
    }
    return lowest;
  }
}
