/** Tracks the lease of one host from its messages, without asking its loop. A host without VMs arms no watchdog. */
import type { LogIndex } from '@n3x/core/raft/types';
import type { PeerMessage } from '@n3x/core/wire/peer-message';

/** Maximum number of renewals and grants that are remembered. */
const KEPT = 64;

/** A period in which a host has held its lease without a gap. */
interface Tenure {
  readonly sinceMs: number;
  /** When the host sent the last renewal that was granted. */
  askedMs: number;
}

/** The lease of one host. Times are in ms. */
export class LeaseWatch {
  /** The end of the latest grant that the host can use. */
  untilMs = Number.NEGATIVE_INFINITY;
  readonly #tenures: Tenure[] = [];
  readonly #sentMs = new Map<number, number>();
  #grants: { readonly index: LogIndex; readonly askedMs: number; readonly untilMs: number }[] = [];

  sent(message: PeerMessage, nowMs: number): void {
    if (message.type === 'leaseRenew') this.#sentMs.set(message.sequence, nowMs).delete(message.sequence - KEPT);
  }

  received(message: PeerMessage): void {
    if (message.type !== 'leaseGrant') return;
    const askedMs = this.#sentMs.get(message.sequence) ?? Number.NEGATIVE_INFINITY;
    this.#grants.push({ index: message.index, askedMs, untilMs: askedMs + message.durationMs });
    if (this.#grants.length > KEPT) this.#grants.shift();
  }

  /** Call this after each flush. A grant counts once the host has applied the log up to its index. */
  applied(index: LogIndex, nowMs: number): void {
    if (this.#grants.length === 0) return;
    for (const grant of this.#grants) {
      if (grant.index > index || grant.untilMs <= Math.max(nowMs, this.untilMs)) continue;
      const tenure = this.#tenures.at(-1);
      if (tenure === undefined || this.untilMs < nowMs) this.#tenures.push({ sinceMs: nowMs, askedMs: grant.askedMs });
      else tenure.askedMs = grant.askedMs;
      this.untilMs = grant.untilMs;
    }
    this.#grants = this.#grants.filter((grant) => grant.index > index);
  }

  /** Since when the host has held its last lease without a gap. */
  get sinceMs(): number {
    return this.#tenures.at(-1)?.sinceMs ?? Number.POSITIVE_INFINITY;
  }

  /**
   * Counts the lapses: ended leases that the host requested and received at or after `fromMs`. The time of the request
   * matters because a host that was stalled may receive a grant for an older renewal, which has almost run out.
   */
  lapses(fromMs: number, nowMs: number): number {
    const ended = this.untilMs < nowMs ? this.#tenures : this.#tenures.slice(0, -1);
    return ended.filter(({ sinceMs, askedMs }) => Math.min(sinceMs, askedMs) >= fromMs).length;
  }
}
