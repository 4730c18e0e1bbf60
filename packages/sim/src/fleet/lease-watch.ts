/**
 * Tracks the lease of one host from its messages, without asking its loop. The fencing watchdog would not show the
 * lease, because a host without VMs does not arm it.
 */
import type { LogIndex } from '@n3x/core/raft/types';
import type { PeerMessage } from '@n3x/core/wire/peer-message';

/** Maximum number of renewals and grants that are remembered. */
const MAX_REMEMBERED = 64;

/** A period in which a host has held its lease without a gap. */
interface LeasePeriod {
  readonly sinceMs: number;
  /** When the host sent the last renewal that was granted. */
  askedMs: number;
}

/** The lease of one host. Times are in ms. */
export class LeaseWatch {
  /** The end of the latest grant that the host can use. */
  untilMs = Number.NEGATIVE_INFINITY;
  readonly #periods: LeasePeriod[] = [];
  /** When each recent renewal was sent, by its sequence number. */
  readonly #sentMs = new Map<number, number>();
  /** The grants that have arrived, but do not count yet. */
  #pendingGrants: { readonly index: LogIndex; readonly askedMs: number; readonly untilMs: number }[] = [];

  sent(message: PeerMessage, nowMs: number): void {
    if (message.type === 'leaseRenew')
      this.#sentMs.set(message.sequence, nowMs).delete(message.sequence - MAX_REMEMBERED);
  }

  received(message: PeerMessage): void {
    if (message.type !== 'leaseGrant') return;
    const askedMs = this.#sentMs.get(message.sequence) ?? Number.NEGATIVE_INFINITY;
    this.#pendingGrants.push({ index: message.index, askedMs, untilMs: askedMs + message.durationMs });
    if (this.#pendingGrants.length > MAX_REMEMBERED) this.#pendingGrants.shift();
  }

  /** Call this after each flush. A grant counts once the host has applied the log up to its index. */
  applied(index: LogIndex, nowMs: number): void {
    if (this.#pendingGrants.length === 0) return;
    for (const grant of this.#pendingGrants) {
      if (grant.index > index || grant.untilMs <= Math.max(nowMs, this.untilMs)) continue;
      const tenure = this.#periods.at(-1);
      if (tenure === undefined || this.untilMs < nowMs) this.#periods.push({ sinceMs: nowMs, askedMs: grant.askedMs });
      else tenure.askedMs = grant.askedMs;
      this.untilMs = grant.untilMs;
    }
    this.#pendingGrants = this.#pendingGrants.filter((grant) => grant.index > index);
  }

  /** Since when the host has held its last lease without a gap. */
  get sinceMs(): number {
    return this.#periods.at(-1)?.sinceMs ?? Number.POSITIVE_INFINITY;
  }

  /**
   * Counts the lapses: ended leases that the host requested and received at or after `fromMs`. The time of the request
   * matters because a host that was stalled may receive a grant for an older renewal, which has almost run out.
   */
  lapses(fromMs: number, nowMs: number): number {
    const ended = this.untilMs < nowMs ? this.#periods : this.#periods.slice(0, -1);
    return ended.filter(({ sinceMs, askedMs }) => Math.min(sinceMs, askedMs) >= fromMs).length;
  }
}
