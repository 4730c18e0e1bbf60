/**
 * Linearizable reads that wait for proof that the leader still leads (thesis section 6.4). Reads that arrive between
 * two Readys share one round of heartbeats. The heartbeats carry the number of the round, so the contexts that readers
 * choose need not be unique.
 */
import type { LogIndex, NodeId } from './types.ts';

/** A read request at the leader. */
export interface PendingRead {
  readonly from: NodeId;
  readonly context: string;
}

interface Waiting extends PendingRead {
  readonly index: LogIndex;
  readonly round: number;
}

/** Minimum length at which the consumed front of the array is removed, once it is half of the array. */
const TRIM_AT = 1024;

/** The queue as plain data. */
export interface ReadsImage {
  readonly postponed: readonly PendingRead[];
  readonly waiting: readonly (PendingRead & { readonly index: LogIndex; readonly round: number })[];
  readonly round: number;
  readonly roundDue: boolean;
  readonly acked: readonly { readonly id: NodeId; readonly round: number }[];
}

/** A bounded first-in, first-out queue. */
export class ReadQueue {
  readonly #max: number;
  #postponed: PendingRead[] = [];
  #waiting: Waiting[] = [];
  #head = 0;
  #round = 0;
  #roundDue = false;
  readonly #acked = new Map<NodeId, number>();

  /** At most `max` reads may wait at the same time. */
  constructor(max: number) {
    this.#max = max;
  }

  /** Number of waiting reads. */
  get size(): number {
    return this.#postponed.length + this.#waiting.length - this.#head;
  }

  full(): boolean {
    return this.size >= this.#max;
  }

  /** Keeps a read until the leader has committed an entry of its term. */
  postpone(read: PendingRead): void {
    this.#postponed.push(read);
  }

  /** Takes all postponed reads. */
  takePostponed(): readonly PendingRead[] {
    const taken = this.#postponed;
    this.#postponed = [];
    return taken;
  }

  /** Adds a read of the state at `index` to the round that is about to start. */
  add(read: PendingRead, index: LogIndex): void {
    if (!this.#roundDue) {
      this.#roundDue = true;
      this.#round++;
    }
    this.#waiting.push({ from: read.from, context: read.context, index, round: this.#round });
  }

  /** Whether a round has to be sent. */
  get roundDue(): boolean {
    return this.#roundDue;
  }

  /** Marks the round as sent and returns its context; empty when nothing waits. */
  takeContext(): string {
    this.#roundDue = false;
    return this.#head < this.#waiting.length ? String(this.#round) : '';
  }

  /**
   * Records that `id` has answered the round `context`, which covers all earlier ones. False for a context that was
   * never sent.
   */
  acknowledge(id: NodeId, context: string): boolean {
    const round = Number(context);
    if (!Number.isSafeInteger(round) || round <= 0 || round > this.#round) return false;
    if (this.#roundDue && round === this.#round) return false;
    this.#acked.set(id, Math.max(this.#acked.get(id) ?? 0, round));
    return true;
  }

  /** The last round that `id` has answered. The leader `self` counts as having answered all. */
  ackedBy(id: NodeId, self: NodeId): number {
    return id === self ? this.#round : (this.#acked.get(id) ?? 0);
  }

  /** Takes the reads of all rounds up to `round`. */
  release(round: number): readonly Waiting[] {
    let end = this.#head;
    for (; end < this.#waiting.length; end++) {
      const next = this.#waiting[end];
      if (next === undefined || next.round > round) break;
    }
    const released = this.#waiting.slice(this.#head, end);
    this.#head = end;
    if (this.#head === this.#waiting.length) {
      this.#waiting = [];
      this.#head = 0;
    } else if (this.#head >= TRIM_AT && this.#head * 2 >= this.#waiting.length) {
      this.#waiting = this.#waiting.slice(this.#head);
      this.#head = 0;
    }
    return released;
  }

  /** The whole queue as plain data. */
  image(): ReadsImage {
    return {
      postponed: this.#postponed.slice(),
      waiting: this.#waiting.slice(this.#head),
      round: this.#round,
      roundDue: this.#roundDue,
      acked: [...this.#acked].map(([id, round]) => ({ id, round })),
    };
  }

  /** Drops all reads when the leader's term ends. Their readers time out. */
  reset(): void {
    this.#postponed = [];
    this.#waiting = [];
    this.#head = 0;
    this.#round = 0;
    this.#roundDue = false;
    this.#acked.clear();
  }
}
